//! Undoes a rollback in which the old version fails, although the new one may have worked.
//!
//! Suppose that a healthy new `db` went back only because `web` failed, and that the old `db`
//! crashes. Most likely the new version has migrated the data, so `db` goes forward again: its
//! quarantine is lifted, and an inner run deploys the new version. This is checked after
//! verification, in the rollback itself and in later runs while the rollback is recent.

use std::collections::BTreeMap;

use chrono::TimeDelta;

use crate::preflight::accepted::used_mounts;
use crate::record::publish;
use crate::report::{Outcome, ServiceReport};
use crate::run::applied::Applied;
use crate::run::change::host_files;
use crate::run::plan::Plan;
use crate::run::scope::{LockedRecord, RunScope};
use crate::verify::failure::restarting;
use renew_base::problem::{Cause, Problem};
use renew_core::decide::plan::ServiceKey;
use renew_core::events::Event;
use renew_core::state::{Forward, Quarantine, Record};

/// The compose services that go forward again, with the failure that causes it.
pub type GoingForward = BTreeMap<ServiceKey, Problem>;

/// Finds the compose services that go forward again: those whose old version has failed after a
/// rollback, and those of their dependencies that went back only because another compose service
/// failed.
pub fn find(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    applied: &Applied,
) -> Result<GoingForward, Problem> {
    let mut going_forward = GoingForward::new();
    // The usual case: nothing is kept on its old version with a way forward.
    if !plan.target.waits().compose_services().any(|(key, _)| entry_of(plan, record, key).is_some())
    {
        return Ok(going_forward);
    }
    let mut failed = applied.failed();
    // The old version may crash only after its verification has ended. So a container in a crash
    // loop counts as failed too, unless this run has a verdict on it.
    for container in plan.observation.looping(scope.cx.clients, scope.service)? {
        let problem = restarting(&container.compose_service, &container.name, 0);
        if !applied.verdicts.contains_key(&container.key()) {
            failed.insert(container.key(), problem);
        }
    }
    let probation = TimeDelta::from_std(scope.service.verify.probation).unwrap_or(TimeDelta::MAX);
    for (key, problem) in failed {
        let Some(entry) = entry_of(plan, record, &key) else { continue };
        // The rollback is recent if it is not verified yet (its *attempt* is still in the record),
        // or if it lies less than `verify.probation` back. A later failure is hardly its result.
        let is_recent = record.attempt(&key).is_some() || scope.now() - entry.since < probation;
        // A crash always counts. A failed check counts only if the new version had not failed by
        // itself, and went back with another compose service.
        let is_worse = match problem.cause {
            Cause::Exited | Cause::Restarting => true,
            Cause::Unhealthy | Cause::NotListening => !entry.is_culprit(),
            _ => false,
        };
        // If the rollback was blocked, the failing containers are still those of the new version.
        let old = plan.observation.record.service(&key);
        let is_old =
            old.is_some_and(|old| plan.observation.ids_of(&key).is_subset(&old.containers));
        if is_old && is_recent && is_worse {
            // A new `web` may need the new `db`, so that goes forward too, unless it has failed.
            for needed in plan.target.dependencies_of(&key) {
                if entry_of(plan, record, &needed).is_some_and(|entry| !entry.is_culprit()) {
                    going_forward.entry(needed).or_insert_with(|| problem.clone());
                }
            }
            going_forward.insert(key, problem);
        }
    }
    Ok(going_forward)
}

/// Returns the quarantine entry that keeps a compose service on its old version, if the entry
/// allows going forward again.
fn entry_of<'r>(plan: &Plan, record: &'r Record, key: &ServiceKey) -> Option<&'r Quarantine> {
    plan.target.waits().of(key).filter(|why| why.is_failure())?;
    record.last_quarantine(key).filter(|entry| entry.forward == Some(Forward::Possible))
}

/// Lifts the quarantine of the compose services that go forward, and stores the record. An ordinary
/// run then deploys their new versions.
pub fn release(scope: RunScope<'_>, record: &mut LockedRecord<'_>, going_forward: &GoingForward) {
    for (key, problem) in going_forward {
        let entries =
            record.quarantine.get_mut(&key.project).and_then(|of| of.get_mut(&key.service));
        if let Some(entry) = entries.and_then(|entries| entries.last_mut()) {
            entry.forward = Some(Forward::Taken);
        }
        // An operator may have accepted that the new version mounts its data from another place. If
        // the old version never passed verification (its attempt is still there), it has received
        // no data that the new place lacks. So that consent is given again.
        if record.attempt(key).is_some() {
            let mounts = used_mounts(record, key);
            record.accepted.extend(mounts);
        }
        log::warn!("{}: in the rollback {}; going forward again", scope.name(), problem.message);
    }
    if let Err(problem) = record.store() {
        log::warn!("{}: {problem}", scope.name());
    }
}

/// Tells people that a rollback has failed. The way forward may take minutes, in which the service is
/// down. The `warnings` are those of the rollback.
pub fn announce(scope: RunScope<'_>, going_forward: &GoingForward, warnings: &[Problem]) {
    let Some(failure) = going_forward.values().next() else { return };
    let message = format!("in the rollback, the old version has failed: {}", failure.message);
    let advice = format!(
        "renew now starts the new one again; if that fails too, push a fix; see `renew why {}`",
        scope.name()
    );
    let mut problem = Problem::engine(Cause::RollbackFailed, message, advice);
    host_files::blame_file(&mut problem, warnings);
    let event = Event::RollbackFailed { service: scope.name(), problem: &problem };
    publish::event(scope.cx.clients, scope.cx.config, event);
}

/// Merges the report of the inner run, which went `forward`, into that of the outer run, and
/// returns the result of both.
pub fn conclude(
    going_forward: &GoingForward,
    forward: ServiceReport,
    applied: &mut Applied,
    report: &mut ServiceReport,
) -> Outcome {
    for (key, problem) in going_forward {
        let has_gone = forward.tried.iter().any(|it| it.belongs_to(key) && it.makes());
        let fate =
            if has_gone { "went forward again, because" } else { "cannot go forward, although" };
        report.notes.push(format!("{} {fate} in the rollback {}", key.service, problem.message));
    }
    report.error = forward.error;
    // If the new version has failed as well, name both failures. Alone, that of the new version
    // would read as that of the old one.
    if let (Some(new), Some(old), Some(Outcome::Failed)) =
        (&mut report.error, going_forward.values().next(), forward.result)
        && !forward.tried.is_empty()
    {
        new.message =
            format!("{}; the new version was started again: {}", old.message, new.message);
    }
    applied.tried.extend(forward.tried);
    match forward.result {
        // Some version is still in quarantine, so on the whole the change remains rolled back.
        Some(Outcome::Quarantined) => Outcome::RolledBack,
        result => result.unwrap_or(Outcome::Failed),
    }
}
