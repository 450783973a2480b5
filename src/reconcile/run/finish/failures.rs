//! Lists every compose service that fails after a run. Changes nothing.
//!
//! The error of a run names only the first failure. If `web` has been failing for a day and `db`
//! fails today, people still have to hear of `db`. So each failure becomes a finding with a hash of
//! the failed version, by which a new failure can be told from a known one.

use std::collections::{BTreeMap, BTreeSet};

use crate::preflight::vetoes::Source;
use crate::run::applied::Applied;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use renew_base::key_text::KeyText;
use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::sys::sha256::sha256;
use renew_core::decide::plan::{Action, ServiceKey};
use renew_core::events::{Finding, Findings, Role};
use renew_core::state::record::faults::Fault;
use renew_core::state::{Quarantine, Record};

/// Collects the failures of a run that has ended with this `record` and `error`.
///
/// They come from the problems of this run and from the quarantine, the record's list of failed
/// versions. The role of each finding says how people learn of it:
///
/// - `Error`: the error of the run describes it already.
/// - `Beside`: the error is about something else, so it needs a line such as "db fails too".
/// - `Dormant`: it is an old failure that holds nothing back. It is remembered and never announced.
///
/// The result also lists as `unjudged` the compose services of which this run cannot say that they
/// have recovered.
pub fn find(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    applied: &Applied,
    error: Option<&Problem>,
) -> Findings {
    let mut failing = failing(plan, applied);
    // A run that only repairs containers, during a build or after an event of the engine, does not
    // examine everything. Neither does one that has rolled back, which the loop finds out.
    let mut is_partial_run = scope.is_beside_build() || scope.cx.clients.is_healing();
    let mut in_quarantine = Vec::new();
    for action in &plan.actions {
        let key = action.key();
        // An entry no longer `holds` if its version was deployed again because the old one failed.
        let Some(entry) = record.last_quarantine(&key).filter(|it| it.holds()) else { continue };
        let entry_before = plan.observation.record.last_quarantine(&key);
        let is_new = entry_before.is_none_or(|it| it.since != entry.since);
        if is_new {
            // This run has quarantined the version. Later runs know the failure only by that entry,
            // so report it in the same form now, or it would look like a new one then.
            failing.remove(&key);
            is_partial_run = true;
        }
        // A culprit has failed itself. One that only went back with another is no failure.
        if entry.is_culprit() {
            // The failed version may no longer be the one that git asks for. An old entry then
            // stays `Dormant`.
            let holds_version_back =
                plan.target.decision.failures().any(|(failed, _)| *failed == key);
            let mut finding = of_quarantine(key, entry);
            if is_new || holds_version_back {
                finding.role = Role::Beside;
            }
            in_quarantine.push(finding);
        }
    }
    // An error that is about the quarantine stands for all entries that are not dormant.
    if error.is_some_and(|it| matches!(it.cause, Cause::Quarantined | Cause::RetriedLater)) {
        for finding in in_quarantine.iter_mut().filter(|it| it.role == Role::Beside) {
            finding.role = Role::Error;
        }
    }

    // A compose service that is missing from the findings would count as recovered. That is wrong
    // if it has no good verdict and the run was partial, or if it is blocked or has another
    // verdict, such as "still starting".
    let mut unjudged = BTreeSet::new();
    for key in plan.actions.iter().map(Action::key) {
        let has_verdict_or_obstacle =
            applied.verdicts.contains_key(&key) || applied.blocked.contains_key(&key);
        if (is_partial_run || has_verdict_or_obstacle)
            && !applied.is_good(&key)
            && !failing.contains_key(&key)
        {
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

/// Returns the compose services that fail, or whose action a check has vetoed, each with its
/// problem. Those that only fail because a dependency does are left out.
fn failing(plan: &Plan, applied: &Applied) -> BTreeMap<ServiceKey, Problem> {
    // `Delay` vetoes are mostly back-offs, the waits before a failed start is tried again.
    let mut down = plan.vetoes.services_of(Source::Delay);
    down.extend(applied.failed_or_stalled());
    let mut failing = down.clone();
    failing.retain(|key, _| plan.target.failed_dependency(key, &down).is_none());
    // Add the others that have a veto against their action or image, as for a failed pull.
    for action in plan.actions.iter().filter(|it| !down.contains_key(&it.key())) {
        let of_image = action.image.declared.as_ref().and_then(|it| plan.vetoes.image(it));
        if let Some(problem) = plan.vetoes.about(action).or(of_image) {
            failing.insert(action.key(), problem.clone());
        }
    }
    // Waiting for other hosts or another run, being interrupted, or not being reached because an
    // earlier change was not good, is no failure of this compose service.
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
        // `until` is the time of a retry. Each retry may come at another commit, so the definition
        // and the mounted files identify the failure.
        Some(_) => format!("{} {}", version.compared_sha256(), version.files.key_text()),
        // There is no retry. If a tag's new image has failed, the entry's definition is updated by
        // later changes that go ahead on the old image. So the commit identifies the failure.
        None => entry.commit.clone(),
    };
    let target = sha256(&format!("quarantined {origin} {}", version.image_id));
    let fault = Fault { key, reason: entry.reason.clone(), target };
    let problem = Problem::engine(Cause::from_key(&entry.reason), &*entry.message, "push a fix");
    Finding { fault, problem, role: Role::Dormant }
}

/// Makes a finding of a problem of this run. Its hash covers the definition, mounted files and
/// image reference that the compose service is to run, so a failed fix counts as a new failure.
fn of_problem(plan: &Plan, key: ServiceKey, problem: Problem) -> Finding {
    let mut version = String::new();
    if let Some(service) = plan.target.effective().service(&key) {
        version = format!("{} {} {}", service.definition, service.files.key_text(), service.image);
        // A fix of a Dockerfile changes none of these, but it changes the key of the build.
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

/// Makes a finding of a lost `site`, which the compose service `key` serves.
pub fn of_site(plan: &Plan, key: ServiceKey, site: &str, problem: Problem, role: Role) -> Finding {
    let mut finding = of_problem(plan, key, problem);
    // It stays the same fault whichever version is deployed meanwhile.
    finding.fault.target = sha256(site);
    Finding { role, ..finding }
}

/// Gives the role `Error` to the findings that the `error` of the run describes, so that they are
/// not reported twice. If no finding equals the error, because the run has added advice to it, the
/// first finding with the same cause gets the role.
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
