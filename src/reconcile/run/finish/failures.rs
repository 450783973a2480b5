//! Lists every compose service that fails after a run. Changes nothing.
//!
//! The error of a run names only the first failure. If `web` has been failing for a day and `db`
//! fails today, people still have to hear of `db`. So each failure becomes a finding with a hash of
//! the failed version, by which a new failure can be told from a known one.

use std::collections::{BTreeMap, BTreeSet};

use crate::decide::plan::{Action, ServiceKey};
use crate::events::{Finding, Findings, Role};
use crate::key_text::KeyText;
use crate::problem::{Cause, Problem, Trouble};
use crate::reconcile::preflight::vetoes::Source;
use crate::reconcile::run::applied::Applied;
use crate::reconcile::run::plan::Plan;
use crate::reconcile::run::scope::RunScope;
use crate::state::record::faults::Fault;
use crate::state::{Quarantine, Record};
use crate::sys::sha256::sha256;

/// Collects the failures of a run that has ended with this `record` and `error`.
pub fn find(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    applied: &Applied,
    error: Option<&Problem>,
) -> Findings {
    let mut failing = failing(plan, applied);
    // A run that only heals does not examine everything, and neither does one that rolls back. What
    // such a run has not found good is listed as unjudged.
    let mut is_partial = scope.is_beside_build() || scope.cx.clients.is_healing();
    let mut in_quarantine = Vec::new();
    for action in &plan.actions {
        let key = action.key();
        let Some(entry) = record.last_quarantine(&key).filter(|it| it.holds()) else { continue };
        let before = plan.observation.record.last_quarantine(&key);
        let is_new = before.is_none_or(|it| it.since != entry.since);
        if is_new {
            // Later runs know this failure only by its quarantine entry, so this run reports it in
            // the same form.
            failing.remove(&key);
            is_partial = true;
        }
        if entry.is_culprit() {
            let is_effective = plan.target.decision.failures().any(|(failed, _)| *failed == key);
            let mut finding = of_quarantine(key, entry);
            if is_new || is_effective {
                finding.role = Role::Beside;
            }
            in_quarantine.push(finding);
        }
    }
    if error.is_some_and(|it| matches!(it.cause, Cause::Quarantined | Cause::RetriedLater)) {
        for finding in in_quarantine.iter_mut().filter(|it| it.role == Role::Beside) {
            finding.role = Role::Error;
        }
    }

    let mut unjudged = BTreeSet::new();
    for key in plan.actions.iter().map(Action::key) {
        let is_open = applied.verdicts.contains_key(&key) || applied.blocked.contains_key(&key);
        if (is_partial || is_open) && !applied.is_good(&key) && !failing.contains_key(&key) {
            unjudged.insert(key);
        }
    }
    let mut all = Vec::from_iter(failing.into_iter().map(|(key, it)| of_problem(plan, key, it)));
    all.append(&mut in_quarantine);
    if let Some(error) = error {
        mark_error(&mut all, error);
    }
    Findings { all, unjudged }
}

/// Returns the compose services that fail or are blocked, except those that only fail because a
/// dependency does.
fn failing(plan: &Plan, applied: &Applied) -> BTreeMap<ServiceKey, Problem> {
    let mut down = plan.vetoes.services_of(Source::Delay);
    down.extend(applied.troubled());
    let mut failing = down.clone();
    failing.retain(|key, _| plan.target.failed_dependency(key, &down).is_none());
    for action in plan.actions.iter().filter(|it| !down.contains_key(&it.key())) {
        let of_image = action.image.declared.as_ref().and_then(|it| plan.vetoes.image(it));
        if let Some(problem) = plan.vetoes.about(action).or(of_image) {
            failing.insert(action.key(), problem.clone());
        }
    }
    failing.retain(|_, problem| {
        matches!(problem.trouble, Trouble::Setup | Trouble::Engine | Trouble::Refused)
            && problem.cause != Cause::NotReached
    });
    failing
}

/// Makes a finding of a quarantine entry, with a hash that stays the same while the failure does.
fn of_quarantine(key: ServiceKey, entry: &Quarantine) -> Finding {
    let version = &entry.target;
    let origin = match entry.until {
        // Each retry may come at another commit, so the definition and files identify the failure.
        Some(_) => format!("{} {}", version.compared_sha256(), version.files.key_text()),
        // The entry of a failed tag takes on each definition that is deployed beside it, so the
        // commit identifies the failure.
        None => entry.commit.clone(),
    };
    let target = sha256(&format!("quarantined {origin} {}", version.image_id));
    let fault = Fault { key, reason: entry.reason.clone(), target };
    let problem = Problem::engine(Cause::from_key(&entry.reason), &*entry.message, "push a fix");
    Finding { fault, problem, role: Role::Dormant }
}

fn of_problem(plan: &Plan, key: ServiceKey, problem: Problem) -> Finding {
    let mut version = String::new();
    if let Some(service) = plan.target.effective().service(&key) {
        version = format!("{} {} {}", service.definition, service.files.key_text(), service.image);
        if problem.cause == Cause::BuildFailed
            && let Some(image) = plan.observation.observed.images.get(&service.image)
            && let Some(build) = &image.build
        {
            version += &build.key;
        }
    }
    let fault = Fault { key, reason: problem.cause.to_string(), target: sha256(&version) };
    Finding { fault, problem, role: Role::Beside }
}

/// Marks the findings that the `error` of the run tells of. If no finding equals the error, because
/// the run has added advice to it, the first finding with the same cause is marked.
fn mark_error(all: &mut [Finding], error: &Problem) {
    let is_verbatim = all.iter().any(|it| it.problem == *error);
    for finding in all.iter_mut().filter(|it| it.role == Role::Beside) {
        if finding.problem == *error {
            finding.role = Role::Error;
        } else if !is_verbatim && finding.problem.cause == error.cause {
            finding.role = Role::Error;
            return;
        }
    }
}
