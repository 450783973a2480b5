//! `renew follow`: ends the hold of a service, then syncs it.

use super::common::audit;
use super::common::command::{Args, Command, JSON, Operands, Task, Usage};
use super::common::verb::{Direction, record_and_sync};
use renew_core::config::ConfigFile;
use renew_core::state::{OrderStage, StateDir};

/// The `follow` command.
pub(super) const COMMAND: Command = Command {
    name: "follow",
    summary: "end the hold of a rollback, and follow git again",
    task: Task::GoOn,
    help: HELP,
    options: &[JSON],
    operands: Operands::Service,
    run,
};

const HELP: &str = "Usage: renew [--config PATH] follow NAME [--json]

Ends the hold that `renew rollback` put on service NAME, says what it will
deploy, and syncs the service. A change that renew has quarantined stays so
and is not tried again; `renew retry` does that. A rollback or restore that has
not begun is called off.

{options}

Exit codes: as `renew sync`.

Example:
  git revert HEAD && git push && renew follow shop
";

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    record_and_sync(file, args, Direction::Forward, |config, name| {
        let order = StateDir::at(&config.state_dir).record(name)?.order;
        let Some(hold) = renew_reconcile::follow(config, name, None)? else {
            return Ok("was not held".to_owned());
        };
        audit::record(config, "follow", name, "");
        if let Some(order) = order.filter(|order| order.stage == OrderStage::Open) {
            return Ok(format!("{} is called off; follows git again", order.describe()));
        }
        let mut text = format!("no longer held on release {}; follows git again", hold.release);
        if !StateDir::at(&config.state_dir).record(name)?.quarantine.is_empty() {
            text += "; a version that failed before is not tried again";
        }
        Ok(text)
    })
}
