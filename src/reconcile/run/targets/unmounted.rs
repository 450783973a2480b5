//! Tells the planner about the databases that a run would delete with their containers. Changes nothing.
//!
//! Suppose that `web` mounts `/data` and writes SQLite to `/app/data/app.db`. Its next container would
//! begin without that file, so the planner refuses the change. A search makes the engine walk all files
//! of a container, so this module first plans without any find, and searches only what that plan deletes.
//!
//! - The container of a change that waits for another reason is searched once, so that a person hears
//!   of both reasons together, and again when the change is due.
//! - A search that fails finds nothing. But what an earlier one has found in that container stands, or
//!   a refusal would last only until the host is busy.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::observe::Observation;
use crate::run::scope::RunScope;
use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, State};
use renew_clients::docker::unmounted::{SEARCH_LIMIT, Search, search};
use renew_core::config::Mode;
use renew_core::decide::closure::closure;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{
    Action, Database, Desired, Gist, ServiceKey, Step, UnmountedData, ties, wanted,
};
use renew_core::state::Record;
use renew_stacks::stack::Stacks;

/// The age up to which a search counts for its pass, which observes many times. A pull may take longer.
const SEARCH_AGE_MAX: Duration = Duration::from_secs(60);
/// The time that failed searches may cost a pass. It begins no further one after that.
const WASTED_MAX: Duration = Duration::from_secs(20);

/// What a run would do if no container had a database.
pub(super) struct Outlook<'a> {
    /// The stacks as git declares them.
    pub stacks: &'a Stacks,
    pub desired: &'a Desired,
    /// The same with the release in place of each compose service that waits.
    pub effective: &'a Desired,
    pub due: Vec<Action>,
    /// The compose services of a rollback, whether it is under way or over.
    pub exempt: Keys,
}

/// Enters the endangered databases into an `observation`, without those that may be lost for good.
pub(super) fn enter(
    scope: RunScope<'_>,
    outlook: &Outlook<'_>,
    observation: &mut Observation,
) -> Result<(), Problem> {
    let clients = scope.cx.clients;
    let due = &outlook.due;
    let waiting = waiting_changes(scope, outlook, observation);
    let going_back = going_back(scope, outlook);
    let is_asked_for = scope.is_preview() || clients.urgency.asked_at.is_some();
    let Observation { containers, observed, record, .. } = observation;
    let mut earlier = std::mem::take(&mut record.layer_databases);
    for container in containers.iter() {
        let (key, id) = (container.key(), &container.id.0);
        let known = earlier.remove(id);
        let is_started = due.iter().any(|it| it.starts_again() && it.containers.contains(id));
        let is_deleted = deletes(due, container);
        // A start without its network fails, and ends in a new container.
        let pruned = match is_started || is_deleted {
            true => pruned_networks(clients, container)?,
            false => Vec::new(),
        };
        let is_due = is_deleted || !pruned.is_empty();
        let finds = known.clone().filter(|it| !it.is_empty());
        // A person who has stopped it in order to copy its database has yet to accept the change.
        let awaits_start = |it: &Action| it.belongs_to(&key) && it.gist == Gist::AwaitsStart;
        let is_waiting =
            deletes(&waiting, container) || finds.is_some() && waiting.iter().any(awaits_start);
        if going_back.contains(&key) || !is_due && !is_waiting {
            record.layer_databases.extend(finds.map(|it| (id.clone(), it)));
            continue;
        }
        let mut databases = match known {
            Some(known) if !is_due && !is_asked_for => known,
            known => databases_in(scope, container, known.unwrap_or_default())?,
        };
        record.layer_databases.insert(id.clone(), databases.clone());
        databases.retain(|it| !record.disposable_databases.contains(&it.fingerprint(&key)));
        if databases.is_empty() {
            continue;
        }
        let container = container.name.clone();
        observed.unmounted.push(UnmountedData { key, container, databases });
        if let Some(fact) = observed.containers.iter_mut().find(|it| it.id == *id) {
            fact.lost_networks.extend(pruned);
        }
    }
    Ok(())
}

