//! `renew restore`: orders a copy of data back into use, then syncs the service.

use super::common::audit;
use super::common::clients::clients;
use super::common::command::{Args, Command, Flag, JSON, Operands, Task, Usage};
use super::common::verb::{Direction, record_and_sync};
use crate::status::time::{ago, minute};
use renew_base::sys::threads::stop::Stop;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_core::config::ConfigFile;
use renew_core::decide::next_command::NextCommand;

/// The `restore` command.
pub(super) const COMMAND: Command = Command {
    name: "restore",
    summary: "bring back the data that a rollback has set aside",
    task: Task::Intervene,
    help: HELP,
    options: &[COPY, JSON],
    operands: Operands::Service,
    run,
};

/// Selects one copy of data.
pub(super) const COPY: Flag = Flag::with_value(
    "--copy",
    "ID",
    "the id or the path of a copy",
    "this copy, by its id or path as `renew why` lists it; it may be a snapshot",
);

const HELP: &str = "Usage: renew [--config PATH] restore NAME [--copy ID] [--json]

Replaces the present data of service NAME with the data that was set aside last.
The present data is set aside in turn, so nothing is lost. If another kept
release wrote the copy, the service goes to that release, and is held until
`renew follow NAME`. If it fails on that data, everything is put back as it was.

{options}

Exit codes: as `renew sync`; 1 if there is no such copy.

Example:
  renew restore shop
";

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    let clock = SystemClock::default();
    record_and_sync(file, args, Direction::Back, |config, name| {
        let (clients, now) = (clients(&clock, config, Stop::default()), clock.now());
        let (order, parts) =
            renew_reconcile::restore(&clients, config, name, args.value(COPY).as_deref(), now)?;
        let at = parts.first().map_or(now, |copy| copy.set_aside_at().unwrap_or(copy.taken));
        let text = format!(
            "to the data of {} ({}), with release {}",
            minute(at),
            ago(at, now),
            order.release
        );
        audit::record(config, "restore", name, &text);
        let hold = order
            .hold
            .map(|_| format!(", and held there until {}", NextCommand::Follow.command(name)));
        Ok(format!("back {text}{}", hold.unwrap_or_default()))
    })
}
