//! `renew status`: whether each service matches git and works, and the problems that need a human.
//! Reads stored state and asks the daemon and the engine; waits for no run.

pub mod answers;
pub mod engine;
mod headline;
mod text;

use std::io::{self, IsTerminal, Write};
use std::time::Duration;

use super::common::command::{ALL, Args, Command, Flag, JSON, Operands, Task, Usage, VERBOSE};
use super::common::load;
use super::common::load::UsableConfig;
use super::common::signals::Signals;
use super::printing::group::Detail;
use super::printing::output;
use super::printing::output::{EXIT_SETUP, EXIT_USAGE, exit_after};
use super::printing::screen::Screen;
use crate::control;
use crate::status::{HostScan, Kind, Overview};
use renew_base::problem::Problem;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_core::config::ConfigFile;

/// The `status` command.
pub(super) const COMMAND: Command = Command {
    name: "status",
    summary: "show the state of each service, and what needs a human",
    task: Task::Everyday,
    help: HELP,
    options: &[
        CHECK,
        ALL.described("list everything, even if it does not fit the terminal"),
        VERBOSE.described("the same"),
        JSON,
        WATCH,
    ],
    operands: Operands::Services,
    run,
};

const CHECK: Flag =
    Flag::switch("--check", "exit with 2 if something needs a human; for monitoring");
const WATCH: Flag = Flag::switch("--watch", "refresh every 2 seconds, on a terminal, until Ctrl-C");

const HELP: &str = "Usage: renew [--config PATH] status [NAME]... [--check] [--all] [--verbose]
                             [--json]
       renew [--config PATH] status [NAME]... --watch

Shows whether the newest commit runs: for each compose service, whether it
matches git and whether it works. Then come the result of each last run, the
images, the pending changes, and the problems that need a human with their
remedies: under \"Can wait\" if the version before a failed change still runs.
It asks the daemon and docker; never git or the network.

{options}

States:
  ok           it runs as git declares
  rolled back  a change failed, and was undone
  quarantined  the same, later: that change is not tried again by itself
  failed       something could not be done; the service may be down
  unverified   a change has begun, and is not yet known to be good
  deferred     a change waits for its window, or for `renew approve`
  refused      a change would not be safe now
  observed     it differs from git, and its `mode` is to change nothing
  held         `renew rollback` keeps it on an earlier release
  paused       `renew pause` keeps renew away from it

Exit codes: 0; 1 if the configuration or the state cannot be read; with --check
2 if something needs a human, which includes that the runs have stopped.
";

/// Exit code of `--check` if something needs a human: CRITICAL for Nagios and its kin.
const EXIT_NEEDS_HUMAN: u8 = 2;
/// The height of the status of many services, on any terminal and in a pipe.
const LINES_MAX: usize = 30;
/// Interval between two screens of `--watch`.
const REFRESH: Duration = Duration::from_secs(2);
/// Clears a terminal and goes to its first line (ECMA-48, `ED` and `CUP`).
const CLEAR: &str = "\u{1b}[2J\u{1b}[H";

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    if args.has(WATCH) {
        return match [JSON, CHECK].into_iter().find(|flag| args.has(*flag)) {
            Some(flag) => Err(format!("status takes {} or --watch", flag.name)),
            None => Ok(watch(file, args, &Signals::listen())),
        };
    }
    let status = load_and_read(file, &args.operands);
    let code = match (args.has(CHECK) && !status.needs_human.is_empty(), status.problems.is_empty())
    {
        (true, _) => EXIT_NEEDS_HUMAN,
        (false, true) => 0,
        (false, false) => EXIT_SETUP,
    };
    if args.has(JSON) {
        return Ok(output::print_json(&status.document(), code));
    }
    Ok(output::print_text(&shown(&status, args), status.status.problems).max(code))
}

fn shown(status: &Overview, args: &Args) -> String {
    let detail =
        if args.has(ALL) || !args.operands.is_empty() { Detail::Full } else { Detail::from(args) };
    let mut screen = Screen::unwrapped_in_pipes();
    if detail == Detail::Full {
        screen.height = usize::MAX;
    } else if detail.only_counts(status.services.len()) {
        screen.height = screen.height.min(LINES_MAX);
    }
    text::text(status, screen, detail)
}

/// Refreshes the status until a signal comes, and returns the exit code.
fn watch(file: Option<&ConfigFile>, args: &Args, signals: &Signals) -> u8 {
    if !io::stdout().is_terminal() {
        let written = writeln!(io::stderr(), "renew: status --watch needs a terminal");
        return exit_after(written, EXIT_USAGE);
    }
    loop {
        let status = load_and_read(file, &args.operands);
        let text = shown(&status, args);
        let written = write!(io::stdout(), "{CLEAR}{text}").and_then(|()| io::stdout().flush());
        let code = output::print_text("", status.status.problems);
        if written.is_err() {
            return exit_after(written, code);
        }
        if !signals.sleep(REFRESH) {
            return 0;
        }
    }
}

fn load_and_read(file: Option<&ConfigFile>, names: &[String]) -> Overview {
    or_errors(load::load(file).and_then(|usable| scan(&usable, names).map(engine::overview)))
}

/// Makes an overview of the problems that have prevented one.
pub fn or_errors(read: Result<Overview, Vec<Problem>>) -> Overview {
    read.unwrap_or_else(|problems| Overview::of_errors(problems, SystemClock::default().now()))
}

/// Reads the state of the named services, or of all, with the live facts of a running daemon.
///
/// # Errors
/// Fails if this host has no service of one of these names.
pub fn scan<'c>(usable: &'c UsableConfig, names: &[String]) -> Result<HostScan<'c>, Vec<Problem>> {
    for name in names {
        load::service(&usable.config, name).map_err(|problem| usable.errors_and(problem))?;
    }
    let (live, silence) = match control::live(&usable.config.control_socket) {
        Ok(live) => (live, None),
        Err(silence) => (None, Some(silence.into())),
    };
    let mut scan = HostScan::read(&usable.config, SystemClock::default().now(), live);
    scan.status.problems.splice(0..0, usable.file_errors.iter().cloned());
    scan.add(Kind::SilentDaemon, silence);
    scan.select(names);
    Ok(scan)
}
