//! The record step of a run that was not rolled back: stores the record (the service's state file),
//! and chooses the error and the result of the run.
//!
//! A run may meet several problems, but reports one error and one word, such as `changed` or
//! `failed`. If `db` is down and `web` fails for lack of it, the error is that of `db`. The
//! problems are added to the vetoes of the plan, which select the one to report.

use super::{health_baseline, pending, release};
use crate::preflight::vetoes::{Extent, Source};
use crate::report::{Outcome, ServiceReport};
use crate::run::applied::Applied;
use crate::run::change::{evidence, host_files, stale_readers};
use crate::run::plan::Plan;
use crate::run::scope::{LockedRecord, RunScope};
use crate::run::sites::touches;
use crate::run::skipped_rollback::{command, not_rolled_back};
use crate::run::targets::{Target, waits};
use crate::verify::Verdict;
use renew_base::problem::{Cause, Problem, Trouble};
use renew_core::decide::effective_version::Decision;
use renew_core::decide::plan::Gist;
use renew_core::decide::plan::{Reason, ServiceKey, Step};
use renew_core::state::{OrderStage, Record};

/// Restarts the readers of restored data, looks for crash loops, stores the record, and gives the report
/// its error. Returns the result.
pub fn record(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &mut LockedRecord<'_>,
    applied: &mut Applied,
    report: &mut ServiceReport,
) -> Result<Outcome, Problem> {
    stale_readers::restart(scope, record, report);
    let noted = touches::note(scope, plan, record, applied);
    plan.vetoes.add(Source::Record, Extent::LeftOut, noted.err());
    // Check the containers that the run has not touched. A compose service that the record does not
    // have yet may be in a crash loop.
    let unrecorded_crash_loop = health_baseline::find_failing(scope, plan, record, applied)?;
    health_baseline::note(scope, plan, record, applied, report)?;
    // Here and below, `LeftOut` means that the veto stops no action and only competes to be the
    // error of the run. Adding `None` does nothing.
    plan.vetoes.add(Source::Failure, Extent::LeftOut, unrecorded_crash_loop);
    evidence::collect_from_failed(scope, &plan.observation, applied);
    // If a veto of higher rank is the error anyway, an explanation inside the root cause would
    // never be seen. It then becomes a note, like the others.
    let root = root_cause(plan, applied).filter(|_| plan.vetoes.would_show(Source::Failure));
    let failure = explain_skipped_rollbacks(scope, record, applied, root, report);
    plan.vetoes.add(Source::Failure, Extent::LeftOut, failure.or_else(|| not_reached(applied)));
    plan.vetoes.add(Source::Failure, Extent::LeftOut, nothing_to_start(scope, record));
    let effective_versions = pending::effective_versions(scope, plan, applied);
    // List the changes that still wait, for the report.
    report.still_deferred.clone_from(&effective_versions.deferred);
    for action in &plan.actions {
        if action.step == Step::Nothing && action.reason != Reason::Held {
            // The line of this action in the report names its wait already.
            report.still_deferred.remove(&action.key());
        }
    }
    // A failed version that git still asks for is an error in every run, not only in the first.
    let quarantined = waits::problem(scope, record, &effective_versions);
    plan.vetoes.add(Source::Quarantine, Extent::LeftOut, quarantined);
    let stored = release::store(scope, plan, record, applied, &effective_versions, report);
    plan.vetoes.add(Source::Record, Extent::LeftOut, stored.err());
    if applied.has_worked()
        && let Err(problem) = host_files::settle(scope, plan, record)
    {
        log::warn!("{}: {problem}", scope.name());
    }
    report.error = plan.vetoes.error().cloned();
    Ok(result(plan, record, applied, &effective_versions))
}

/// Says why each compose service that is not good was not rolled back. The explanation for the
/// `root` cause goes into its problem, which is returned. The others become notes in the report.
fn explain_skipped_rollbacks(
    scope: RunScope<'_>,
    record: &Record,
    applied: &Applied,
    root: Option<(ServiceKey, Problem)>,
    report: &mut ServiceReport,
) -> Option<Problem> {
    let mut skipped_rollbacks = applied.skipped_rollbacks.clone();
    let root = root.map(|(key, mut problem)| {
        // The reason is this run's, or else the one that an earlier run has stored with the change.
        let earlier = record.attempt(&key).and_then(|attempt| attempt.left_because.clone());
        if let Some(why) = skipped_rollbacks.remove(&key).or(earlier) {
            problem.message = format!("{}; not rolled back, because {why}", problem.message);
            problem.resolution =
                format!("{}; {}", problem.resolution, command(scope.name(), record, &key));
        }
        problem
    });
    for (key, why) in skipped_rollbacks {
        let note = not_rolled_back(scope.name(), record, &key, &why);
        if matches!(applied.verdicts.get(&key), Some(Verdict::Undecided(_))) {
            report.undecided.insert(key, note.clone());
        }
        report.notes.push(note);
    }
    root
}

