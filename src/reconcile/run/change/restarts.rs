//! Gets the containers working again that were stopped for a snapshot or a restore of data, and
//! those that exited because of that stop.
//!
//! An owner mounts the data writable, like `db`, and a client uses an owner, like `web`. Both stop
//! while the data is copied. Whatever need not wait for the change starts again first, to keep the
//! outage short. A held client, such as a backup job that nothing needs, stays down until the
//! change is judged, because a restore would lose what it writes.

use std::collections::VecDeque;

use chrono::TimeDelta;

use super::todo::Todo;
use super::{Applying, Part};
use crate::apply::launch::Launcher;
use crate::apply::restart;
use crate::report::{STEP_LOG, ServiceReport};
use crate::run::applied::{Applied, DataStop};
use crate::run::plan::Plan;
use crate::run::scope::{LockedRecord, RunScope};
use crate::run::snapshots::snapshot_need;
use crate::snapshots::members::is_of_release;
use renew_base::problem::Problem;
use renew_clients::docker::compose::Launch;
use renew_clients::docker::engine::{Container, State};
use renew_clients::wait::Resumable;
use renew_core::config::Mode;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{Action, ContainerState, Gist, ServiceKey, Step};
use renew_core::decide::proxy_programs::{self, Lookup};
use renew_core::decide::snapshots::Role;
use renew_core::state::{CopyStage, Record};
use renew_stacks::model::STOP_GRACE;

/// Splits `todo` into phases. First come the starts of containers that have stopped for the
/// snapshot and need nothing that changes, owners before clients. The change itself is the last
/// phase. The held clients are left out.
pub fn phases(mut todo: Todo, record: &Record, applied: &Applied) -> VecDeque<Applying> {
    todo.actions.retain(|action| !is_held(record, action));
    let mut phases = VecDeque::new();
    if let Some(DataStop { ties: data_ties, .. }) =
        applied.stopped_for_data.as_ref().filter(|_| !applied.stopped_early.is_empty())
    {
        let is_restart =
            |it: &&Action| it.starts_again() && record.data.stopped.contains(&it.key());
        let changing: Keys =
            todo.actions.iter().filter(|it| !is_restart(it)).map(Action::key).collect();
        let startable = todo
            .actions
            .iter()
            .map(Action::key)
            .filter(|key| data_ties.needs(key).is_disjoint(&changing));
        for group in data_ties.in_order(&startable.collect()) {
            let actions = todo.actions.extract_if(.., |it| group.contains(&it.key())).collect();
            phases.push_back(Applying::restart(actions));
        }
    }
    phases.push_back(Applying::new(Part::Change, todo));
    phases
}

/// Carries out one of the `phases` after the other.
pub fn apply(
    phases: &mut VecDeque<Applying>,
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &mut LockedRecord<'_>,
    applied: &mut Applied,
    report: &mut ServiceReport,
) -> Resumable<()> {
    while let Some(phase) = phases.front_mut() {
        phase.advance(scope, plan, record, applied, report)?;
        phases.pop_front();
        follow_addresses(scope, plan, applied);
    }
    Ok(())
}

/// Returns true for the start of a client that has to stay down while its data may go back. That is
/// so while there is a `Fresh` snapshot, which a failure of the present change would restore.
pub fn is_held(record: &Record, action: &Action) -> bool {
    action.starts_again()
        && record.data.held.contains(&action.key())
        && record.data.at(CopyStage::Fresh).next().is_some()
}

/// Plans the starts that remain once the change is judged: of the held clients, of containers that
/// did not come up at their first try, and of containers that exited when their database stopped.
pub fn owed(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &Record,
    applied: &mut Applied,
) -> Result<VecDeque<Applying>, Problem> {
    if applied.stopped_for_data.is_none() && record.data.held.is_empty() {
        return Ok(VecDeque::new());
    }
    plan.observe_again(scope, record)?;
    let observed = &mut plan.observation.observed;
    // The victims ran before this run and have exited by themselves, as when they lost their
    // database.
    let victims = observed.containers.iter().filter(|fact| {
        matches!(fact.state, ContainerState::Exited(_))
            && applied.ran_before.iter().any(|id| id.0 == fact.id)
    });
    let owed = &victims.map(|fact| fact.key()).collect::<Keys>() | &record.data.stopped;
    // renew has caused these stops, so the containers start whatever `heal` says. Listing them as
    // `begun` makes the planner treat them as renew's own unfinished work.
    observed.begun.extend(owed.clone());
    let mut actions = plan.target.actions(&plan.observation);
    // Keep the starts of those containers, and the restarts of containers that have to rejoin the
    // namespace of a parent. Leave out what has an unverified change, or is blocked by a check.
    actions.retain(|action| {
        let key = action.key();
        action.starts_again()
            && (owed.contains(&key) || action.restarts())
            && !plan.observation.unverified.contains(&key)
            && !applied.blocked.contains_key(&key)
    });
    // These starts are judged afresh, so the result of an earlier try in this run is forgotten.
    for action in &mut actions {
        action.explain(Gist::AfterSnapshot, snapshot_need::FOR_SNAPSHOT.to_owned());
        applied.verdicts.remove(&action.key());
        applied.tried.retain(|tried| tried.step != Step::Start || tried.key() != action.key());
    }
    Ok((!actions.is_empty()).then(|| Applying::restart(actions)).into_iter().collect())
}

