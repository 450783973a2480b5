//! `renew unlock`: frees a lease slot. Touches no container.

use serde::Serialize;
use serde_json::Value;

use super::common::audit::Actor;
use super::common::command::{Args, Command, Flag, JSON, Operands, Task, Usage};
use super::common::load::{self, UsableConfig};
use super::common::verb;
use renew_base::problem::Problem;
use renew_base::sys::exec::Cancel;
use renew_base::sys::time::clock::SystemClock;
use renew_clients::lease::Slot;
use renew_core::config::{ConfigFile, SELF_LEASE};
use renew_core::state::leases;

/// The `unlock` command.
pub(super) const COMMAND: Command = Command {
    name: "unlock",
    summary: "free a lease slot, so that other hosts may change",
    task: Task::Fleet,
    help: HELP,
    options: &[HOLDER, JSON],
    operands: Operands::Service,
    run,
};

/// Names another holder.
pub const HOLDER: Flag = Flag::with_value(
    "--holder",
    "ID",
    "the id of a holder",
    "free the slot of another host; `renew status` shows its id",
);

const HELP: &str = "Usage: renew [--config PATH] unlock NAME [--holder ID] [--json]

Frees the lease slot that this host holds for service NAME. A host keeps its
slot after a failed change, and a dead host keeps it for ever. Once the slot is
free, the next host tries the same change. After a pushed fix, a running host
gives its slot back by itself. The NAME for self-updates is `renew-self`.

Never free the slot of a host that is in the middle of a change.

{options}

Exit codes: 0, also if the slot was free; 1 if it could not be freed.

Example:
  renew unlock shop --holder 5f0c2a9e41d7b3c8a6e0f1d2c3b4a596
";

#[derive(Serialize)]
struct Unlocked {
    /// The name of the service.
    name: String,
    /// The holder that was named; `None` for this host.
    holder: Option<String>,
    /// False if it had no slot.
    was_held: bool,
}

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    let (name, holder) = (args.service()?, args.value(HOLDER));
    let unlocked = load::with_config(file, |usable| {
        Ok(vec![unlock(usable, name, holder.as_deref(), Actor::Local)?])
    });
    Ok(verb::answer(args, unlocked, |all| all.iter().map(describe).collect()))
}

/// Carries the command out for an operator of the fleet.
pub fn remote(
    usable: &UsableConfig,
    name: &str,
    holder: Option<&str>,
    actor: Actor<'_>,
) -> Result<Value, Problem> {
    Ok(verb::remote_answer(vec![unlock(usable, name, holder, actor)?], |all| {
        all.iter().map(describe).collect()
    }))
}

fn unlock(
    usable: &UsableConfig,
    name: &str,
    holder: Option<&str>,
    actor: Actor<'_>,
) -> Result<Unlocked, Problem> {
    let (config, state) = (&usable.config, &usable.state()?);
    // A service that left the configuration may still have a slot.
    let has_journal = leases::names(state).contains(name);
    if !has_journal && name != SELF_LEASE {
        config.service_here(name)?;
    }
    state.prepare()?;
    let lease = config.lease_of(name);
    let (clock, cancel) = (&SystemClock::default(), &Cancel::default());
    let slot =
        Slot { state, state_name: config.state_name(), name, lease: lease.as_ref(), clock, cancel };
    let journal = leases::load(state, name)?;
    let is_own = holder.is_none_or(|id| journal.slots.iter().any(|entry| entry.id == id));
    // The slot of another host can be freed while a run is in progress here.
    let _lock = if is_own { Some(state.lock(name)?) } else { None };
    let was_held = if has_journal && is_own {
        slot.forget_unanswered()?;
        slot.release().map(|()| true)?
    } else {
        slot.evict(holder)?
    };
    actor.record(config, "unlock", Some(name), holder.unwrap_or_default());
    Ok(Unlocked { name: name.to_owned(), holder: holder.map(str::to_owned), was_held })
}

fn describe(Unlocked { name, holder, was_held }: &Unlocked) -> String {
    let holder = holder.as_deref().unwrap_or("this host");
    match was_held {
        true => format!("{name}: the slot of {holder} is free"),
        false => format!("{name}: {holder} had no slot"),
    }
}