/// Sums a run up in one word.
fn result(plan: &Plan, record: &Record, applied: &Applied, decision: &Decision) -> Outcome {
    if let Some(error) = plan.vetoes.error() {
        return result_with_error(&plan.target, applied, error);
    }
    let is_observed = plan.actions.iter().any(|action| action.reason == Reason::Observed);
    // The first word that fits wins.
    if plan.vetoes.has(Source::Refusal) {
        Outcome::Refused
    } else if !applied.open.is_empty()
        || applied.verdicts.values().any(|verdict| *verdict == Verdict::Starting)
    {
        Outcome::Unverified
    } else if decision.defers() || applied.tried.is_empty() && !decision.awaiting_age.is_empty() {
        Outcome::Deferred
    } else if applied.tried.is_empty() && is_observed {
        Outcome::Observed
    } else if record.hold.is_some() {
        Outcome::Held
    } else if applied.tried.is_empty() && applied.by_hand.is_empty() {
        Outcome::Ok
    } else {
        Outcome::Changed
    }
}

/// Chooses the word for a run that has an `error`. A quarantine is `rolled_back` in the run that
/// brings the old version back, and `quarantined` in later ones.
fn result_with_error(target: &Target, applied: &Applied, error: &Problem) -> Outcome {
    // Did this run put a compose service back on its release? Merely starting a stopped container
    // does not count, even while git's version is quarantined.
    let went_back = applied.tried.iter().any(|action| {
        let key = action.key();
        // The restore of data in a killed run has removed the container.
        let is_more_than_start = action.step != Step::Start || action.gist == Gist::WentBack;
        is_more_than_start && target.restores(&key) && applied.verdicts.contains_key(&key)
    });
    if matches!(error.trouble, Trouble::Refused | Trouble::Pending) {
        Outcome::Refused
    } else if went_back && matches!(error.cause, Cause::Quarantined | Cause::RetriedLater) {
        Outcome::RolledBack
    } else if error.cause == Cause::Quarantined {
        Outcome::Quarantined
    } else {
        Outcome::Failed
    }
}

/// Returns the problem of the first compose service that fails or is in back-off although its
/// dependencies are well. The compose services are taken in the order of their names, so that the
/// error stays the same from run to run.
fn root_cause(plan: &Plan, applied: &Applied) -> Option<(ServiceKey, Problem)> {
    let (target, mut failing) = (&plan.target, plan.vetoes.services_of(Source::Delay));
    failing.extend(applied.failed_or_stalled());
    let root = failing.iter().find(|(key, _)| target.failed_dependency(key, &failing).is_none());
    root.or(failing.first_key_value()).map(|(key, problem)| (key.clone(), problem.clone()))
}

/// Returns the problem of an action that never got a verdict. Changes are made in waves, such as
/// `db` before `web`, and a wave does not begin if an earlier one was not good.
fn not_reached(applied: &Applied) -> Option<Problem> {
    let waiting = applied.tried.iter().find(|action| {
        matches!(action.step, Step::Recreate | Step::Start | Step::Signal)
            && !applied.verdicts.contains_key(&action.key())
    })?;
    Some(Problem::engine(
        Cause::NotReached,
        format!("{} waits for a service that is not ready yet", waiting.compose_service),
        "the next run continues the change",
    ))
}

/// The problem of a service that has got its data back after a failed first start, and so has no
/// version that could run on it.
fn nothing_to_start(scope: RunScope<'_>, record: &Record) -> Option<Problem> {
    // An order is an operator's command to go back. It has to be under way (no longer `Open`), for
    // a service without a release.
    record.order_stage().filter(|stage| **stage != OrderStage::Open && !record.is_release())?;
    let name = scope.name();
    Some(Problem::engine(
        Cause::NotStarted,
        format!("the data is back, but {name} is down: it has not had a good start yet"),
        format!("push a fix; the next run starts what git has, unless you `renew pause {name}`"),
    ))
}
