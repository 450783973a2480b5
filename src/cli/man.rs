//! `renew man`: prints the man page (man(7)), made from the table of commands.

use super::common::command::{Command, GLOBAL_OPTIONS, Operands, Task};
use super::printing::help::{ENVIRONMENT, FIRST_STEPS, OPTIONS_MARK, PURPOSE, SYNOPSIS};
use super::printing::{help, output};

/// The `man` command.
pub(super) const COMMAND: Command = Command {
    name: "man",
    summary: "print the man page",
    task: Task::SetUp,
    help: HELP,
    options: &[],
    operands: Operands::None,
    run: |_, args| Ok(output::print_text(&page(args.commands), Vec::new())),
};

const HELP: &str = "Usage: renew man

Prints the source of the man page. The Debian package installs it already.

Examples:
  renew man | man -l -
  renew man > /usr/local/share/man/man1/renew.1
";

const USAGE: &str = "Usage: ";

fn page(commands: &[Command]) -> String {
    let version = env!("CARGO_PKG_VERSION");
    // Neither hyphenated nor justified, so that options and paths can be searched for and copied.
    let mut page = format!(".TH RENEW 1 \"\" \"renew {version}\" \"User Commands\"\n.nh\n.ad l\n");
    for (heading, body) in [
        ("NAME", roff(&format!("renew - {PURPOSE}"))),
        ("SYNOPSIS", roff(SYNOPSIS)),
        ("DESCRIPTION", roff(&format!("renew {PURPOSE}.\n{FIRST_STEPS}"))),
        ("COMMANDS", terms(&help::summaries(commands))),
        ("OPTIONS", terms(&help::descriptions(GLOBAL_OPTIONS))),
        ("EACH COMMAND", commands.iter().map(section).collect()),
        ("ENVIRONMENT", roff(ENVIRONMENT)),
        ("SEE ALSO", ".BR git (1),\n.BR docker (1),\n.BR systemctl (1)\n".to_owned()),
    ] {
        page.push_str(&format!(".SH {heading}\n{body}"));
    }
    page
}

fn section(command: &Command) -> String {
    let mut text = format!(".SS {}", roff(command.name));
    for block in command.help.trim_end().split("\n\n") {
        text.push_str(&match block.strip_prefix(USAGE) {
            Some(usage) => roff(&usage.replace("\n       renew", "\n\nrenew")),
            None if block == OPTIONS_MARK => terms(&help::descriptions(command.options)),
            None => paragraph(block),
        });
    }
    text
}

/// Converts a paragraph of help. An indented line is a term with its meaning, or an example.
fn paragraph(block: &str) -> String {
    let mut text = String::from(".PP\n");
    let mut prose = String::new();
    for line in block.lines() {
        let Some(item) = line.strip_prefix("  ").filter(|rest| !rest.starts_with(' ')) else {
            prose.push_str(&format!("{line}\n"));
            continue;
        };
        text.push_str(&roff(&std::mem::take(&mut prose)));
        match item.split_once("  ") {
            Some((term, meaning)) => {
                text.push_str(&tag(term));
                prose = format!("{meaning}\n");
            }
            None => text.push_str(&format!(".RS 2\n{}.RE\n", roff(item))),
        }
    }
    text + &roff(&prose)
}

fn terms(rows: &[(String, &str)]) -> String {
    rows.iter().map(|(term, meaning)| tag(term) + &roff(meaning)).collect()
}

fn tag(term: &str) -> String {
    format!(".TP\n{}", roff(&format!("`{}`", term.replace('`', ""))))
}

/// Escapes lines of text (`groff_char(7)`). Text in backquotes becomes bold, an empty line a break.
fn roff(text: &str) -> String {
    let escaped = text.replace('\\', "\\e").replace('-', "\\-").replace('\'', "\\(aq");
    let mut marked = String::new();
    for (index, part) in escaped.replace('~', "\\(ti").split('`').enumerate() {
        marked.push_str(&if index % 2 == 1 { format!("\\fB{part}\\fR") } else { part.to_owned() });
    }
    let lines = marked.lines().map(|line| match line.trim_start() {
        "" => ".br\n".to_owned(),
        request if request.starts_with('.') => format!("\\&{request}\n"),
        line => format!("{line}\n"),
    });
    lines.collect()
}
