//! Turns the verdicts of a run into the list of changes to roll back. Changes nothing.
//!
//! Suppose that a commit upgrades `web`, `db` and `wiki`, and that `web` crashes. Whether `db` and
//! `wiki` go back too depends on their data, and on their ties to `web`, such as a dependency or a
//! shared volume. This module collects those facts during and after verification, and
//! `decide::failure` applies the rules to them.

use std::collections::{BTreeMap, BTreeSet};

use crate::observe::Observation;
use crate::preflight::handover_sequence::bound_to;
use crate::run::admit::succession;
use crate::run::applied::Applied;
use crate::run::comparison::Comparison;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::run::skipped_rollback::{SkippedRollbacks, hindrance};
use crate::run::snapshots::data_rollback;
use crate::run::snapshots::data_rollback::{Change, DataRollback};
use crate::run::ties::{self, Versions};
use renew_base::maps::IntoMap;
use renew_base::problem::{Blame, Cause, Problem};
use renew_clients::docker::engine::State;
use renew_core::config::value::choice::OnFailure;
use renew_core::decide::failure::{self, Fault, Ruling, Verdicts};
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{Action, ServiceKey};
use renew_core::decide::rollback::{ChangedServices, tied_to};
use renew_core::decide::snapshots::writers::Stays;
use renew_core::state::Record;
use renew_stacks::stack::own;

/// A change that was cut off this often counts as failed.
const CUT_OFF_MAX: u32 = 3;

/// A change that has to be rolled back.
#[derive(Default)]
pub struct Failure {
    /// The compose services that failed by themselves, with their problems.
    pub culprits: BTreeMap<ServiceKey, Problem>,
    /// The compose services that go back with them.
    pub companions: BTreeSet<ServiceKey>,
    /// The culprits and companions whose data is restored from a snapshot too.
    pub back_with_data: Keys,
    /// The snapshot that was taken before their change.
    pub data_rollback: DataRollback,
}

/// The consequences of the verdicts of a run.
#[derive(Default)]
pub struct Consequences {
    /// The change to roll back.
    pub failure: Option<Failure>,
    /// The changes that stay in place although they are not good.
    pub skipped_rollbacks: SkippedRollbacks,
    /// The compose services whose change the next run judges.
    pub open: BTreeSet<ServiceKey>,
    /// The reason why the data of a failed change stays.
    pub data_stays: Option<Stays>,
}

/// Finds the changes of this run that have to be rolled back. Healing is never rolled back.
pub fn find(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    applied: &Applied,
) -> Result<Consequences, Problem> {
    let mut failed = against_change(plan, record, applied);
    let undecided = undecided(scope, plan, record, applied);
    // Nothing to decide. A failure during a rollback starts no further rollback.
    if undecided.is_empty() && (failed.is_empty() || scope.is_rollback()) {
        return Ok(Consequences::default());
    }
    let mut facts = Verdicts { undecided, ..verdicts(scope, plan, record, applied, &failed) };
    let (changed, faulty): (Keys, Keys) =
        (facts.changed.all.clone(), facts.faults.keys().cloned().collect());
    // Find out whether data can go back too, from a snapshot: that of the failed changes and of the
    // compose services tied to them.
    let mut blamed = &faulty & &changed;
    blamed.retain(|key| !scope.service.for_compose_service(&key.service).is_exempt_from_snapshots);
    let change = Change { changed: &changed, failed: &faulty };
    let data =
        data_rollback::find(scope, plan, record, &change, &tied_to(&blamed, &facts.changed))?;
    let data = data.unwrap_or_default();
    // If nothing speaks against the restore, the users of that data can go back with it.
    if data.why_data_stays.is_none() {
        facts.restorable.clone_from(&data.users);
    }
    // `decide::failure` applies the rules.
    let Ruling { culprits, companions, with_data, skipped_rollbacks, open } = failure::find(&facts);
    failed.retain(|key, _| culprits.contains(key));
    let data_stays = data.why_data_stays.clone();
    let failure = (!failed.is_empty()).then_some(Failure {
        culprits: failed,
        companions,
        back_with_data: with_data,
        data_rollback: data,
    });
    Ok(Consequences { failure, skipped_rollbacks, open, data_stays })
}

