//! Builds the record of a change that is stored before any container stops.

use super::goal;
use crate::decide::plan::{Action, Desired, Step};
use crate::reconcile::observe::Observation;
use crate::reconcile::source::unmoved::Unmoved;
use crate::reconcile::stack::Stacks;
use crate::state::{Attempt, Record};

/// The record with the changes that are about to be made. A service of which some containers stay
/// has none: what those are made from does not change.
#[must_use]
pub fn begin(
    record: &Record,
    todo: &[Action],
    stacks: &Stacks,
    desired: &Desired,
    sight: &Observation,
    held: &Unmoved,
) -> Record {
    let mut begun = record.clone();
    for action in todo.iter().filter(|action| action.makes()) {
        if action.step == Step::Start && action.image.running.is_some() {
            continue;
        }
        let before = sight.ids_of(&action.key());
        let Some(goal) = goal(stacks, desired, &sight.record, action, held) else { continue };
        let attempts = begun.attempts.entry(action.project.clone()).or_default();
        let earlier = attempts.get(&action.compose_service);
        let same = earlier.filter(|one| one.goal.runs_as(&goal) && !one.ended);
        let cut_off = same.map_or(0, Attempt::cuts);
        let attempt =
            Attempt { goal, before, cut_off, ended: false, excused: false, begun_now: true };
        attempts.insert(action.compose_service.clone(), attempt);
    }
    begun
}
