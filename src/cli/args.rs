//! Parses the command line against a list of commands. `--config` may stand before or after the
//! command. A wrong line is an error with a hint; the parser never guesses.

use std::ffi::OsString;
use std::path::PathBuf;

use lexopt::{Arg, Parser, ValueExt};

use super::command::{Args, Command, Flag, Usage};
use super::untrusted_text::one_line;
use crate::nearest::nearest;

/// A parsed command line.
pub struct CommandLine {
    /// The value of `--config`.
    pub config: Option<PathBuf>,
    /// The requested action.
    pub invocation: Invocation,
}

/// The action that a command line requests.
pub enum Invocation {
    /// Run a command.
    Run(&'static Command, Args),
    /// Print the help of a command, or the overview.
    Help(Option<&'static Command>),
    /// Print the version.
    Version,
}

/// Commands planned for a later version. They get another message than a typo.
const PLANNED: &[&str] = &["doctor", "init", "compose", "leave", "completions", "man"];
/// Options that are valid anywhere on the line.
const GLOBAL_OPTIONS: [&str; 3] = ["--config", "--help", "--version"];
/// The one command that the parser handles itself.
const HELP: &str = "help";

/// Parses a command line without the program's name. The first of `commands` is the default.
///
/// # Errors
/// Fails on an unknown command or option, a missing value or a surplus word.
pub fn parse(
    commands: &'static [Command],
    words: impl IntoIterator<Item = OsString>,
) -> Usage<CommandLine> {
    let mut parser = Parser::from_args(words);
    let mut config = None;
    let mut command: Option<&Command> = None;
    let mut args = Args::default();
    let mut help = false;
    while let Some(arg) = parser.next().map_err(|error| error.to_string())? {
        let takes_service = command.is_some_and(|command| command.takes_service);
        match arg {
            Arg::Short('h') | Arg::Long("help") => help = true,
            Arg::Short('V') | Arg::Long("version") => {
                return Ok(CommandLine { config, invocation: Invocation::Version });
            }
            Arg::Short('c') | Arg::Long("config") => {
                config = Some(PathBuf::from(value(&mut parser, "--config", "the path of a file")?));
            }
            Arg::Value(word) if command.is_none() => {
                command = find_command(commands, &word.to_string_lossy())?;
                if args.command == HELP {
                    return Ok(CommandLine { config, invocation: Invocation::Help(command) });
                }
                args.command = command.map_or(HELP, |command| command.name);
            }
            Arg::Value(word) if takes_service && args.operand.is_none() && !word.is_empty() => {
                args.operand = Some(utf8(word)?);
            }
            other => {
                let options = command.map(|command| command.options).unwrap_or_default();
                let Some(flag) = find_option(options, &other) else {
                    return Err(unexpected(&other, args.command, options, commands));
                };
                let text = match flag.value {
                    Some(expected) => Some(utf8(value(&mut parser, flag.name, expected)?)?),
                    None => None,
                };
                args.options.push((flag, text));
            }
        }
    }
    let invocation = match command.or(commands.first()) {
        Some(command) if !help && args.command != HELP => Invocation::Run(command, args),
        _ => Invocation::Help(command),
    };
    Ok(CommandLine { config, invocation })
}

/// Finds the command of that name; `None` for `help`.
fn find_command(commands: &'static [Command], word: &str) -> Usage<Option<&'static Command>> {
    let found = commands.iter().find(|command| command.name == word);
    if found.is_some() || word == HELP {
        return Ok(found);
    }
    let shown = one_line(word);
    let mut names: Vec<&str> = commands.iter().map(|command| command.name).collect();
    if PLANNED.contains(&word) {
        let version = env!("CARGO_PKG_VERSION");
        let last = names.pop().unwrap_or_default();
        let others = names.join(", ");
        return Err(format!("renew {version} has no `{shown}` yet; it has {others} and {last}"));
    }
    let near = nearest(word, names.into_iter().chain([HELP]));
    Err(format!("there is no command `{shown}`{}", did_you_mean(near)))
}

fn find_option(options: &[Flag], arg: &Arg<'_>) -> Option<Flag> {
    let Arg::Long(word) = arg else { return None };
    options.iter().find(|flag| flag.name.strip_prefix("--") == Some(word)).copied()
}

fn value(parser: &mut Parser, option: &str, expected: &str) -> Usage<OsString> {
    let value = parser.value().map_err(|error| error.to_string())?;
    if value.is_empty() { Err(format!("{option} needs {expected}")) } else { Ok(value) }
}

fn utf8(word: OsString) -> Usage<String> {
    word.string().map_err(|error| error.to_string())
}

/// The message for an argument that is not among `options`. `command` is empty if none came yet.
fn unexpected(arg: &Arg<'_>, command: &str, options: &[Flag], commands: &[Command]) -> String {
    let typed = match arg {
        Arg::Short(letter) => format!("-{letter}"),
        Arg::Long(word) => format!("--{word}"),
        Arg::Value(word) => word.to_string_lossy().into_owned(),
    };
    let shown = one_line(&typed);
    let hint =
        did_you_mean(nearest(&typed, options.iter().map(|flag| flag.name).chain(GLOBAL_OPTIONS)));
    if !command.is_empty() {
        return format!("`{command}` takes no {shown}{hint}");
    }
    if commands.iter().any(|command| find_option(command.options, arg).is_some()) {
        return format!("{shown} goes after the command: `renew COMMAND {shown}`");
    }
    format!("there is no option {shown}{hint}")
}

fn did_you_mean(near: Option<&str>) -> String {
    near.map(|near| format!("; did you mean `{near}`?")).unwrap_or_default()
}
