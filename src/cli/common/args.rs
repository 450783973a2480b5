//! Parses the command line against a list of commands. `--config` may stand before or after the
//! command. A wrong line is an error with a hint; the parser never guesses.

use std::ffi::OsString;
use std::path::PathBuf;

use lexopt::{Arg, Parser, ValueExt};

use super::command::{
    self, Args, CONFIG, Command, Flag, FlagValue, GLOBAL_OPTIONS, Operands, Usage, VERSION,
};
use crate::cli::printing::untrusted_text::one_line;
use renew_base::text::suggest::nearest;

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

/// The one command that the parser handles itself.
const HELP: &str = "help";
/// The commands that people know from compose, and try here too.
const COMPOSE_VERBS: &[&str] = &["logs", "ps", "exec", "restart", "stop"];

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
    let mut args = Args { commands, ..Args::default() };
    let mut help = false;
    while let Some(arg) = parser.next().map_err(|error| error.to_string())? {
        let operands = command.map_or(Operands::None, |command| command.operands);
        match arg {
            _ if is_flag(&arg, command::HELP) => help = true,
            _ if is_flag(&arg, VERSION) => {
                return Ok(CommandLine { config, invocation: Invocation::Version });
            }
            _ if is_flag(&arg, CONFIG) => config = value(&mut parser, CONFIG)?.map(PathBuf::from),
            Arg::Value(word) if command.is_none() => {
                command = find_command(commands, &word.to_string_lossy())?;
                if args.command == HELP {
                    return Ok(CommandLine { config, invocation: Invocation::Help(command) });
                }
                args.command = command.map_or(HELP, |command| command.name);
            }
            Arg::Value(word) if args.operands.len() < operands.limit() && !word.is_empty() => {
                args.operands.push(utf8(word)?);
            }
            Arg::Value(word) if operands == Operands::ServiceAndArguments => {
                args.rest.push(word);
                args.rest.extend(parser.raw_args().map_err(|error| error.to_string())?);
            }
            other => {
                let options = command.map(|command| command.options).unwrap_or_default();
                let Some(flag) = find_option(options, &other) else {
                    let name = Some(args.command).filter(|name| !name.is_empty());
                    return Err(unexpected(&other, name, options, commands));
                };
                args.options.push((flag, value(&mut parser, flag)?.map(utf8).transpose()?));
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
    let near = nearest(word, commands.iter().map(|command| command.name).chain([HELP]));
    let by_compose = COMPOSE_VERBS.contains(&word).then(|| format!("compose NAME -- {word}"));
    let near = by_compose.as_deref().or(near);
    Err(format!("there is no command `{shown}`{}", did_you_mean(near)))
}

fn find_option(options: &[Flag], arg: &Arg<'_>) -> Option<Flag> {
    options.iter().copied().find(|flag| is_flag(arg, *flag))
}

fn is_flag(arg: &Arg<'_>, flag: Flag) -> bool {
    match arg {
        Arg::Short(letter) => flag.short == Some(*letter),
        Arg::Long(word) => flag.name.strip_prefix("--") == Some(word),
        Arg::Value(_) => false,
    }
}

/// Reads the value of an option, if it takes one.
fn value(parser: &mut Parser, flag: Flag) -> Usage<Option<OsString>> {
    let Some(FlagValue { expected, .. }) = flag.value else { return Ok(None) };
    let value = parser.value().map_err(|error| error.to_string())?;
    if value.is_empty() { Err(format!("{} needs {expected}", flag.name)) } else { Ok(Some(value)) }
}

fn utf8(word: OsString) -> Usage<String> {
    word.string().map_err(|error| error.to_string())
}

/// The message for an argument that is not among `options`.
fn unexpected(
    arg: &Arg<'_>,
    command: Option<&str>,
    options: &[Flag],
    commands: &[Command],
) -> String {
    let typed = match arg {
        Arg::Short(letter) => format!("-{letter}"),
        Arg::Long(word) => format!("--{word}"),
        Arg::Value(word) => word.to_string_lossy().into_owned(),
    };
    let shown = one_line(&typed);
    let hint =
        did_you_mean(nearest(&typed, options.iter().chain(GLOBAL_OPTIONS).map(|flag| flag.name)));
    if let Some(command) = command {
        return format!("`{command}` takes no {shown}{hint}");
    }
    let mut takers = commands.iter().filter(|command| find_option(command.options, arg).is_some());
    let taker = match (takers.next(), takers.next()) {
        (None, _) => return format!("there is no option {shown}{hint}"),
        (Some(only), None) => only.name,
        (Some(_), Some(_)) => "COMMAND",
    };
    format!("{shown} goes after the command: `renew {taker} {shown}`")
}

fn did_you_mean(near: Option<&str>) -> String {
    near.map(|near| format!("; did you mean `{near}`?")).unwrap_or_default()
}
