//! Decides which changes of a run are rolled back. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use super::applied::Applied;
use super::comparison::Comparison;
use super::data_back::{self, DataBack};
use super::plan::Plan;
use super::scope::RunScope;
use super::ties::{self, Versions};
use super::withheld::{KEPT, Withheld, hindrance};
use crate::config::value::choice::OnFailure;
use crate::decide::plan::{Action, Lifetime, ServiceKey};
use crate::decide::rollback::{ChangedServices, kept, tied_to, with_bound};
use crate::docker::engine::State;
use crate::problem::{Blame, Cause, Problem};
use crate::reconcile::observe::Observation;
use crate::reconcile::preflight::handover_order::{Turn, bound_to};
use crate::state::Record;

/// A change that was cut off this often counts as failed.
const CUT_OFF_MAX: u32 = 3;

/// A change that has to be rolled back.
pub(super) struct Failure {
    /// The compose services that failed by themselves, with their problems.
    pub culprits: BTreeMap<ServiceKey, Problem>,
    /// The compose services that go back with them.
    pub companions: BTreeSet<ServiceKey>,
    /// The data that goes back too.
    pub data: DataBack,
}

impl Failure {
    /// Returns true if a compose service goes back with its data.
    pub fn restores(&self, key: &ServiceKey) -> bool {
        self.data.with.contains(key)
    }
}

/// The consequences of the verdicts of a run.
#[derive(Default)]
pub(super) struct Consequences {
    /// The change to roll back.
    pub failure: Option<Failure>,
    /// The changes that stay in place although they are not good.
    pub withheld: Withheld,
    /// The compose services whose change the next run judges.
    pub open: BTreeSet<ServiceKey>,
}

/// Finds the changes of this run that have to be rolled back. Healing is never rolled back.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn find(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    applied: &Applied,
    turns: &[Turn],
) -> Result<Consequences, Problem> {
    let mut withheld: Withheld =
        applied.undecided().map(|(key, why)| (key.clone(), why.clone())).collect();
    let undecided: BTreeSet<ServiceKey> = withheld.keys().cloned().collect();
    let mut failed = against_change(plan, record, applied);
    if undecided.is_empty() && (failed.is_empty() || scope.is_rollback) {
        return Ok(Consequences::default());
    }
    let changed = Comparison::new(plan, record).changed(applied);
    let keys: BTreeSet<ServiceKey> = changed.keys().cloned().collect();
    let faulty = keys.iter().filter(|key| failed.contains_key(key)).cloned().collect();
    let all_failed = failed.keys().cloned().collect();
    let with = |others: &BTreeSet<ServiceKey>| {
        describe(scope, plan, record, applied, (&keys, others), &all_failed)
    };
    let all = with(&BTreeSet::new());
    // A failure may be owed to a migration that is still under way.
    let unready = tied_to(&(&undecided - &applied.verified), &all);
    let waiting = with_bound(&unready | &undecided, &all);
    let data = data_back::find(scope, plan, record, (&keys, &faulty), with)?.filter(|data| {
        let one_shot = completed_one_shot(plan, &changed, data);
        data.with
            .iter()
            .all(|key| hindrance(scope, record, key, one_shot).is_none() && !waiting.contains(key))
    });
    let data = data.unwrap_or_default();
    let one_shot = completed_one_shot(plan, &changed, &data);
    // An old container that has served through a migration suits its result.
    let hindrance_of = |key: &ServiceKey| {
        hindrance(scope, record, key, one_shot.filter(|_| !plan.observation.is_still_served(key)))
    };
    failed.retain(|key, _| {
        let is_first = !record.is_release() && record.service(key).is_none();
        if scope.is_rollback || !changed.contains_key(key) && !is_first {
            return false;
        }
        let awaited = applied.undecided().next().filter(|_| waiting.contains(key));
        let why = hindrance_of(key).or(awaited.map(|(_, why)| why.clone()));
        withheld.extend(why.clone().map(|why| (key.clone(), why)));
        why.is_none()
    });
    let mut reversible = keys.clone();
    reversible.retain(|key| hindrance_of(key).is_none() && !waiting.contains(key));
    // The parts of a change are judged together, but a later change is not held up.
    let is_fresh = undecided.iter().any(|key| applied.action(key).is_some());
    let mut open = undecided;
    if !open.is_empty() {
        let parts = changed.into_keys().filter(|key| plan.observation.unproven.contains(key));
        open.extend(parts.filter(|key| is_fresh || applied.action(key).is_none()));
    }
    let failure = (!failed.is_empty())
        .then(|| extent(plan, (&failed, data), &reversible, &all, turns, &mut withheld));
    Ok(Consequences { failure, withheld, open })
}

