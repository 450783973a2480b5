//! Begins and ends the automatic rollback of a change that has failed its verification.
//!
//! A rollback has no code of its own for replacing containers. The record, the service's state
//! file, still describes the release from before the change. Once the failed version is in
//! quarantine there, an ordinary run plans that release in place of git's version.
//!
//! Suppose that a commit upgrades `web` and `db`, and that the new `web` crashes. `web` is then a
//! culprit, and `db` is a companion: it has not failed, but goes back too because `web` depends on
//! it. `verify::failure` has made that choice. The rollback takes three steps:
//!
//! - `quarantine` enters the new versions of both into the quarantine, notes whether their data is
//!   to be restored from a snapshot, and stores the record.
//! - The run calls an inner run, which reads that record and brings the old containers back.
//! - `Reversal::conclude` merges the report of the inner run into that of the outer one, whose
//!   error remains the crash of `web`.
//!
//! The record is stored before any container goes back. So if renew is killed during the rollback,
//! the next run plans the very same, and does not try the failed version again.
//!
//! `probation` handles a change that fails after its run has ended. `forward` handles an old
//! version that fails in the rollback.

pub mod forward;
pub mod probation;

use super::admit::preflight;
use super::applied::Applied;
use super::comparison::Comparison;
use super::plan::Plan;
use super::scope::{LockedRecord, RunScope};
use super::skipped_rollback::not_rolled_back;
use super::snapshots::activity;
use super::snapshots::snapshot_need::names;
use super::targets::Target;
use super::ties::demands_rollback;
use super::verify::failure::Failure;
use crate::moved_data::moves;
use crate::observe::engine_outage::{SETTLING, is_up_since};
use crate::report::{Outcome, ServiceReport};
use crate::run::targets::waits::way_to_mend;
use crate::verify::Verdict;
use forward::GoingForward;
use renew_base::problem::{Cause, Problem, Trouble, ask_for_output};
use renew_base::secrets::hide;
use renew_core::decide::next_command::NextCommand;
use renew_core::decide::plan::{Action, ServiceKey, Step};
use renew_core::decide::snapshots::writers::Stays;
use renew_core::decide::timing::backoff::CHANGE;
use renew_core::state::{CopyStage, Forward, Quarantine, Record, ServiceRecord};

/// Number of times that a change is retried as soon as the preflight no longer sees its obstacle.
/// The limit is for obstacles that appear only once the old container is gone.
const PROMPT_RETRIES_MAX: u32 = 3;