/// Starts the containers of the release that a snapshot has stopped, in this run or in a killed
/// one, and that the change has not reached. Without the snapshot they would run.
pub fn start_unreached(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &Record,
    applied: &Applied,
) -> Result<(), Problem> {
    let mut keys = record.data.stopped.clone();
    keys.retain(|key| !applied.verdicts.contains_key(key));
    if start_exited(scope, plan, record, &keys) {
        plan.observe_again(scope, record)
    } else {
        Ok(())
    }
}

/// Starts the containers that a run has stopped, if that run ends early with an error. Does nothing
/// while a restore is due or under way. The old containers of a change that has begun stay down,
/// because the new version may have migrated their data.
pub fn after_error(scope: RunScope<'_>, plan: &Plan, record: &Record) {
    if record.data.due.is_empty() && record.data.removed.is_empty() {
        let mut keys = record.data.stopped.clone();
        keys.retain(|key| record.attempt(key).is_none());
        start_exited(scope, plan, record, &keys);
    }
}

/// Starts the exited containers of the release, dependencies first. Returns false if there are
/// none.
fn start_exited(scope: RunScope<'_>, plan: &Plan, record: &Record, keys: &Keys) -> bool {
    // A one-shot that has completed is not run again.
    let lasting =
        keys.iter().filter(|key| record.service(key).is_some_and(|recorded| !recorded.completed));
    let own = lasting.flat_map(|key| plan.observation.containers_of(key));
    let mut down: Vec<_> =
        own.filter(|it| it.state == State::Exited && is_of_release(record, it)).collect();
    // The dependencies are transitive, so a compose service has more of them than any that it
    // needs.
    down.sort_by_cached_key(|it| plan.target.dependencies_of(&it.key()).len());
    start(scope, plan, down.iter().copied());
    !down.is_empty()
}

/// Starts containers in their order. The next run heals any that stay down.
pub fn start<'c>(
    scope: RunScope<'_>,
    plan: &Plan,
    containers: impl Iterator<Item = &'c Container>,
) {
    for container in containers {
        if let Err(problem) = launcher(scope, plan).launch(container, Launch::Start) {
            log::warn!("{}: cannot start {} again: {problem}", scope.name(), container.name);
        }
    }
}

/// Restarts an nginx or HAProxy whose upstream has come back at another address. Containers that
/// are down together may trade addresses, and these proxies look a name up only once.
pub fn follow_addresses(scope: RunScope<'_>, plan: &Plan, applied: &mut Applied) {
    if let Err(problem) = try_follow_addresses(scope, plan, applied) {
        log::warn!("{}: a proxy may keep an old address: {problem}", scope.name());
    }
}

fn try_follow_addresses(
    scope: RunScope<'_>,
    plan: &Plan,
    applied: &mut Applied,
) -> Result<(), Problem> {
    // The stopped containers are noted with the addresses that the proxies know. It takes two of
    // them to trade addresses.
    let Some(DataStop { ties, containers: as_proxies_know }) =
        applied.stopped_for_data.as_mut().filter(|stop| stop.containers.len() > 1)
    else {
        return Ok(());
    };
    let engine = scope.cx.clients.engine()?;
    let mut running = engine.all_compose_containers()?;
    running.retain(|container| container.state == State::Running);
    let running_for = |old: &Container| {
        running.iter().find(|it| (it.key(), it.number) == (old.key(), old.number))
    };
    let keeps_addresses = |key: &ServiceKey| {
        let image = plan.target.desired.service(key).map_or("", |it| &it.image);
        ties.has_role(key, Role::Proxy)
            && proxy_programs::mentioned_in([image]).contains(&Lookup::AtStart)
            && scope.service.for_compose_service(&key.service).mode == Mode::Apply
    };
    let mut followed = Keys::new();
    for proxy in running.iter().filter(|it| keeps_addresses(&it.key())) {
        let upstreams = ties.calls(&proxy.key());
        let before = as_proxies_know.iter().filter(|old| upstreams.contains(&old.key()));
        // nginx does not start while one of its upstreams is down, so the restart waits for all.
        let Some(old_and_new) =
            before.map(|old| Some((old, running_for(old)?))).collect::<Option<Vec<_>>>()
        else {
            continue;
        };
        for (_, moved) in
            old_and_new.into_iter().filter(|(old, new)| !old.addresses().eq(new.addresses()))
        {
            let started = engine.inspect(&moved.id)?.and_then(|seen| seen.started_at);
            // `restart::dependent` adds a second because it expects a time in whole seconds. This
            // time is exact, so that second is taken off.
            let since = started.map(|at| at - TimeDelta::seconds(1));
            if restart::dependent(&launcher(scope, plan), proxy, since, STOP_GRACE)? {
                let (name, other) = (&proxy.compose_service, &moved.compose_service);
                log::info!(target: STEP_LOG, "{}: restart {name} ({other} has another address)", scope.name());
                applied.ran_before.remove(&proxy.id);
            }
        }
        followed.extend(upstreams);
    }
    // The proxies know the present addresses of these upstreams, so the next call compares with
    // those.
    for old in as_proxies_know.iter_mut().filter(|old| followed.contains(&old.key())) {
        *old = running_for(old).unwrap_or(old).clone();
    }
    Ok(())
}

fn launcher<'a>(scope: RunScope<'a>, plan: &'a Plan) -> Launcher<'a> {
    let (stacks, observation) = (&plan.target.stacks, &plan.observation);
    Launcher {
        clients: scope.cx.clients,
        service: scope.service,
        stacks,
        observation,
        state: &scope.cx.state,
    }
}