/// The failures that speak against a target, or leave a compose service down.
fn against_change(
    plan: &Plan,
    record: &Record,
    applied: &Applied,
) -> BTreeMap<ServiceKey, Problem> {
    let comparison = Comparison::new(plan, record);
    let mut failed = applied.failed();
    failed.retain(|key, problem| {
        problem.cause.blame() != Blame::Disturbed
            && applied.action(key).and_then(|action| comparison.repeats_release(action))
                != Some(true)
            && (problem.cause.speaks_against_target() || is_down(key, &plan.observation))
    });
    failed
}

/// Describes the `changed` compose services and some `others`, with their ties.
fn describe(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    applied: &Applied,
    (changed, others): (&BTreeSet<ServiceKey>, &BTreeSet<ServiceKey>),
    failed: &BTreeSet<ServiceKey>,
) -> ChangedServices {
    let comparison = Comparison::new(plan, record);
    let mut versions = Vec::new();
    for key in changed.union(others) {
        let old = record.service(key).cloned().unwrap_or_default();
        let new = match changed.contains(key) {
            true => comparison.goal(key, applied.action(key)).unwrap_or_default(),
            false => old.clone(),
        };
        versions.push(Versions {
            key: key.clone(),
            old,
            new,
            containers: plan.observation.containers.iter().filter(|c| c.belongs_to(key)).collect(),
            is_good: applied.verified.contains(key) && !failed.contains(key),
        });
    }
    ties::describe(scope, &versions, &applied.outset.dependencies, failed)
}

/// Selects the `reversible` compose services that go back with the `failed` ones.
fn extent(
    plan: &Plan,
    (failed, data): (&BTreeMap<ServiceKey, Problem>, DataBack),
    reversible: &BTreeSet<ServiceKey>,
    all: &ChangedServices,
    turns: &[Turn],
    withheld: &mut Withheld,
) -> Failure {
    let Plan { target, observation, .. } = plan;
    let mut culprits = failed.clone();
    culprits.retain(|key, _| target.failed_dependency(key, failed).is_none());
    // A container that ran and failed speaks against the whole change, and a renamed project moves
    // as a whole. One that the engine refused takes only the compose services that are bound to it.
    let is_renamed =
        target.stacks.renamed.iter().any(|it| culprits.keys().any(|key| key.project == it.to));
    let has_run = culprits.values().any(|problem| problem.cause.blame() == Blame::Change);
    let bound = bound_to(&culprits.keys().cloned().collect(), &target.stacks.depends_on(), turns);
    let mut kept = kept(&failed.keys().cloned().collect(), all);
    kept.retain(|key| {
        !is_renamed
            && !bound.contains(key)
            && !data.with.contains(key)
            && !target.stacks.had_another_name(&key.project)
    });
    let mut companions: BTreeSet<ServiceKey> = failed.keys().chain(&data.with).cloned().collect();
    for key in reversible.iter().filter(|key| !observation.is_completed(key)) {
        if is_renamed || bound.contains(key) || has_run && !kept.contains(key) {
            companions.insert(key.clone());
        }
    }
    companions.retain(|key| !culprits.contains_key(key));
    kept.retain(|key| has_run && reversible.contains(key));
    withheld.extend(kept.into_iter().map(|key| (key, KEPT.to_owned())));
    Failure { culprits, companions, data }
}

/// Finds the changes among `actions` that were cut off too often to be tried again.
pub(super) fn cut_off_too_often(
    scope: RunScope<'_>,
    record: &Record,
    actions: &[Action],
) -> Option<Failure> {
    if scope.is_rollback || !record.is_release() {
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
    (!culprits.is_empty()).then(|| Failure {
        culprits,
        companions: BTreeSet::new(),
        data: DataBack::default(),
    })
}

/// A one-shot among the `changed` compose services that was created and has completed, unless its
/// `data` goes back.
fn completed_one_shot<'c>(
    plan: &Plan,
    changed: &'c BTreeMap<ServiceKey, bool>,
    data: &DataBack,
) -> Option<&'c ServiceKey> {
    let mut created = changed.iter().filter(|(_, created)| **created).map(|(key, _)| key);
    created.find(|key| {
        let lifetime = plan.target.desired.service(key).map(|service| service.lifetime);
        lifetime == Some(Lifetime::OneShot)
            && plan.observation.is_completed(key)
            && !data.with.contains(key)
    })
}

fn is_down(key: &ServiceKey, observation: &Observation) -> bool {
    !observation
        .containers_of(key)
        .any(|container| matches!(container.state, State::Running | State::Paused))
}
