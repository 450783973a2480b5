//! The command line: one file per command, the only place that prints or picks an exit code.

mod accept;
mod args;
mod docker_location;
mod help;
mod history;
mod last_output;
mod load;
mod logging;
mod pause;
mod quiet;
mod render;
mod rollback;
mod run;
mod signals;
mod status;
mod sync;
mod table;
mod time;
mod untrusted_text;
pub mod validate;
mod why;

use std::io::{self, Write};
use std::process::ExitCode;

use args::{Command, Line};

use crate::config::ConfigFile;
use crate::sys;
use crate::sys::clock::{Clock, SystemClock};

/// Exit: the command line itself is wrong (`EX_USAGE` of sysexits.h).
const EXIT_USAGE: u8 = 64;
/// Exit: the helper could not start its program, as a shell says it (sh(1)).
const EXIT_CANNOT_RUN: u8 = 126;
/// What to say, and what to do, when there is no configuration file.
const NO_CONFIG: (&str, &str) = (
    "no renew.json here, in any folder above, or in /etc/renew",
    "name one with --config, or write one: see renew.example.json",
);

/// Runs the command that the process was started with.
#[must_use]
pub fn main() -> ExitCode {
    if let Err(cause) = sys::exec::helper::take_over(std::env::args_os().skip(1)) {
        return ExitCode::from(ended(writeln!(io::stderr(), "renew: {cause}"), EXIT_CANNOT_RUN));
    }
    let parsed = args::parse(std::env::args_os().skip(1));
    let is_daemon = matches!(&parsed, Ok(line) if line.command == Command::Run);
    logging::start(if is_daemon { logging::Table::Never } else { logging::Table::Comes });
    let code = match parsed {
        Ok(line) => obey(&line),
        Err(message) => {
            let mut err = io::stderr().lock();
            ended(writeln!(err, "renew: {message}\nTry `renew --help`."), EXIT_USAGE)
        }
    };
    ExitCode::from(code)
}

fn obey(line: &Line) -> u8 {
    let config = match &line.config {
        Some(path) => Some(ConfigFile::named(path)),
        None => ConfigFile::find(&sys::env::current_dir()),
    };
    match &line.command {
        Command::Help(topic) => ended(say(help::text(*topic)), 0),
        Command::Version => ended(say(format!("renew {}\n", env!("CARGO_PKG_VERSION"))), 0),
        Command::Validate { json, schema } => {
            let options = validate::ValidateOptions { config, json: *json, schema: *schema };
            let now = SystemClock::default().now();
            let (mut out, mut err) = (io::stdout().lock(), io::stderr().lock());
            validate::run(&options, now, &mut out, &mut err)
        }
        Command::Accept { service } => {
            accept::run(config.as_ref(), service, &signals::Signals::listen())
        }
        Command::Status { json: true, .. } => status::json(config.as_ref()),
        Command::Status { watch: true, .. } => {
            status::watch(config.as_ref(), &signals::Signals::listen())
        }
        Command::Status { .. } => status::once(config.as_ref()),
        Command::Why { service } => why::run(config.as_ref(), service, &signals::Signals::listen()),
        Command::Retry { service } => {
            rollback::retry(config.as_ref(), service, &signals::Signals::listen())
        }
        Command::Rollback { service, to } => {
            rollback::rollback(config.as_ref(), service, *to, &signals::Signals::listen())
        }
        Command::History { services, json } => history::run(config.as_ref(), services, *json),
        Command::Pause { whose, hold, reason } => {
            pause::pause(config.as_ref(), whose, *hold, reason.as_deref())
        }
        Command::Resume { whose } => pause::resume(config.as_ref(), whose),
        Command::Run => run::run(config.as_ref()),
        Command::Sync(args) => sync::run(config.as_ref(), args, &signals::Signals::listen()),
    }
}

fn say(text: String) -> io::Result<()> {
    io::stdout().lock().write_all(text.as_bytes())
}

/// The exit code of a command that is over, once its output was `written`. A reader that went away
/// (`renew plan | head`) has all it wanted: the code stays that of the work.
fn ended(written: io::Result<()>, code: u8) -> u8 {
    match written {
        Err(cause) if cause.kind() != io::ErrorKind::BrokenPipe => {
            // Nothing is left to do if that cannot be said either.
            let _ = writeln!(io::stderr(), "renew: cannot write the output: {cause}");
            code.max(1)
        }
        Ok(()) | Err(_) => code,
    }
}
