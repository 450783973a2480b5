//! Ends a consent to move data once the old container has started again. Changes no container.
//!
//! A person stops `db`, copies its data and accepts the move. If the change is then blocked, the old `db`
//! may start again, be it by renew, by a boot or by hand, and take writes that the copy lacks. So each such
//! consent is stored with the last starts of the old containers, and any other start ends it.

use std::collections::BTreeSet;

use chrono::{DateTime, Utc};

use super::Target;
use crate::observe::Observation;
use crate::preflight::accepted;
use crate::run::scope::RunScope;
use renew_base::problem::Problem;
use renew_clients::docker::engine::Container;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::data_moves;
use renew_core::state::Record;
use renew_core::state::record::consent::OldContainers;

/// Notes the old containers of each consent to move data that is new in the `record`.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn note(
    scope: RunScope<'_>,
    target: &Target,
    observation: &Observation,
    record: &mut Record,
) -> Result<(), Problem> {
    if record.accepted.is_empty() {
        return Ok(());
    }
    let memory = target.stacks.memory(&observation.record);
    let mut moves = data_moves(&target.desired, &memory, &observation.observed);
    for (fingerprint, old_owner) in &target.abandoned.old_owners {
        moves.entry(fingerprint.clone()).or_default().insert(old_owner.clone());
    }
    for (fingerprint, services) in moves {
        if record.accepted.contains(&fingerprint)
            && !record.consent.old_containers.contains_key(&fingerprint)
        {
            let starts = starts_of(scope, record, &services)?;
            record.consent.old_containers.insert(fingerprint, OldContainers { services, starts });
        }
    }
    Ok(())
}

/// Ends the consents to move data if one of their old containers has started since. They end together,
/// because several compose services may share the data. Returns true if it has ended any.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn end_consents(scope: RunScope<'_>, record: &mut Record) -> Result<bool, Problem> {
    let Record { consent, accepted, .. } = record;
    consent.old_containers.retain(|fingerprint, _| accepted.contains(fingerprint));
    let mut restarted = BTreeSet::new();
    for OldContainers { services, starts } in record.consent.old_containers.values() {
        if !starts_of(scope, record, services)?.is_subset(starts) {
            restarted.extend(services.iter().map(|key| key.service.clone()));
        }
    }
    if restarted.is_empty() {
        return Ok(false);
    }
    log::warn!(
        "{}: the consent to move the data of {} has ended, because the old version has started on it \
         again; stop it, copy the data anew, and accept once more",
        scope.name(),
        Vec::from_iter(restarted).join(", ")
    );
    accepted::end(record, record.consent.old_containers.keys().cloned().collect());
    Ok(true)
}

/// The times at which the old containers of some compose services have last started.
fn starts_of(
    scope: RunScope<'_>,
    record: &Record,
    services: &Keys,
) -> Result<BTreeSet<DateTime<Utc>>, Problem> {
    let (engine, mut starts) = (scope.cx.clients.engine()?, BTreeSet::new());
    // They may be those of another service, or of a commit that does not resolve.
    for project in BTreeSet::from_iter(services.iter().map(|key| &key.project)) {
        for container in engine.containers(project)? {
            if services.contains(&container.key()) && !is_of_new_version(record, &container) {
                starts.extend(engine.inspect(&container.id)?.and_then(|seen| seen.started_at));
            }
        }
    }
    Ok(starts)
}

/// Returns true if an unfinished change has created a container. One that heals the release has not.
fn is_of_new_version(record: &Record, container: &Container) -> bool {
    let key = container.key();
    record.attempt(&key).is_some_and(|attempt| {
        !attempt.before.contains(&container.id.0)
            && record.service(&key).is_none_or(|released| !attempt.has_goal(released))
    })
}
