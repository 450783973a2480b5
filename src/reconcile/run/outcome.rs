//! The error and the result of a run that was not rolled back. Changes nothing.

use super::applied::Applied;
use super::checks::{self, Checks};
use super::plan::Plan;
use super::scope::RunScope;
use super::skipped_updates::awaits_age;
use super::target::Target;
use super::withheld::{command, not_rolled_back};
use super::{evidence, soak, waits};
use crate::decide::plan::{Reason, ServiceKey, Step};
use crate::problem::{Cause, Problem, Trouble};
use crate::reconcile::report::{Outcome, ServiceReport};
use crate::reconcile::verify::Verdict;
use crate::state::Record;

/// Looks for crash loops, and gives the report its error if it has none yet.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn find_error(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    checks: &Checks,
    applied: &mut Applied,
    report: &mut ServiceReport,
) -> Result<(), Problem> {
    report.add_error(soak::find_crash_loops(scope, plan, record, &mut applied.verdicts)?);
    evidence::collect_from_failed(scope, &plan.observation, applied);
    let root = root_cause(&plan.target, checks, applied).filter(|_| report.error.is_none());
    explain_withheld(scope, record, applied, root, report);
    report.add_error(not_reached(applied));
    report.add_error(applied.objection.clone());
    report.add_error(waits::problem(scope.name(), plan.target.waits()));
    let refusal = applied.lease_refusal.clone();
    report.add_error(refusal.clone().filter(|it| it.trouble != Trouble::Pending));
    report.add_error(checks::denied_privileges(&plan.target, record, &plan.actions));
    report.add_error(plan.open_pull().cloned());
    // A wait for one's turn must hide no problem.
    report.add_error(refusal);
    Ok(())
}

/// Makes the `root` cause the error of the run, and says for each compose service that is not good
/// why it is not rolled back.
fn explain_withheld(
    scope: RunScope<'_>,
    record: &Record,
    applied: &Applied,
    root: Option<(ServiceKey, Problem)>,
    report: &mut ServiceReport,
) {
    let mut withheld = applied.withheld.clone();
    if let Some((key, mut problem)) = root {
        let earlier = record.attempt(&key).and_then(|attempt| attempt.left_because.clone());
        if let Some(why) = withheld.remove(&key).or(earlier) {
            problem.message = format!("{}; not rolled back, because {why}", problem.message);
            problem.resolution =
                format!("{}; {}", problem.resolution, command(scope.name(), record, &key));
        }
        report.error = Some(problem);
    }
    for (key, why) in withheld {
        let note = not_rolled_back(scope.name(), record, &key, &why);
        if matches!(applied.verdicts.get(&key), Some(Verdict::Undecided(_))) {
            report.undecided.insert(key, note.clone());
        }
        report.notes.push(note);
    }
}

/// Sums a run up in one word.
pub(super) fn result(
    plan: &Plan,
    record: &Record,
    checks: &Checks,
    applied: &Applied,
    report: &ServiceReport,
) -> Outcome {
    if let Some(error) = &report.error {
        return result_with_error(&plan.target, applied, error);
    }
    let has = |reason| plan.actions.iter().any(|action| action.reason == reason);
    if checks.refused {
        Outcome::Refused
    } else if !applied.open.is_empty()
        || applied.verdicts.values().any(|verdict| *verdict == Verdict::Starting)
    {
        Outcome::Unverified
    } else if has(Reason::Deferred) || applied.tried.is_empty() && awaits_age(plan) {
        Outcome::Deferred
    } else if applied.tried.is_empty() && has(Reason::Observed) {
        Outcome::Observed
    } else if record.hold.is_some() {
        Outcome::Held
    } else if applied.tried.is_empty() {
        Outcome::Ok
    } else {
        Outcome::Changed
    }
}

fn result_with_error(target: &Target, applied: &Applied, error: &Problem) -> Outcome {
    // Starting a stopped container is healing, even while its target is quarantined.
    let went_back = applied.tried.iter().any(|action| {
        let key = action.key();
        action.step != Step::Start && target.restores(&key) && applied.verdicts.contains_key(&key)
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

/// The problem of the first compose service that fails or is in back-off while its dependencies are
/// well. The order is that of the names, so the error stays the same from run to run.
fn root_cause(
    target: &Target,
    checks: &Checks,
    applied: &Applied,
) -> Option<(ServiceKey, Problem)> {
    let mut failing = checks.delayed.clone();
    failing.extend(applied.failed());
    let root = failing.iter().find(|(key, _)| target.failed_dependency(key, &failing).is_none());
    root.or(failing.first_key_value()).map(|(key, problem)| (key.clone(), problem.clone()))
}

/// The problem of an action whose wave never came, because an earlier wave was not good.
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
