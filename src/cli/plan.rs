//! `renew plan`: a dry run of `renew sync`. Changes nothing.

use super::common::command::{Args, Command, Flag, JSON, Operands, SERVICE, Task, VERBOSE};
use super::common::signals::Signals;
use super::sync::{self, SyncArgs};

/// The `plan` command.
pub(super) const COMMAND: Command = Command {
    name: "plan",
    summary: "show what sync would do, and change nothing",
    task: Task::Everyday,
    help: HELP,
    options: &[
        SERVICE,
        sync::NOW.described("the plan of `renew sync --now`"),
        JSON,
        EXIT_CODE,
        VERBOSE,
    ],
    operands: Operands::Services,
    run: |file, args| Ok(sync::run(file, &sync_args(args), &Signals::listen())),
};

const EXIT_CODE: Flag = Flag::switch("--exit-code", "exit with 2 when something would change");

const HELP: &str = "Usage: renew [--config PATH] plan [NAME]... [--now] [--json] [--exit-code]
                                  [--verbose]

Shows what `renew sync` would do now, and why. It changes nothing: not the
working tree, not the repository, not docker, not renew's own state.

{options}

Actions: recreate, start, signal, remove, none; `pull+` means the image is
pulled first, and a pull that brings nothing new turns the action into none.
A change that cannot be made now is shown as `none blocked`, with the reason.
Among many stacks, those that stay as they are get counted and not listed.

Exit codes: 0, or 1 if no plan could be made; with --exit-code 2 when something
would change.
";

/// The arguments of the equivalent sync.
pub fn sync_args(args: &Args) -> SyncArgs {
    SyncArgs { dry_run: true, exit_code: args.has(EXIT_CODE), ..SyncArgs::from(args) }
}
