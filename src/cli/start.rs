//! `renew start`: ends the stops on purpose of a service, then syncs it.

use super::common::audit;
use super::common::command::{Args, Command, JSON, Operands, Task, Usage};
use super::common::verb::{Direction, record_and_sync};
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_core::config::ConfigFile;

/// The `start` command.
pub(super) const COMMAND: Command = Command {
    name: "start",
    summary: "start what somebody has stopped or taken down",
    task: Task::GoOn,
    help: HELP,
    options: &[JSON],
    operands: Operands::Service,
    run,
};

const HELP: &str = "Usage: renew [--config PATH] start NAME [--json]

Starts the containers of service NAME that somebody has stopped or taken down,
with the change that has waited for them. It says what it will deploy, then
syncs the service. A pause, a hold and a quarantine stay. So does what a backup
tool or sablier has stopped, and what a written `heal` leaves alone.

{options}

Exit codes: as `renew sync`.

Example:
  docker compose down; tar xf backup.tar -C data; renew start shop
";

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    record_and_sync(file, args, Direction::Forward, |config, name| {
        renew_reconcile::start(config, name, None, SystemClock::default().now())?;
        audit::record(config, "start", name, "");
        Ok("no longer leaves down what was stopped on purpose".to_owned())
    })
}
