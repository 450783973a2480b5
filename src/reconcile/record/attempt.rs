//! Builds the record of a change that is stored before any container stops.

use super::goal;
use crate::decide::plan::{Action, Desired, Step};
use crate::reconcile::observe::Observation;
use crate::reconcile::source::unmoved::Unmoved;
use crate::reconcile::stack::Stacks;
use crate::state::{Attempt, Record};

/// Returns the record with an attempt for each action that creates containers. A service that
/// keeps some of its containers gets none, because their definition does not change.
#[must_use]
pub fn begin(
    record: &Record,
    todo: &[Action],
    stacks: &Stacks,
    desired: &Desired,
    observation: &Observation,
    unmoved: &Unmoved,
) -> Record {
    let mut begun = record.clone();
    for action in todo.iter().filter(|action| action.makes()) {
        if action.step == Step::Start && action.image.running.is_some() {
            continue;
        }
        let before = observation.ids_of(&action.key());
        let Some(goal) = goal(stacks, desired, &observation.record, action, unmoved) else {
            continue;
        };
        let attempts = begun.attempts.entry(action.project.clone()).or_default();
        let earlier = attempts.get(&action.compose_service);
        let same = earlier.filter(|earlier| earlier.goal.runs_as(&goal) && !earlier.ended);
        let cut_off = same.map_or(0, Attempt::cuts);
        let attempt =
            Attempt { goal, before, cut_off, ended: false, excused: false, begun_now: true };
        attempts.insert(action.compose_service.clone(), attempt);
    }
    begun
}