/// Returns a copy of the `current` record with the failed versions and their companions in
/// quarantine. The copy is also stored, if that is possible.
pub fn quarantine(
    scope: RunScope<'_>,
    plan: &Plan,
    current: &LockedRecord<'_>,
    applied: &Applied,
    failure: &Failure,
) -> Record {
    let Failure { culprits, companions, .. } = failure;
    let (mut record, now) = (Record::clone(current), scope.now());
    for key in culprits.keys().chain(companions) {
        let Some((culprit, problem)) = culprit_for(&plan.target, failure, key) else { continue };
        let tried = applied.action(key);
        // The version to quarantine: the one that this compose service was to get.
        let target = Comparison::new(plan, current).goal(key, tried).unwrap_or_default();
        // If the new version may work in spite of the failure, `forward` may return to it when the
        // old version fails too.
        let may_work = match applied.verdicts.get(key) {
            // A container with mounts may have migrated its data, and may come up after a few more
            // restarts.
            Some(Verdict::Bad(own)) if own.cause == Cause::Restarting => {
                plan.observation.facts_of(key).any(|fact| !fact.mounts.is_empty())
            }
            // It ran and only failed a check, which may itself be wrong or too impatient.
            Some(Verdict::Bad(own)) => {
                matches!(own.cause, Cause::Unhealthy | Cause::LocalUrl | Cause::NotListening)
            }
            // It has not failed itself. It may work if it had come up well.
            _ => applied.verified.contains(key),
        };
        let message = hide(&problem.message);
        let was_removal = plan.target.desired.service(key).is_none();
        let is_companion = culprit != key;
        let mut entry = Quarantine {
            absent: was_removal,
            with: is_companion.then(|| culprit.clone()),
            forward: may_work.then_some(Forward::Possible),
            ..Quarantine::new(target, &scope.cx.target.id, now, &problem.cause, &message)
        };
        // Some failures are no evidence against the version: the cause lies outside it, as with a
        // full disk, or the change of an earlier run was judged right after a restart of the
        // engine. Such a version is tried again after a back-off. If the preflight check can see
        // the obstacle, that check replaces the back-off for the first few tries.
        let is_transient = !is_companion
            && (!problem.cause.speaks_against_target()
                || tried.is_none() && engine_restarted(scope));
        // Count the tries, from which the back-off grows. `CannotStart` gets a back-off later, if
        // the old version cannot start either and so the host is at fault.
        if is_transient || problem.cause == Cause::CannotStart {
            entry.tries = earlier_tries(current, key, &entry.target) + 1;
        }
        if is_transient {
            entry.until = Some(now + CHANGE.after(entry.tries));
            entry.checked_locally = entry.tries <= PROMPT_RETRIES_MAX
                && tried.is_some_and(|action| fails_preflight(scope, plan, action));
        }
        record.quarantine(key, entry);
        // A container that was signalled to reload its files keeps what it has read, even when the
        // old files are back. The record forgets the container, so that the rollback replaces it.
        let recorded = record.service_mut(key);
        if let Some(recorded) = recorded.filter(|_| tried.is_some_and(|it| it.step == Step::Signal))
        {
            recorded.containers.clear();
        }
        // The attempt, the record's note of an unfinished change, is replaced by the quarantine.
        if let Some(attempts) = record.attempts.get_mut(&key.project) {
            attempts.remove(&key.service);
        }
    }
    record.attempts.retain(|_, services| !services.is_empty());
    drop_stale_companions(plan, applied, failure, &mut record);
    // The change may have moved a compose service to another directory, so that its relative mounts
    // point elsewhere. Record which of them the old version uses at their old place.
    for key in culprits.keys().chain(companions).filter(|key| current.has_moved_over(key)) {
        record.keep_old_places(key);
    }
    record.went_back = true;
    schedule_restore(scope, failure, &mut record);

    let name = scope.name();
    let mut summary = format!("{} failed", names(culprits.keys()));
    if !companions.is_empty() {
        summary = format!("{summary} (deployed together with {})", names(companions));
    }
    log::warn!("{name}: {summary}; rolling back");
    if let Err(problem) = scope.cx.state.store(current.lock, &record) {
        // Without the stored entry the failed version will be tried again some day, but the
        // rollback must happen all the same.
        log::warn!("{name}: {problem}");
    }
    record
}

/// Removes outdated companion entries from the quarantine.
///
/// Suppose that `db` went back with `web` in an earlier rollback. This run has deployed the same
/// `db` again, and `web` has failed again, but this time `db` stays. Its old entry still names
/// `web` as its culprit, so the new failure would make `db` wait once more. Some of the changes
/// that are to stay would then be undone without the others.
fn drop_stale_companions(plan: &Plan, applied: &Applied, failure: &Failure, record: &mut Record) {
    let Failure { culprits, companions, .. } = failure;
    for action in &applied.tried {
        let key = action.key();
        if culprits.contains_key(&key)
            || companions.contains(&key)
            || !plan.target.follows_git(&key)
        {
            continue;
        }
        let target = Comparison::new(plan, record).goal(&key, Some(action)).unwrap_or_default();
        let Some(services) = record.quarantine.get_mut(&key.project) else { continue };
        if let Some(entries) = services.get_mut(&key.service) {
            entries.retain(|entry| {
                let has_culprit =
                    entry.with.as_ref().is_some_and(|with| culprits.contains_key(with));
                !(has_culprit && entry.target.runs_as(&target))
            });
        }
        services.retain(|_, entries| !entries.is_empty());
    }
}

