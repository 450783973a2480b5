//! The command line: one file per command, the only place that prints or picks an exit code. A new
//! command needs its own file and an entry in `COMMANDS`.

mod accept;
mod access;
mod approve;
mod common;
mod completions;
mod compose;
mod discard;
mod doctor;
mod fleet;
mod follow;
mod health;
mod helper;
mod history;
mod init;
mod invite;
mod job;
mod launcher;
mod leave;
mod man;
mod metrics;
mod outdated;
mod pause;
mod plan;
pub mod printing;
mod push;
mod reload;
mod restore;
mod resume;
mod retry;
mod rollback;
mod run;
mod self_update;
mod start;
mod status;
mod sync;
mod test_notice;
mod unlock;
pub mod validate;
mod wait;
mod why;

use std::io::{self, IsTerminal, Write};
use std::process::ExitCode;

use common::args::{CommandLine, Invocation};
use common::command::{Command, Usage};
use printing::logging::FinalTable;
use printing::output::{EXIT_USAGE, exit_after};

use common::{args, clients, notices, state_use};
use printing::{help, logging, output};
use renew_base::sys;
use renew_core::config::{ConfigFile, hints};

/// All commands. The first one is the default. `renew --help` keeps their order within each task.
const COMMANDS: &[Command] = &[
    run::COMMAND,
    status::COMMAND,
    plan::COMMAND,
    sync::COMMAND,
    wait::COMMAND,
    why::COMMAND,
    history::COMMAND,
    outdated::COMMAND,
    compose::COMMAND,
    job::COMMAND,
    pause::COMMAND,
    rollback::COMMAND,
    restore::COMMAND,
    discard::COMMAND,
    start::COMMAND,
    resume::COMMAND,
    follow::COMMAND,
    retry::COMMAND,
    accept::COMMAND,
    approve::COMMAND,
    init::COMMAND,
    validate::COMMAND,
    doctor::COMMAND,
    test_notice::COMMAND,
    self_update::COMMAND,
    leave::COMMAND,
    completions::COMMAND,
    man::COMMAND,
    access::COMMAND,
    reload::COMMAND,
    health::COMMAND,
    metrics::COMMAND,
    push::COMMAND,
    fleet::COMMAND,
    invite::COMMAND,
    unlock::COMMAND,
];

/// Exit code of the exec helper if it cannot start its program, as in a shell (sh(1)).
const EXIT_CANNOT_RUN: u8 = 126;

/// Runs the command that the process was started with.
pub fn main() -> ExitCode {
    launcher::launch(COMMANDS);
    if let Err(cause) = sys::exec::helper::take_over(std::env::args_os().skip(1)) {
        let written = writeln!(io::stderr(), "renew: {cause}");
        return ExitCode::from(exit_after(written, EXIT_CANNOT_RUN));
    }
    if notices::serve_if_asked(std::env::args_os().skip(1)) {
        return ExitCode::SUCCESS;
    }
    if let Some(code) = helper::serve_if_asked(std::env::args_os().skip(1)) {
        return ExitCode::from(code);
    }
    let parsed = args::parse(COMMANDS, std::env::args_os().skip(1));
    let code = parsed.and_then(execute).unwrap_or_else(|message| {
        if let Some((file, _)) = launcher::scan(COMMANDS, lexopt::Parser::from_env()) {
            self_update::excuse_mistake(&file);
        }
        clients::learn_own_container();
        let text = hints::for_host(&format!("renew: {message}\nTry `renew --help`."));
        exit_after(writeln!(io::stderr(), "{text}"), EXIT_USAGE)
    });
    ExitCode::from(code)
}

fn execute(line: CommandLine) -> Usage<u8> {
    let text = match line.invocation {
        Invocation::Version => format!("renew {}\n", env!("CARGO_PKG_VERSION")),
        Invocation::Help(None) => help::overview(COMMANDS),
        Invocation::Help(Some(command)) => help::of_command(command),
        // A person who types only `renew` wants to know what it does, not to start a daemon.
        Invocation::Run(_, args) if args.command.is_empty() && io::stdout().is_terminal() => {
            help::overview(COMMANDS)
        }
        Invocation::Run(command, args) => {
            let is_daemon = command.name == run::COMMAND.name;
            logging::start(if is_daemon { FinalTable::Never } else { FinalTable::Follows });
            hints::remember_config(line.config.as_deref());
            // An engine that hangs must not make the daemon look unhealthy.
            if command.name != health::COMMAND.name {
                clients::learn_own_container();
            }
            let config = match &line.config {
                Some(path) => Some(ConfigFile::named(path)),
                None => ConfigFile::find(&sys::env::current_dir()),
            };
            if let Some((file, Some(start))) = launcher::scan(COMMANDS, lexopt::Parser::from_env())
            {
                state_use::move_out(&file, start);
            }
            let _state = config.as_ref().and_then(state_use::hold);
            let run = || (command.run)(config.as_ref(), &args);
            return if is_daemon {
                notices::around_daemon(run)
            } else {
                notices::around_command(run)
            };
        }
    };
    Ok(output::print_text(&text, Vec::new()))
}

#[cfg(test)]
mod tests;
