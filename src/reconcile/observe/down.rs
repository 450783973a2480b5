//! Finds out if a container is down and waits to be healed (started or recreated).
//!
//! A run asks the registries about moved tags before it starts anything. If `web` is down, a slow
//! registry would prolong the outage, so the lookups then get less time.

use chrono::{DateTime, Utc};

use renew_clients::connections::Patience;
use renew_core::decide::plan::{
    Changes, ContainerFact, ContainerState, Desired, DesiredService, Heal, ServiceKey,
};
use renew_core::state::{DelayKey, Record};

/// Returns how long the lookups of this run may take. A container that renew will not start now, as
/// during a back-off, does not shorten that time: it may stay down for long, and a new image may be
/// its cure.
pub(super) fn patience(
    desired: &Desired,
    facts: &[ContainerFact],
    record: &Record,
    now: DateTime<Utc>,
) -> Patience {
    let is_in_backoff =
        |key: DelayKey<'_>| record.delays.find(key).is_some_and(|delay| now < delay.until);
    for stack in &desired.stacks {
        for (name, declared) in &stack.services {
            let key = ServiceKey::new(&stack.project, name);
            let states = facts.iter().filter(|fact| fact.belongs_to(&key)).map(|fact| fact.state);
            // Only a compose service of the release is healed, and not if it is a completed
            // one-shot. A server without a restart policy counts as a one-shot too, but never
            // completes.
            let is_one_shot = declared.lifetime.may_end();
            if record.service(&key).is_some_and(|past| !(is_one_shot && past.completed))
                && record.stops().iter().all(|stop| stop.key != key)
                && !is_in_backoff(DelayKey::Service(&key))
                && !is_in_backoff(DelayKey::Image(&declared.image))
                && lacks_a_replica(declared, states)
            {
                return Patience::Short;
            }
        }
    }
    Patience::Long
}

/// Returns true if a container is down or missing, and the `heal` setting lets renew bring it back.
fn lacks_a_replica(
    declared: &DesiredService,
    states: impl Iterator<Item = ContainerState>,
) -> bool {
    // renew only reports on this compose service, and changes nothing.
    if declared.policy.changes == Changes::Observed {
        return false;
    }
    let (mut up, mut crashed) = (0, 0);
    for state in states {
        match state {
            ContainerState::Running | ContainerState::Paused | ContainerState::Suspended(_) => {
                up += 1
            }
            ContainerState::Exited(_) => crashed += 1,
            ContainerState::Stopped(_) | ContainerState::Absent | ContainerState::Rerun(_) => {}
        }
    }
    match declared.policy.heal {
        Heal::Faults | Heal::All => crashed > 0 || up < declared.replicas,
        Heal::Crashed => crashed > 0,
        Heal::Nothing => false,
    }
}