/// Returns the compose services whose verdict is undecided, each with the reason. That includes a
/// change whose containers somebody else has replaced, as compose by hand may: the next run judges
/// the new containers.
fn undecided(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    applied: &Applied,
) -> SkippedRollbacks {
    let mut all: SkippedRollbacks =
        applied.undecided().map(|(key, why)| (key.clone(), why.clone())).into_map();
    for (key, problem) in applied.failed().into_iter().filter(|_| !scope.is_rollback()) {
        if problem.cause.blame() == Blame::Disturbed
            && Comparison::new(plan, record).changed(applied).contains_key(&key)
        {
            all.insert(key, "the next run judges what runs now".to_owned());
        }
    }
    all
}

/// Collects the facts for `decide::failure` about a run in which some compose services have
/// `failed`. The caller adds the facts about snapshots.
fn verdicts(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    applied: &Applied,
    failed: &BTreeMap<ServiceKey, Problem>,
) -> Verdicts {
    let Plan { target, observation, .. } = plan;
    // The changed compose services. The value is true for those that have got new containers.
    let mut created = Comparison::new(plan, record).changed(applied);
    let predecessors = succession::predecessors(scope, record);
    // A new stack that replaces one which has left git goes back as a whole, and its predecessor
    // runs again.
    let replaces_stack = !predecessors.is_empty();
    if replaces_stack {
        let made = applied
            .tried
            .iter()
            .filter(|it| it.makes())
            .map(Action::key)
            .chain(observation.unverified.clone());
        created.extend(made.filter(|key| record.service(key).is_none()).map(|key| (key, true)));
    }
    // A finished one-shot may have migrated data, which speaks against a rollback. That is no
    // concern in the first deployment of a replacing stack that takes over no data.
    let may_migrate =
        !replaces_stack || record.is_release() || predecessors.iter().any(|(_, it)| it.takes_data);
    // Finds the reason why a compose service may not go back. For the first deployment of a
    // replacing stack only `on_failure: "keep"` counts, since it has a predecessor to go back to.
    let hindrance = |key: &ServiceKey| {
        let is_kept =
            scope.service.for_compose_service(&key.service).on_failure == Some(OnFailure::Keep);
        hindrance(scope, record, key, None)
            .filter(|_| !replaces_stack || is_kept || record.is_release())
    };
    let all: Keys = created.keys().chain(failed.keys()).cloned().collect();
    let select = |is_it: &dyn Fn(&ServiceKey) -> bool| {
        all.iter().filter(|key| is_it(key)).cloned().collect()
    };
    let is_one_shot =
        |key: &ServiceKey| target.desired.service(key).is_some_and(|it| it.lifetime.may_end());
    Verdicts {
        changed: describe(
            scope,
            plan,
            record,
            applied,
            created.keys(),
            &failed.keys().cloned().collect(),
        ),
        faults: faults(scope, plan, record, &created, failed),
        verified: applied.verified.clone(),
        acted_on: applied.tried.iter().map(Action::key).collect(),
        // Those with new containers that no run has accepted yet.
        unverified: observation.unverified.clone(),
        completed: select(&|key| may_migrate && observation.is_completed(key)),
        migrations: select(&|key| {
            may_migrate
                && created.get(key) == Some(&true)
                && is_one_shot(key)
                && observation.is_completed(key)
        }),
        hindered: all.iter().filter_map(|key| Some((key.clone(), hindrance(key)?))).into_map(),
        insistent: select(&|key| {
            ties::demands_rollback(scope, key) || own::key().as_ref() == Some(key)
        }),
        // Those whose old container still runs beside the new one, as under `start_first`.
        still_served: select(&|key| observation.is_still_served(key)),
        // Those of a project that takes the place of another, and so goes back as a whole.
        as_a_whole: select(&|key| {
            replaces_stack && !record.is_release()
                || target.stacks.renamed.iter().any(|it| key.project == it.to)
        }),
        in_rename: select(&|key| target.stacks.had_another_name(&key.project)),
        ..Verdicts::default()
    }
}

