//! `renew retry`: lifts the quarantine and the hold of a service, then syncs it.

use super::common::audit::Actor;
use super::common::command::{Args, Command, Flag, JSON, Operands, Task, Usage};
use super::common::verb::{Direction, record_and_sync};
use super::self_update;
use renew_base::problem::Problem;
use renew_core::config::{Config, ConfigFile};
use renew_core::state::StateDir;

/// The `retry` command.
pub(super) const COMMAND: Command = Command {
    name: "retry",
    summary: "try a failed change once more",
    task: Task::GoOn,
    help: HELP,
    options: &[SELF, JSON],
    operands: Operands::Service,
    run,
};

/// Turns the command on renew itself.
pub const SELF: Flag =
    Flag::switch("--self", "allow the versions of renew that are marked bad again");

const HELP: &str = "Usage: renew [--config PATH] retry (NAME | --self) [--json]

Tries once more, now, what failed for service NAME: a quarantined change, a
pull, a container. It says what it will deploy, then syncs the service. It also
ends a hold; `renew follow` does that without trying a failed change again.

{options}

Exit codes: as `renew sync`.

Example:
  renew why shop; renew retry shop
";

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    if args.has(SELF) {
        return match args.operand() {
            Some(_) => Err("retry takes a service or --self, not both".to_owned()),
            None => Ok(self_update::retry(file, args)),
        };
    }
    record_and_sync(file, args, Direction::Forward, |config, name| lift(config, name, Actor::Local))
}

/// Lifts the quarantine and the hold, and says what that means.
pub fn lift(config: &Config, name: &str, actor: Actor<'_>) -> Result<String, Problem> {
    let hold = StateDir::at(&config.state_dir).record(name)?.hold;
    let lifted = renew_reconcile::retry(config, name, None)?;
    actor.record(config, "retry", Some(name), "");
    let ended =
        hold.map(|it| format!("no longer held on release {}, as after `follow`; ", it.release));
    Ok(match lifted {
        true => ended.unwrap_or_default() + "follows git, and its earlier failures are forgotten",
        false => "has no failed change or hold to end".to_owned(),
    })
}