/// Notes in the `record` what becomes of the data in the rollback. The inner run carries that out.
///
/// If compose services go back with their data, their snapshots become due for a restore. Otherwise
/// the snapshots may become a last resort, which is restored only if the old version fails on the
/// present data. That needs an explicit `on_failure: "rollback"` for every culprit, and that all
/// changed users of the data go back or are completed one-shots.
fn schedule_restore(scope: RunScope<'_>, failure: &Failure, record: &mut Record) {
    let Failure { culprits, companions, back_with_data, data_rollback } = failure;
    let goes_back = |key: &ServiceKey| culprits.contains_key(key) || companions.contains(key);
    // The change is over, so its snapshots are no longer restored unless that is noted below.
    record.data.advance(CopyStage::Fresh, CopyStage::Kept);
    // If data has been moved since, point the mounts of the old versions to its new place.
    moves::follow(record, scope.top(), goes_back);
    let is_done = |key: &ServiceKey| record.service(key).is_some_and(|recorded| recorded.completed);
    // The containers in `silences` must not have talked to each other by the time of the restore,
    // or it would discard their writes.
    if !back_with_data.is_empty() {
        record.data.due.clone_from(&data_rollback.copies);
        record.data.silences.clone_from(&data_rollback.silences);
        record.data.activity = activity::logs(scope);
    } else if matches!(
        data_rollback.why_data_stays,
        None | Some(Stays::Writer(_) | Stays::Unwatched)
    ) && culprits.keys().all(|key| demands_rollback(scope, key))
        && data_rollback.users.iter().all(|key| goes_back(key) || is_done(key))
    {
        // There is no reason against an automatic restore, or only that somebody may have written
        // to the data.
        record.data.last_resort.clone_from(&data_rollback.copies);
    }
}

/// The reason why a run calls an inner run.
pub enum Reversal {
    /// A change has failed.
    Back(Box<Failure>),
    /// The old versions of these compose services have failed in a rollback.
    Forward(GoingForward),
    /// An old version has failed. Either its data is restored after all, as a last resort, or the
    /// `renew rollback` that has brought it back is undone.
    Again,
}

impl Reversal {
    /// Merges the report of the `inner` run into that of the outer, and returns the result of both.
    pub fn conclude(
        &self,
        scope: RunScope<'_>,
        mut inner: ServiceReport,
        record: &Record,
        applied: &mut Applied,
        report: &mut ServiceReport,
    ) -> Outcome {
        report.notes.append(&mut inner.notes);
        report.warnings.append(&mut inner.warnings);
        report.evidence.append(&mut inner.evidence);
        report.undecided.append(&mut inner.undecided);
        match self {
            Reversal::Back(failure) => {
                // Say which changes were not rolled back, unless `undecided` explains them already.
                applied.skipped_rollbacks.retain(|key, _| !report.undecided.contains_key(key));
                for (key, why) in &applied.skipped_rollbacks {
                    report.notes.push(not_rolled_back(&report.name, record, key, why));
                }
                conclude(scope, failure, inner, record, report)
            }
            Reversal::Forward(going_forward) => {
                forward::conclude(going_forward, inner, applied, report)
            }
            Reversal::Again => forward::conclude(&GoingForward::new(), inner, applied, report),
        }
    }
}

