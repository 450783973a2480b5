//! `renew rollback`: puts a hold on an earlier release, then syncs the service to that release.

use super::common::audit;
use super::common::clients::clients;
use super::common::command::{Args, Command, Flag, JSON, Operands, Task, Usage};
use super::common::verb::{Direction, record_and_sync};
use super::printing::untrusted_text::one_line;
use crate::status::time::{ago, minute};
use renew_base::sys::threads::stop::Stop;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_core::config::ConfigFile;
use renew_core::decide::next_command::NextCommand;
use renew_core::state::DataCopy;
use renew_stacks::source::target::short;

/// The `rollback` command.
pub(super) const COMMAND: Command = Command {
    name: "rollback",
    summary: "go back to an earlier release, and stay there",
    task: Task::Intervene,
    help: HELP,
    options: &[TO, WITH_DATA, JSON],
    operands: Operands::Service,
    run,
};

const TO: Flag = Flag::with_value(
    "--to",
    "ID",
    "the number of a release",
    "this release, as `renew history` lists it; by default the one before the running version",
);

const WITH_DATA: Flag = Flag::switch(
    "--with-data",
    "also restore that release's snapshot; the data that it replaces is set aside",
);

const HELP: &str = "Usage: renew [--config PATH] rollback NAME [--to ID] [--with-data] [--json]

Rolls service NAME back to an earlier good release: same images, environment,
mounts and mounted files. renew keeps that release running, whatever is pushed,
until `renew follow NAME`. Data is not touched without `--with-data`. A service
that has gone back already needs one of the two options.

A password, token or key that was rotated since keeps today's value, unless
that rotation is all there is to undo. Restored data gets its own secrets.

Nothing changes unless that release can be created. If it then fails, the
version that ran before the command runs again. During a change, this command
ends the wait for its verdict and returns to the release before that change.
A file under `git_wins` gets the content back that it had with that release.

{options}

`keep_releases` in renew.json sets how many releases are kept.

Exit codes: as `renew sync`; 1 if no such release or snapshot is kept.

Example:
  renew rollback shop
";

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    let to = args.value(TO).as_deref().map(release_number).transpose()?;
    let clock = SystemClock::default();
    let now = clock.now();
    record_and_sync(file, args, Direction::Back, |config, name| {
        let (release, copies) = if args.has(WITH_DATA) {
            let clients = clients(&clock, config, Stop::default());
            renew_reconcile::rollback_with_data(&clients, config, name, to, None, now)?
        } else {
            (renew_reconcile::rollback(config, name, to, None, now)?, Vec::new())
        };
        let (id, commit) = (release.id, short(&release.commit));
        let data = copies.first().map_or_else(String::new, |DataCopy { taken, .. }| {
            format!(" with the data of {}, taken {}", minute(*taken), ago(*taken, now))
        });
        audit::record(config, "rollback", name, &format!("to release {id} ({commit}){data}"));
        Ok(format!(
            "back to release {id} ({commit}){data}, and held there until {}",
            NextCommand::Follow.command(name)
        ))
    })
}

/// Reads the value of `--to`.
pub fn release_number(text: &str) -> Usage<u64> {
    text.parse().map_err(|_| format!("--to needs the number of a release, not {}", one_line(text)))
}
