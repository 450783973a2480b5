//! `renew discard`: deletes the data that a restore has set aside. Touches no container.

use serde::Serialize;

use super::common::clients::clients;
use super::common::command::{Args, Command, JSON, Operands, Task, Usage};
use super::common::load::UsableConfig;
use super::common::{audit, load, verb};
use super::restore::COPY;
use crate::status::SnapshotPart;
use renew_base::problem::Problem;
use renew_base::sys::threads::stop::Stop;
use renew_base::sys::time::clock::SystemClock;
use renew_core::config::ConfigFile;
use renew_reconcile::bytes;

/// The `discard` command.
pub(super) const COMMAND: Command = Command {
    name: "discard",
    summary: "delete the data that a rollback has set aside",
    task: Task::Intervene,
    help: HELP,
    options: &[COPY, JSON],
    operands: Operands::Service,
    run,
};

const HELP: &str = "Usage: renew [--config PATH] discard NAME [--copy ID] [--json]

When data goes back to its snapshot, the data that it replaces is set aside,
with all that was written since. This deletes all such data of service NAME, for
good. `renew why` lists it. The data in use and the snapshots stay. A copy
that a running container uses is refused.

{options}

Exit codes: 0, also if there was nothing; 1 if it cannot be deleted.

Example:
  renew discard shop
";

#[derive(Serialize)]
struct Discarded {
    /// The name of the service.
    name: String,
    /// The copies that were deleted.
    deleted: Vec<SnapshotPart>,
}

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    let name = args.service()?;
    let discarded = load::with_config(file, |usable| {
        Ok(vec![discard(usable, name, args.value(COPY).as_deref())?])
    });
    Ok(verb::answer(args, discarded, |all| all.iter().flat_map(describe).collect()))
}

fn discard(usable: &UsableConfig, name: &str, copy: Option<&str>) -> Result<Discarded, Problem> {
    // A service that is gone keeps its record for as long as it has copies.
    if !usable.state()?.recorded().iter().any(|known| known == name) {
        load::service(&usable.config, name)?;
    }
    let clock = SystemClock::default();
    let clients = clients(&clock, &usable.config, Stop::default());
    let deleted = renew_reconcile::discard(&clients, &usable.config, name, copy)?;
    for copy in &deleted {
        audit::record(&usable.config, "discard", name, &copy.path.display().to_string());
    }
    Ok(Discarded {
        name: name.to_owned(),
        deleted: deleted.iter().map(SnapshotPart::from).collect(),
    })
}

fn describe(Discarded { name, deleted }: &Discarded) -> Vec<String> {
    if deleted.is_empty() {
        return vec![format!("{name}: no data is set aside")];
    }
    deleted
        .iter()
        .map(|it| format!("{name}: deleted {} ({})", it.path.display(), bytes(it.bytes)))
        .collect()
}