/// Gives the outer `report` its error after the inner run has ended with the `rollback` report.
/// Returns `RolledBack` only if an old version has come back without a failure of its own.
fn conclude(
    scope: RunScope<'_>,
    failure: &Failure,
    rollback: ServiceReport,
    record: &Record,
    report: &mut ServiceReport,
) -> Outcome {
    report.error = failure.culprits.values().next().cloned();
    if let Some(error) = &mut report.error {
        // Whatever its cause, a failed change is reported in the class of engine failures.
        error.trouble = Trouble::Engine;
    }
    // Even an inner run that succeeds ends with an error, which says that git's version is
    // quarantined or retried later. Any other error means that the rollback has failed.
    if let Some(problem) = rollback.error
        && !matches!(problem.cause, Cause::Quarantined | Cause::RetriedLater)
    {
        let first = report.error.as_ref().map_or("", |error| &error.message);
        let message = format!("{first}; the rollback failed too: {}", problem.message);
        let impossible = problem.cause == Cause::RollbackImpossible;
        let cause = if impossible { Cause::RollbackImpossible } else { Cause::RollbackFailed };
        let retry = format!(
            "if the cause lay outside, {} tries the new version again",
            NextCommand::Retry.command(&report.name)
        );
        report.error =
            Some(Problem::engine(cause, message, format!("{}; {retry}", problem.resolution)));
        return Outcome::Failed;
    }
    // A compose service is on its old version if its quarantine still holds. That is lifted when it
    // goes forward again.
    let is_back = |key: &&ServiceKey| record.last_quarantine(key).is_some_and(Quarantine::holds);
    if rollback.tried.is_empty() || !failure.culprits.keys().any(|key| is_back(&key)) {
        // The change failed before it replaced anything, or went forward again because
        // the old version failed.
        return Outcome::Failed;
    }
    // Name only the compose services on which the rollback has really acted.
    let mut restored: Vec<&ServiceKey> =
        failure.culprits.keys().chain(&failure.companions).filter(is_back).collect();
    restored
        .retain(|key| rollback.tried.iter().any(|action| action.compose_service == key.service));
    if !restored.is_empty() {
        report.notes.push(format!("went back: {}", names(restored)));
    }
    let was_remade =
        |key: &&ServiceKey| rollback.tried.iter().any(|it| it.belongs_to(key) && it.makes());
    let all = failure.culprits.keys().chain(&failure.companions);
    let forward = Vec::from_iter(all.filter(|key| !is_back(key) && was_remade(key)));
    if let Some(error) = report.error.as_mut().filter(|_| !forward.is_empty()) {
        let names = names(forward);
        error.message += &format!(
            "; {names} has kept its new version, since the old one failed too: do not revert that"
        );
    }
    if let Some(error) =
        report.error.as_mut().filter(|error| !error.cause.keeps_advice_after_rollback())
    {
        // Replace the advice, unless the remedy lies on the host. The failed container is gone, so
        // `docker logs` would show the wrong one.
        let name = &report.name;
        error.resolution = format!(
            "{}, or {} tries this one again; {}",
            way_to_mend(scope, record, failure.culprits.keys()),
            NextCommand::Retry.command(name),
            ask_for_output(name)
        );
    }
    Outcome::RolledBack
}

/// Returns the failed compose service because of which `key` goes back, with its problem: `key`
/// itself, else a failed dependency, else the first culprit.
fn culprit_for<'a>(
    target: &Target,
    failure: &'a Failure,
    key: &ServiceKey,
) -> Option<(&'a ServiceKey, &'a Problem)> {
    let culprits = &failure.culprits;
    if let Some(own) = culprits.get_key_value(key) {
        return Some(own);
    }
    match target.failed_dependency(key, culprits) {
        Some(dependency) => culprits.get_key_value(&dependency),
        None => culprits.first_key_value(),
    }
}

/// Returns true if the engine has started within the last minutes (`SETTLING`). It then starts all
/// containers at once, and one that failed in that rush may be good the next time.
fn engine_restarted(scope: RunScope<'_>) -> bool {
    let now = scope.now();
    let Ok(engine) = scope.cx.clients.engine() else { return false };
    matches!(is_up_since(engine, now - SETTLING, now), Ok(false))
}

/// Returns true if the preflight check finds an obstacle to the action, such as a taken port.
fn fails_preflight(scope: RunScope<'_>, plan: &Plan, action: &Action) -> bool {
    let impossible = preflight::impossible(scope, plan, std::slice::from_ref(action), &[]);
    impossible.is_ok_and(|impossible| !impossible.is_empty())
}

/// Returns how often this same version has been tried, according to its quarantine entry.
fn earlier_tries(record: &Record, key: &ServiceKey, target: &ServiceRecord) -> u32 {
    let entries = record.quarantine.get(&key.project).and_then(|all| all.get(&key.service));
    for entry in entries.into_iter().flatten() {
        if entry.target.runs_as(target) {
            return entry.tries;
        }
    }
    0
}
