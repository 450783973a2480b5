//! Writes down the changes that a run is about to make, before any container stops.
//!
//! Each such entry in the service's record (its state file) is an attempt. If renew is killed after
//! it has created the new `web`, the attempt tells the next run that the container is renew's own
//! and still has to be verified. The record also keeps how the old version behaved, such as the
//! ports on which it listened, since that cannot be seen once its container is gone.

use super::{elsewhere, goal};
use crate::observe::Observation;
use crate::verify::subject::InitialState;
use renew_core::decide::plan::{Action, Desired, ServiceKey, Step};
use renew_core::state::{Attempt, Record, ServiceRecord};
use renew_stacks::source::unmoved::Unmoved;
use renew_stacks::stack::Stacks;

/// Returns the record with an attempt for each action in `todo` that creates containers.
pub fn begin(
    record: &Record,
    todo: &[Action],
    stacks: &Stacks,
    desired: &Desired,
    observation: &Observation,
    unmoved: &Unmoved,
    state_before_change: &InitialState,
) -> Record {
    let mut begun = record.clone();
    // Note the directory and the mounts of containers that somebody else has started (`elsewhere`).
    // The run that takes them over may replace them too, and a rollback has to know their mounts.
    for (key, _) in record.services().filter(|(_, past)| past.elsewhere.is_none()) {
        if let Some(release) = begun.service_mut(&key) {
            elsewhere::note(release, &key, observation, &desired.directories);
        }
    }
    for action in todo.iter().filter(|action| action.makes()) {
        // This only adds replicas beside existing containers. The definition does not change, so no
        // attempt is needed.
        if action.step == Step::Start && action.image.running.is_some() {
            continue;
        }
        let old_container_ids = observation.ids_of(&action.key());
        let Some(goal) = goal(stacks, desired, &observation.record, action, unmoved) else {
            continue;
        };
        // Record an unverified version that runs steadily, so that a rollback can return to it. If
        // there was no release, the record is `provisional`: it still does not count as one.
        if let Some(serving) =
            serving_without_record(record, observation, state_before_change, &action.key())
        {
            let project = begun.projects.entry(action.project.clone()).or_default();
            project.services.insert(action.compose_service.clone(), serving.clone());
            begun.provisional = !record.is_release();
        }
        // Keep the ports on which the last good version listened, to check the new one against
        // them.
        let listened = state_before_change.ports_of(&action.key()).before;
        if let Some(release) = begun.service_mut(&action.key()).filter(|_| listened.is_some()) {
            release.listened.clone_from(&listened);
        }
        // If there is an earlier attempt, it has noted how the old version behaved. What runs now
        // may be the unverified new version, which must not become the health baseline.
        if record.attempt(&action.key()).is_none() {
            // A habit says how often a version that worked has restarted.
            let habits = &mut begun.health_baseline.habits;
            habits.retain(|(key, _)| !action.belongs_to(key));
            habits.extend(
                state_before_change.habits.get(&action.key()).map(|habit| (action.key(), *habit)),
            );
            // Endpoints are the ports and Unix sockets that it has open.
            if let Some(seen) = state_before_change.endpoints.get(&action.key()) {
                let endpoints = &mut begun.health_baseline.endpoints;
                endpoints.retain(|(key, _)| !action.belongs_to(key));
                endpoints.push((action.key(), seen.clone()));
            }
        }
        let attempts = begun.attempts.entry(action.project.clone()).or_default();
        let earlier = attempts.get(&action.compose_service);
        // If an earlier try of the same change was interrupted, go on counting the interruptions.
        let interrupted = earlier.filter(|earlier| earlier.goal.runs_as(&goal) && !earlier.ended);
        let cut_off = interrupted.map_or(0, Attempt::cuts);
        let (began, old_ran_well_since) = state_before_change.times(&action.key());
        let attempt = Attempt {
            goal,
            before: old_container_ids,
            cut_off,
            ended: false,
            excused: false,
            began: Some(began),
            well_since: old_ran_well_since,
            ports: listened.unwrap_or_default().own,
            left_because: None,
            by_hand: false,
            begun_now: true,
        };
        attempts.insert(action.compose_service.clone(), attempt);
    }
    // A service with limited access to the host (`contained`) notes the volumes that become its
    // own.
    stacks.contained.iter().for_each(|limits| limits.note_volumes(&mut begun));
    begun
}

/// Returns the version of a compose service that runs although it was never verified as good, as
/// with a wrong health check. A rollback returns to that version, since removing the compose
/// service would leave less running.
fn serving_without_record<'o>(
    record: &Record,
    observation: &'o Observation,
    state_before_change: &InitialState,
    key: &ServiceKey,
) -> Option<&'o ServiceRecord> {
    // The observation's record also has entries for the unverified changes.
    let is_unrecorded = record.service(key).is_none() && observation.unverified.contains(key);
    observation.record.service(key).filter(|_| state_before_change.is_steady(key) && is_unrecorded)
}
