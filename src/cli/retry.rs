//! `renew retry`: lifts the quarantine and the hold of a service, then syncs it.

use super::audit;
use super::command::{Args, Command, Operands, Usage};
use super::rollback::record_and_sync;
use crate::config::ConfigFile;
use crate::reconcile;

/// The `retry` command.
pub(super) const COMMAND: Command = Command {
    name: "retry",
    summary: "try a failed change again, or follow git again",
    help: HELP,
    options: &[],
    operands: Operands::Service,
    run,
};

const HELP: &str = "Usage: renew [--config PATH] retry NAME

Makes service NAME follow git again, now. Anything that failed before (a change,
a pull, a container) is tried once more, and a hold set by `renew rollback` is
lifted.

Exit codes: as `renew sync`.

Example:
  renew plan shop; renew retry shop
";

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    let name = args.service()?;
    Ok(record_and_sync(file, name, |config| {
        let lifted = reconcile::retry(config, name)?;
        audit::record(config, "retry", name, "");
        Ok(match lifted {
            true => format!("{name}: follows git again\n"),
            false => format!("{name}: nothing kept it from following git\n"),
        })
    }))
}
