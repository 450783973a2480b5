//! Checks refusals against what an operator accepted. An acceptance ends when its danger is gone.

use std::collections::BTreeSet;

use crate::decide::plan::{Action, Desired, Reason, dangers, withholds};
use crate::reconcile::observe::Observation;
use crate::reconcile::observe::topology::follow_volume_names;
use crate::reconcile::stack::Stacks;
use crate::state::Record;

/// Returns true if the plan refuses a change. No files move then, even if stopped containers are
/// started again.
pub fn refuses(
    actions: &[Action],
    stacks: &Stacks,
    desired: &Desired,
    observation: &Observation,
) -> bool {
    let memory = stacks.memory(&observation.record);
    actions.iter().any(|action| action.reason == Reason::Refused)
        || withholds(actions, desired, &memory, &observation.observed)
}

/// Returns the acceptances whose danger still exists after a run. The others were used up, or no
/// longer match git or the containers.
pub fn still_accepted(
    record: &Record,
    stacks: &Stacks,
    desired: &Desired,
    observation: &Observation,
) -> BTreeSet<String> {
    if record.accepted.is_empty() || stacks.fallen_back.is_some() {
        return record.accepted.clone();
    }
    let mut compared = record.clone();
    for stack in &desired.stacks {
        follow_volume_names(stack, &mut compared);
    }
    let found = dangers(desired, &stacks.memory(&compared), &observation.observed);
    let found: BTreeSet<String> = found.into_iter().map(|danger| danger.fingerprint).collect();
    record.accepted.intersection(&found).cloned().collect()
}