/// Returns true if a container has a database that may not be lost.
///
/// # Errors
/// Fails if there is no engine.
pub fn has_database(
    scope: RunScope<'_>,
    record: &Record,
    container: &Container,
) -> Result<bool, Problem> {
    let known = record.layer_databases.get(&container.id.0).cloned().unwrap_or_default();
    let found = databases_in(scope, container, known)?;
    Ok(found
        .iter()
        .any(|it| !record.disposable_databases.contains(&it.fingerprint(&container.key()))))
}

/// The actions that git asks for and that may become due, in place of those that are.
fn waiting_changes(
    scope: RunScope<'_>,
    Outlook { stacks, desired, due, exempt, .. }: &Outlook<'_>,
    Observation { record, observed, .. }: &Observation,
) -> Vec<Action> {
    if due.iter().all(Action::is_idle) {
        return Vec::new();
    }
    let mut actions = wanted(desired, &stacks.memory(record), observed);
    actions.retain(|action| {
        !exempt.contains(&action.key())
            && !desired.own_projects.contains(&action.project)
            && scope.service.for_compose_service(&action.compose_service).mode == Mode::Apply
    });
    actions
}

/// The compose services that a rollback replaces now, with those that live in their namespaces. One
/// that merely stays on its release is guarded like any other.
fn going_back(scope: RunScope<'_>, Outlook { effective, due, exempt, .. }: &Outlook<'_>) -> Keys {
    let goes_back = |action: &&Action| match scope.is_rollback() {
        true => action.step != Step::Nothing,
        false => action.deletes() && !action.reason.is_repair(),
    };
    let roots = &Keys::from_iter(due.iter().filter(goes_back).map(Action::key)) & exempt;
    if roots.is_empty() {
        return roots;
    }
    let ties = ties(effective);
    closure(roots, |parent: &ServiceKey| {
        let guests = ties.iter().filter(|(_, parents)| {
            parents.iter().any(|(shared, key)| shared.is_namespace() && key == parent)
        });
        Vec::from_iter(guests.map(|(key, _)| key.clone()))
    })
}

/// Returns true if one of the `actions` deletes a container.
fn deletes(actions: &[Action], container: &Container) -> bool {
    actions.iter().any(|action| {
        action.deletes()
            && action.belongs_to(&container.key())
            && (action.makes() || action.containers.contains(&container.id.0))
    })
}

/// The networks of a stopped container that no longer exist, as after `docker network prune`.
fn pruned_networks(clients: &Clients<'_>, container: &Container) -> Result<Vec<String>, Problem> {
    let mut names = Vec::new();
    for joined in container.networks.iter().filter(|it| !it.id.is_empty()) {
        if container.state != State::Running
            && clients.engine()?.network(&joined.name)?.is_none_or(|it| it.id != joined.id)
        {
            names.push(joined.name.clone());
        }
    }
    Ok(names)
}

/// Searches a container, unless this pass has just done so. The `known` databases stand if that fails.
fn databases_in(
    scope: RunScope<'_>,
    container: &Container,
    known: BTreeSet<Database>,
) -> Result<BTreeSet<Database>, Problem> {
    let clients = scope.cx.clients;
    let (mut searches, now) = (scope.cx.facts.searches(), clients.clock.monotonic());
    let is_outdated =
        |it: &Search| it.failure.is_none() && now.saturating_sub(it.began) > SEARCH_AGE_MAX;
    if searches.get(&container.id).is_none_or(is_outdated) {
        let failed = searches.values().filter(|it| it.failure.is_some());
        let mut search = match failed.map(|it| it.took).sum::<Duration>() < WASTED_MAX {
            true => search(clients.engine()?, clients.clock, container, SEARCH_LIMIT),
            false => Search { failure: Some("the engine is slow".to_owned()), ..Search::default() },
        };
        if let Some(why) = &search.failure {
            log::warn!("{}: cannot search {} for databases: {why}", scope.name(), container.name);
            search.found.extend(known);
            search.found.extend(searches.remove(&container.id).into_iter().flat_map(|it| it.found));
        }
        searches.insert(container.id.clone(), search);
    }
    Ok(searches[&container.id].found.clone())
}
