//! Keeps track of the refusals that an operator has overridden with `renew accept`.
//!
//! The planner refuses a change that would leave data behind, such as moving the mount of `db` to
//! another folder. Such a refusal is a `Refusal`. The record (the service's state file) stores each
//! acceptance as the fingerprint of its refusal. An acceptance must not cover a later change, so it
//! ends when its refusal is gone. The acceptance of a moved mount also ends when the old version
//! runs on the old place again. Only that of a database in a container's own layer holds for good.

use std::collections::BTreeSet;

use crate::observe::Observation;
use crate::observe::topology::follow_volume_names;
use renew_core::decide::plan::{
    Action, Database, Desired, Reason, Refusal, ServiceKey, Step, keeps_back, moves_mount_of,
    refusals,
};
use renew_core::state::Record;
use renew_stacks::stack::Stacks;

/// Returns true if the plan refuses a change. No files move then, even if stopped containers are
/// started again.
pub fn refuses(
    actions: &[Action],
    stacks: &Stacks,
    desired: &Desired,
    observation: &Observation,
) -> bool {
    let memory = || stacks.memory(&observation.record);
    // If the plan starts the old containers in place of a refused change, the action shows no
    // refusal. `keeps_back` finds that case.
    actions.iter().any(|action| action.reason == Reason::Refused)
        || actions.iter().any(|action| action.step == Step::Start)
            && keeps_back(actions, desired, &memory(), &observation.observed)
}

/// Returns the acceptances whose refusal still applies after a run. The others were used up, or no
/// longer match git or the containers. The planner does not know all refusals, such as that to
/// replace a file which was written on this host.
pub fn still_accepted(
    record: &Record,
    stacks: &Stacks,
    desired: &Desired,
    observation: &Observation,
    unplanned_refusals: Vec<Refusal>,
) -> BTreeSet<String> {
    // If the commit does not resolve, its refusals are unknown, so all stay.
    if record.accepted.is_empty() || stacks.resolve_error.is_some() {
        return record.accepted.clone();
    }
    // Find the refusals that apply at present. Recorded volumes are matched to the declared ones by
    // their names in the engine, whatever their keys in the compose file are.
    let mut compared = record.clone();
    for stack in &desired.stacks {
        follow_volume_names(stack, &mut compared);
    }
    let found = refusals(desired, &stacks.memory(&compared), &observation.observed);
    let found: BTreeSet<String> =
        found.into_iter().chain(unplanned_refusals).map(|refusal| refusal.fingerprint).collect();
    record.accepted.intersection(&found).cloned().collect()
}

/// Replaces the acceptances of a `record` by those that `remain`. The databases among the others may be
/// lost from now on, in any folder.
pub fn keep_only(record: &mut Record, remain: BTreeSet<String>) {
    let ended = record.accepted.difference(&remain);
    record.disposable_databases.extend(ended.filter_map(|it| Database::lasting_consent(it)));
    record.consent.old_containers.retain(|fingerprint, _| remain.contains(fingerprint));
    record.accepted = remain;
}

/// Notes that a compose service is about to be created on the mounts that were accepted for it.
pub fn use_mounts(record: &mut Record, key: &ServiceKey) {
    let own = record.accepted.iter().filter(|it| moves_mount_of(it, key));
    record.consent.used.extend(own.cloned());
}

/// Ends the acceptances that a compose service has used to move its mounts, because its old version
/// is about to run again. Nobody has agreed to leave behind what that version writes from then on.
pub fn end_used_mounts(record: &mut Record, key: &ServiceKey) {
    end(record, used_mounts(record, key));
}

/// Takes some acceptances back.
pub fn end(record: &mut Record, mut ended: BTreeSet<String>) {
    let consent = &mut record.consent;
    // An acceptance that was given in a commit covers its refusals as a whole, so they all end.
    if let Some(given) = consent.given.as_ref().filter(|it| !it.refusals.is_disjoint(&ended)) {
        ended.extend(given.refusals.iter().cloned());
        consent.end();
    }
    keep_only(record, &record.accepted - &ended);
}

/// The fingerprints of the mounts to which a compose service has moved before.
pub fn used_mounts(record: &Record, key: &ServiceKey) -> BTreeSet<String> {
    record.consent.used.iter().filter(|it| moves_mount_of(it, key)).cloned().collect()
}