/// Describes the `failed` compose services that have changed, or belong to a first deployment.
fn faults(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    created: &BTreeMap<ServiceKey, bool>,
    failed: &BTreeMap<ServiceKey, Problem>,
) -> BTreeMap<ServiceKey, Fault> {
    let Plan { target, handovers, .. } = plan;
    let mut faults = BTreeMap::new();
    for (key, problem) in failed.iter().filter(|_| !scope.is_rollback()) {
        if created.contains_key(key) || !record.is_release() && record.service(key).is_none() {
            let fault = Fault {
                // True if a container ran and went bad, false if it could not even be started.
                has_run: problem.cause.blame() == Blame::Change,
                needs: target.dependencies_of(key),
                // Its dependents, and those that exchange a port, a name or data with it (`turns`).
                bound: bound_to(&[key.clone()].into(), &target.stacks.depends_on(), handovers),
            };
            faults.insert(key.clone(), fault);
        }
    }
    faults
}

/// Returns the failures that speak against the new version, or leave a compose service down. An
/// action that has only deployed the current release again does not count.
fn against_change(
    plan: &Plan,
    record: &Record,
    applied: &Applied,
) -> BTreeMap<ServiceKey, Problem> {
    let comparison = Comparison::new(plan, record);
    let mut failed = applied.failed();
    failed.retain(|key, problem| {
        counts(key, problem, &plan.observation)
            && applied.action(key).and_then(|action| comparison.repeats_release(action))
                != Some(true)
    });
    failed
}

/// Describes the `changed` compose services, with their ties.
fn describe<'k>(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    applied: &Applied,
    changed: impl Iterator<Item = &'k ServiceKey>,
    failed: &BTreeSet<ServiceKey>,
) -> ChangedServices {
    let comparison = Comparison::new(plan, record);
    let mut versions = Vec::new();
    for key in changed {
        versions.push(Versions {
            key: key.clone(),
            old: record.service(key).cloned().unwrap_or_default(),
            new: comparison.goal(key, applied.action(key)).unwrap_or_default(),
            containers: plan.observation.containers.iter().filter(|c| c.belongs_to(key)).collect(),
            is_good: applied.verified.contains(key) && !failed.contains(key),
        });
    }
    ties::describe(scope, &versions, &applied.initial_state.dependencies, failed)
}

/// Finds the changes among `actions` that were cut off, as by a kill of renew, too often to be
/// tried again.
pub fn cut_off_too_often(
    scope: RunScope<'_>,
    record: &Record,
    actions: &[Action],
) -> Option<Failure> {
    if scope.is_rollback() || !record.is_release() {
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
    (!culprits.is_empty()).then(|| Failure { culprits, ..Failure::default() })
}

/// Returns the problem of a compose service that has failed after this run brought back its earlier
/// version or its earlier data.
pub fn of_old_version(plan: &Plan, record: &Record, applied: &Applied) -> Option<Problem> {
    let mut failed = applied.failed();
    failed.retain(|key, problem| {
        // This run or an interrupted one has created its containers.
        let was_made = applied.action(key).is_some_and(Action::makes)
            || plan.observation.unverified.contains(key);
        // A restore is under way (it has `removed` containers), and has taken this one down.
        let has_other_data = !record.data.removed.is_empty() && record.data.stopped.contains(key);
        (was_made && plan.target.restores(key) || has_other_data)
            && counts(key, problem, &plan.observation)
    });
    failed
        .iter()
        .find(|(key, _)| plan.target.failed_dependency(key, &failed).is_none())
        .map(|(_, it)| it.clone())
}

/// Returns true if a problem speaks against a version, or leaves its compose service down. It never
/// counts if somebody else has worked on the same containers meanwhile (`Disturbed`).
fn counts(key: &ServiceKey, problem: &Problem, observation: &Observation) -> bool {
    problem.cause.blame() != Blame::Disturbed
        && (problem.cause.speaks_against_target() || is_down(key, observation))
}

fn is_down(key: &ServiceKey, observation: &Observation) -> bool {
    !observation
        .containers_of(key)
        .any(|container| matches!(container.state, State::Running | State::Paused))
}
