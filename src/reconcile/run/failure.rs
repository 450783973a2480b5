//! Decides which changes of a run are rolled back. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use super::applied::Applied;
use super::comparison::Comparison;
use super::plan::Plan;
use super::scope::RunScope;
use crate::config::Service;
use crate::config::value::choice::OnFailure;
use crate::decide::plan::{Action, Lifetime, ServiceKey};
use crate::docker::engine::State;
use crate::problem::{Blame, Cause, Problem};
use crate::reconcile::observe::Observation;
use crate::reconcile::preflight::turns::{Turn, bound_to};
use crate::state::{Record, ServiceRecord};

/// A change that was cut off this often counts as failed.
const CUT_OFF_MAX: u32 = 3;

/// A change that has to be rolled back.
pub(super) struct Failure {
    /// The compose services that failed by themselves, with their problems.
    pub culprits: BTreeMap<ServiceKey, Problem>,
    /// The compose services that go back with them.
    pub companions: BTreeSet<ServiceKey>,
}

/// Finds the changes of this run that have to be rolled back. Healing is never rolled back.
pub(super) fn find(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    applied: &Applied,
    turns: &[Turn],
) -> Option<Failure> {
    if !has_way_back(scope, record) {
        return None;
    }
    let Plan { target, observation, .. } = plan;
    let comparison = Comparison::new(plan, record);
    let reversible = reversible(scope, plan, record, &comparison.changed(applied));
    let mut failed = applied.failed();
    failed.retain(|key, problem| {
        reversible.contains(key)
            && problem.cause.blame() != Blame::Disturbed
            && applied.action(key).and_then(|action| comparison.repeats_release(action))
                != Some(true)
            && (problem.cause.speaks_against_target() || is_down(key, observation))
    });
    if failed.is_empty() {
        return None;
    }
    let (mut culprits, mut companions) = (BTreeMap::new(), BTreeSet::new());
    for (key, problem) in &failed {
        if target.failed_dependency(key, &failed).is_some() {
            companions.insert(key.clone());
        } else {
            culprits.insert(key.clone(), problem.clone());
        }
    }
    // A container that ran and failed takes the whole change back, and so does a renamed project. A
    // container that the engine refused takes only the compose services that are bound to it.
    let takes_all = culprits.iter().any(|(key, problem)| {
        problem.cause.blame() == Blame::Change
            || target.stacks.renamed.iter().any(|renamed| renamed.to == key.project)
    });
    let bound = bound_to(&culprits.keys().cloned().collect(), &target.stacks.depends_on(), turns);
    for key in reversible {
        if (takes_all || bound.contains(&key))
            && !observation.is_completed(&key)
            && !culprits.contains_key(&key)
        {
            companions.insert(key);
        }
    }
    Some(Failure { culprits, companions })
}

/// Finds the changes among `actions` that were cut off too often to be tried again.
pub(super) fn cut_off_too_often(
    scope: RunScope<'_>,
    record: &Record,
    actions: &[Action],
) -> Option<Failure> {
    if !has_way_back(scope, record) {
        return None;
    }
    let mut culprits = BTreeMap::new();
    for action in actions.iter().filter(|action| action.makes()) {
        let name = &action.compose_service;
        let attempt = record.attempt(&action.key());
        if record.projects.contains_key(&action.project)
            && attempt.is_some_and(|attempt| !attempt.ended && attempt.cuts() >= CUT_OFF_MAX)
            && scope.service.for_compose_service(name).on_failure != Some(OnFailure::Keep)
        {
            let problem = Problem::engine(
                Cause::CutOff,
                format!("the change of {name} was cut off {CUT_OFF_MAX} times before it finished"),
                "find out what kills renew or compose (`journalctl -k` shows out-of-memory kills)",
            );
            culprits.insert(action.key(), problem);
        }
    }
    (!culprits.is_empty()).then(|| Failure { culprits, companions: BTreeSet::new() })
}

/// Returns true if `on_failure` lets a compose service go back. By default it stays if a one-shot
/// may have `migrated` data, which the old release could not read.
pub(super) fn may_go_back(service: &Service, key: &ServiceKey, migrated: bool) -> bool {
    match service.for_compose_service(&key.service).on_failure {
        Some(OnFailure::Keep) => false,
        Some(OnFailure::Rollback) => true,
        None => !migrated,
    }
}

/// Returns false for a first deployment and for a rollback.
fn has_way_back(scope: RunScope<'_>, record: &Record) -> bool {
    !scope.is_rollback && !record.projects.is_empty()
}

/// The `changed` compose services that may go back and whose earlier definition is known.
fn reversible(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    changed: &BTreeMap<ServiceKey, bool>,
) -> BTreeSet<ServiceKey> {
    let migrated = changed.iter().any(|(key, created)| {
        let lifetime = plan.target.desired.service(key).map(|service| service.lifetime);
        *created && lifetime == Some(Lifetime::OneShot) && plan.observation.is_completed(key)
    });
    let mut reversible = BTreeSet::new();
    for key in changed.keys() {
        if may_go_back(scope.service, key, migrated)
            && record.service(key).is_none_or(ServiceRecord::is_known)
        {
            reversible.insert(key.clone());
        }
    }
    reversible
}

fn is_down(key: &ServiceKey, observation: &Observation) -> bool {
    !observation
        .containers_of(key)
        .any(|container| matches!(container.state, State::Running | State::Paused))
}
