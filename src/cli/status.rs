//! `renew status`: the state of each service after its last run, and the problems that need a
//! human. Reads stored state and asks a running daemon for live facts; waits for no run.

mod text;

use std::io::{self, IsTerminal, Write};
use std::time::Duration;

use super::command::{Args, Command, Flag, JSON, Operands, Usage};
use super::load;
use super::output::{self, EXIT_SETUP, EXIT_USAGE, exit_after};
use super::signals::Signals;
use crate::config::ConfigFile;
use crate::control;
use crate::status::{Attention, HostStatus};
use crate::sys::clock::{Clock, SystemClock};

/// The `status` command.
pub(super) const COMMAND: Command = Command {
    name: "status",
    summary: "show the state of each service, and what needs a human",
    help: HELP,
    options: &[JSON, WATCH],
    operands: Operands::None,
    run,
};

const WATCH: Flag = Flag::switch("--watch", "refresh every 2 seconds, on a terminal, until Ctrl-C");

const HELP: &str = "Usage: renew [--config PATH] status [--json | --watch]

Shows each service of this host as the last runs left it: its state, the commit
and images of the running version, its last change, last failure and next run.
Then it lists the problems that need a human, each with its remedy. It asks the
daemon, if one is running, but neither docker nor git nor the network.

{options}

States: the result of the last run (ok, failed, refused, deferred, ...),
`paused`, or `never run`.

Exit codes: 0; 1 if the configuration or the state cannot be read.
";

/// Interval between two screens of `--watch`.
const REFRESH: Duration = Duration::from_secs(2);
/// Interval between two checks for Ctrl-C.
const CANCEL_POLL: Duration = Duration::from_millis(100);
/// Clears a terminal and goes to its first line (ECMA-48, `ED` and `CUP`).
const CLEAR: &str = "\u{1b}[2J\u{1b}[H";

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    match (args.has(JSON), args.has(WATCH)) {
        (true, true) => Err("status takes --json or --watch".to_owned()),
        (true, false) => Ok(json(file)),
        (false, true) => Ok(watch(file, &Signals::listen())),
        (false, false) => Ok(once(file)),
    }
}

/// Prints one JSON document and returns the exit code.
fn json(file: Option<&ConfigFile>) -> u8 {
    let status = read_status(file);
    let code = if status.problems.is_empty() { 0 } else { EXIT_SETUP };
    output::print_json(&status.document(), code)
}

/// Prints the status as text and returns the exit code.
fn once(file: Option<&ConfigFile>) -> u8 {
    let status = read_status(file);
    output::print_text(&text::text(&status, SystemClock::default().now()), status.problems)
}

/// Refreshes the status until a signal comes, and returns the exit code.
fn watch(file: Option<&ConfigFile>, signals: &Signals) -> u8 {
    if !io::stdout().is_terminal() {
        let written = writeln!(io::stderr(), "renew: status --watch needs a terminal");
        return exit_after(written, EXIT_USAGE);
    }
    let clock = SystemClock::default();
    loop {
        let status = read_status(file);
        let shown = text::text(&status, clock.now());
        let written = write!(io::stdout(), "{CLEAR}{shown}").and_then(|()| io::stdout().flush());
        let code = output::print_text("", status.problems);
        if written.is_err() {
            return exit_after(written, code);
        }
        let end = clock.monotonic() + REFRESH;
        while clock.monotonic() < end {
            if signals.stop.cancel().is_set() {
                return 0;
            }
            clock.sleep(CANCEL_POLL);
        }
    }
}

fn read_status(file: Option<&ConfigFile>) -> HostStatus {
    let now = SystemClock::default().now();
    let usable = match load::load(file) {
        Ok(usable) => usable,
        Err(problems) => return HostStatus { problems, at: now, ..HostStatus::default() },
    };
    let (live, silent) = match control::live(&usable.config.control_socket) {
        Ok(live) => (live, None),
        Err(silent) => (None, Some(Attention::from(silent))),
    };
    let mut status = HostStatus::read(&usable.config, now, live);
    status.problems.splice(0..0, usable.file_errors);
    status.needs_human.extend(silent);
    status
}
