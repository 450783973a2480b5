//! The texts of `renew --help` and `renew COMMAND --help`. The prose about each command is in that
//! command's file.

use std::collections::BTreeMap;

use super::table::{WIDTH, wrap};
use crate::cli::common::command::{Command, Flag, GLOBAL_OPTIONS, Task};

/// The purpose of renew, in one line.
pub const PURPOSE: &str = "keeps the docker compose stacks of this host in step with git";
/// The form of every command line.
pub const SYNOPSIS: &str = "renew [--config PATH] COMMAND [OPTIONS]";
/// The variables that renew reads.
pub const ENVIRONMENT: &str = "RUST_LOG filters logs (error, warn, info, debug);
DOCKER_HOST and DOCKER_CONFIG say where docker is, if renew.json does not.";
/// Advice for a new user.
pub const FIRST_STEPS: &str = "Begin with `renew init`, look at `renew plan`, then `renew sync`.
`renew run` starts the daemon. If something is wrong, ask `renew status`.";
/// The words of the output that git, docker and systemd do not have.
const WORDS: &[(&str, &str)] = &[
    ("service", "an entry of renew.json; its stacks consist of compose services"),
    ("release", "a numbered version of a service that ran well"),
    ("settled", "runs as git declares, so there is nothing to do"),
    ("quarantined", "failed and was rolled back; not tried again by itself"),
    ("held", "stays on an earlier release after `renew rollback`"),
    ("back-off", "the growing pause before something that failed is tried again"),
    ("window", "the hours in which renew.json allows changes"),
    ("lease slot", "the turn of one host of a cluster to change a service"),
];
/// The line of a command's help that stands for the list of its options.
pub const OPTIONS_MARK: &str = "{options}";

/// Lists the commands and the global options.
pub fn overview(commands: &[Command]) -> String {
    format!(
        "renew {}: {PURPOSE}\n\nUsage: {SYNOPSIS}\n\n{}{}\n\nWords:{}\n\n\
         Environment: {ENVIRONMENT}\n\n{FIRST_STEPS}\n",
        env!("CARGO_PKG_VERSION"),
        by_task(commands),
        options(GLOBAL_OPTIONS),
        list(
            &WORDS.iter().map(|(word, meaning)| ((*word).to_owned(), *meaning)).collect::<Vec<_>>()
        ),
    )
}

/// Lists the commands under a heading for each task.
fn by_task(commands: &[Command]) -> String {
    let rows = summaries(commands);
    let width = widest_term(&rows);
    let tasks = commands.iter().map(|command| command.task).chain([Task::Everyday]);
    let mut groups: BTreeMap<Task, Vec<_>> = BTreeMap::new();
    for (task, row) in tasks.zip(rows) {
        groups.entry(task).or_default().push(row);
    }
    let group =
        |(task, rows): (Task, Vec<_>)| format!("{}:{}\n\n", heading(task), line_up(&rows, width));
    groups.into_iter().map(group).collect()
}

fn heading(task: Task) -> &'static str {
    match task {
        Task::Everyday => "Everyday commands",
        Task::Intervene => "Step in",
        Task::GoOn => "Let a service go on",
        Task::SetUp => "Set up and check a host",
        Task::Daemon => "Run and monitor the daemon",
        Task::Fleet => "Work with several hosts",
    }
}

/// The help of one command.
pub fn of_command(command: &Command) -> String {
    command.help.replace(OPTIONS_MARK, &options(command.options))
}

/// The name and the summary of each command, and of `help`.
pub fn summaries(commands: &[Command]) -> Vec<(String, &'static str)> {
    let rows = commands.iter().map(|command| (command.name.to_owned(), command.summary));
    rows.chain([("help".to_owned(), "help on renew or one of its commands")]).collect()
}

/// The term and the description of each option.
pub fn descriptions(flags: &[Flag]) -> Vec<(String, &'static str)> {
    flags.iter().map(|flag| (flag.term(), flag.help)).collect()
}

fn options(flags: &[Flag]) -> String {
    format!("Options:{}", list(&descriptions(flags)))
}

fn list(rows: &[(String, &str)]) -> String {
    line_up(rows, widest_term(rows))
}

fn widest_term(rows: &[(String, &str)]) -> usize {
    rows.iter().map(|(term, _)| term.len()).max().unwrap_or(0)
}

/// Lines up terms and their descriptions. Each line is preceded by its line break.
fn line_up(rows: &[(String, &str)], widest: usize) -> String {
    let mut text = String::new();
    for (term, description) in rows {
        let mut term = term.as_str();
        for line in wrap(description, WIDTH.saturating_sub(widest + 4)) {
            text.push_str(&format!("\n  {:<widest$}  {line}", std::mem::take(&mut term)));
        }
    }
    text
}
