//! Tells the planner about the databases that a run would delete with their containers. Changes nothing.
//!
//! Suppose that `web` mounts `/data` and writes SQLite to `/app/data/app.db`. Its next container would
//! begin without that file, so the planner refuses the change. A search may be costly, so this module
//! first plans without any find, and searches only what that plan deletes.
//!
//! - The container of a change that waits for another reason is searched once, so that a person hears
//!   of both reasons together, and again when the change is due.
//! - A search that has failed or is still under way refuses a change too, but no repair and no rollback.
//!   What an earlier search has found in that container stands.

mod findings;

use std::collections::{BTreeMap, BTreeSet};

use super::versions::Versions;
use crate::observe::Observation;
use crate::run::scope::RunScope;
use findings::{Findings, Need};
use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, ContainerId, State};
use renew_core::config::Mode;
use renew_core::decide::closure::closure;
use renew_core::decide::effective_version::{WaitList, Waiter, Why};
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{
    Action, Desired, Gist, Reason, ServiceKey, Shared, Step, UnmountedData, at_rest, is_change,
    ties, wanted,
};
use renew_stacks::stack::Stacks;

pub use findings::{has_database, losses_in};

/// The result of the searches for one observation.
#[derive(Default)]
pub struct Unmounted {
    pub(super) data: Vec<UnmountedData>,
    /// The containers whose searches are still under way.
    pub awaited: BTreeSet<ContainerId>,
}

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

/// A container that is deleted now or later.
struct Endangered<'a> {
    container: &'a Container,
    need: Need,
    pruned_networks: Vec<String>,
}

/// Enters the endangered databases into an `observation`, without those that may be lost for good. Returns
/// the containers whose searches are still under way.
pub(super) fn enter(
    scope: RunScope<'_>,
    outlook: &Outlook<'_>,
    observation: &mut Observation,
) -> Result<BTreeSet<ContainerId>, Problem> {
    let endangered = endangered(scope, outlook, observation)?;
    let needs = Vec::from_iter(endangered.iter().map(|it| (it.container, it.need)));
    let all_findings = findings::gather(scope, &observation.record, &needs)?;

    let Observation { containers, record, .. } = &*observation;
    // The finds in other containers stand, in case their next search fails.
    let mut layer_databases = record.layer_databases.clone();
    layer_databases
        .retain(|id, found| !found.is_empty() && containers.iter().any(|it| it.id.0 == *id));
    let (mut slow_searches, mut awaited, mut entries) = (BTreeMap::new(), BTreeSet::new(), vec![]);
    for (Endangered { container, need, pruned_networks }, findings) in
        endangered.into_iter().zip(all_findings)
    {
        let Findings { mut databases, mut unfinished, slow_search, is_under_way } = findings;
        let (key, id) = (container.key(), container.id.0.clone());
        // An empty entry would say that the container has no database.
        if unfinished.is_none() || !databases.is_empty() {
            layer_databases.insert(id.clone(), databases.clone());
        }
        slow_searches.extend(slow_search.map(|slow| (id.clone(), slow)));
        if is_under_way && need != Need::Repair {
            awaited.insert(container.id.clone());
        }
        // A change that waits anyway needs no refusal while its search may still succeed.
        if need == Need::Repair || need == Need::LaterChange && is_under_way {
            unfinished = None;
        }
        // The refusal of an accepted database remains, since its consent would end with it.
        databases.retain(|it| {
            !record.may_lose(&key, it) || record.accepted.contains(&it.fingerprint(&key))
        });
        if !databases.is_empty() || unfinished.is_some() {
            let container = container.name.clone();
            let data = UnmountedData { key, container, container_id: id, databases, unfinished };
            entries.push((data, pruned_networks));
        }
    }

    let Observation { observed, record, .. } = observation;
    (record.layer_databases, record.slow_searches) = (layer_databases, slow_searches);
    for (data, pruned_networks) in entries {
        if let Some(fact) = observed.containers.iter_mut().find(|it| it.id == data.container_id) {
            fact.lost_networks.extend(pruned_networks);
        }
        observed.unmounted.push(data);
    }
    Ok(awaited)
}

/// Lets the compose services wait that get the same new image as one whose container has to stay.
/// Otherwise two versions of one application would run side by side.
pub(super) fn review_shared_images(at: &Versions<'_>, waits: &mut WaitList) {
    // A search may have ended since the last observation, and lifted its refusal.
    waits.remove_everywhere(&Why::SharedImage(String::new()));
    let Observation { observed, record, .. } = at.observation;
    let refused = observed.unmounted.iter().filter(|data| data.is_refused(&record.accepted));
    let refused = Keys::from_iter(refused.map(|data| data.key.clone()));
    if refused.is_empty() {
        return;
    }
    let changes = at.changes(observed);
    let updated = changes.iter().filter(|action| at.has_new_image(action)).map(Action::key);
    // One that is refused itself gets no wait, which would hide its refusal.
    let (staying, others): (Keys, Keys) = updated.partition(|key| refused.contains(key));
    for key in others {
        let Some(partner) = staying.iter().find(|it| have_same_image(at, it, &key)) else {
            continue;
        };
        let has_moved_tag = (record.service(&key).zip(at.desired.service(&key))).is_some_and(
            |(recorded, declared)| recorded.image == declared.image && !declared.build,
        );
        // Behind a moved tag, its other changes go ahead on the image that it has.
        let waiter = if has_moved_tag { Waiter::ImageOf(key) } else { Waiter::ComposeService(key) };
        waits.add(waiter, Why::SharedImage(partner.service.clone()));
    }
}

/// Returns true if git gives two compose services one image, under whatever names.
fn have_same_image(at: &Versions<'_>, one: &ServiceKey, other: &ServiceKey) -> bool {
    let names_of = |key| {
        let Some((declared, image)) = at.image(key) else { return BTreeSet::new() };
        let content = match image.build_for(declared) {
            Some(build) => Some(build.key.clone()),
            None => image.announced_digest.clone().or(image.local_id.clone()),
        };
        BTreeSet::from_iter([declared.image.clone()].into_iter().chain(content))
    };
    !names_of(one).is_disjoint(&names_of(other))
}

/// The containers that are worth a search.
fn endangered<'a>(
    scope: RunScope<'_>,
    outlook: &Outlook<'_>,
    observation: &'a Observation,
) -> Result<Vec<Endangered<'a>>, Problem> {
    let (due, mut found) = (&outlook.due, Vec::new());
    if due.iter().all(Action::is_idle) {
        return Ok(found);
    }
    let waiting = waiting_changes(scope, outlook, observation);
    let healing = healing(outlook, observation);
    let rolled_back = rolled_back(scope, outlook);
    // A rollback deletes what the abandoned version has written, also in the guests of its namespaces.
    let exempt = with_followers(&rolled_back, outlook.effective, Shared::is_namespace);
    let following = with_followers(&rolled_back, outlook.effective, |_| true);
    for container in observation.containers.iter().filter(|it| !exempt.contains(&it.key())) {
        let (key, is_deleted) = (container.key(), deletes(due, container));
        // A start without its network fails, and ends in a new container.
        let pruned_networks = match starts(due, container) || is_deleted {
            true => pruned_networks(scope.cx.clients, container)?,
            false => Vec::new(),
        };
        let is_cut_off = !pruned_networks.is_empty();
        let follows_rollback = following.contains(&key)
            && due.iter().any(|it| it.belongs_to(&key) && it.reason == Reason::Dependent);
        let is_repaired = is_deleted && (deletes(&healing, container) || follows_rollback)
            || is_cut_off && (!is_deleted || starts(&healing, container));
        // A person who has stopped it in order to copy its database has yet to accept the change.
        let has_finds = (observation.record.layer_databases.get(&container.id.0))
            .is_some_and(|known| !known.is_empty());
        let awaits_start = |it: &Action| it.belongs_to(&key) && it.gist == Gist::AwaitsStart;
        let need = if is_repaired {
            Need::Repair
        } else if is_deleted {
            Need::Change
        } else if deletes(&waiting, container) || has_finds && waiting.iter().any(awaits_start) {
            Need::LaterChange
        } else {
            continue;
        };
        found.push(Endangered { container, need, pruned_networks });
    }
    Ok(found)
}

/// The actions that git asks for and that may become due, in place of those that are.
fn waiting_changes(
    scope: RunScope<'_>,
    Outlook { stacks, desired, exempt, .. }: &Outlook<'_>,
    Observation { record, observed, .. }: &Observation,
) -> Vec<Action> {
    let mut actions = wanted(desired, &stacks.memory(record), observed);
    actions.retain(|action| {
        !exempt.contains(&action.key())
            && !desired.own_projects.contains(&action.project)
            && scope.service.for_compose_service(&action.compose_service).mode == Mode::Apply
    });
    actions
}

/// The actions that a run would take even if git had no change.
fn healing(
    Outlook { stacks, effective, .. }: &Outlook<'_>,
    Observation { record, observed, .. }: &Observation,
) -> Vec<Action> {
    let (mut release, memory) = (at_rest(effective), stacks.memory(record));
    for stack in &mut release.stacks {
        let is_known = |name: &String| record.service(&ServiceKey::new(&stack.project, name));
        stack.services.retain(|name, _| is_known(name).is_some());
    }
    let mut actions = wanted(&release, &memory, observed);
    actions.retain(|action| !is_change(action, &release, &memory));
    actions
}

/// The compose services that a rollback replaces now. One that merely stays on its release is guarded
/// like any other.
fn rolled_back(scope: RunScope<'_>, Outlook { due, exempt, .. }: &Outlook<'_>) -> Keys {
    let goes_back = |action: &&Action| match scope.is_rollback() {
        true => action.step != Step::Nothing,
        false => action.deletes() && !action.reason.is_repair(),
    };
    &Keys::from_iter(due.iter().filter(goes_back).map(Action::key)) & exempt
}

/// The `roots` with all compose services that are tied to them in a way that `counts`.
fn with_followers(roots: &Keys, desired: &Desired, counts: impl Fn(Shared) -> bool) -> Keys {
    if roots.is_empty() {
        return Keys::new();
    }
    let ties = ties(desired);
    closure(roots.clone(), |parent: &ServiceKey| {
        let followers = ties.iter().filter(|(_, parents)| {
            parents.iter().any(|(shared, key)| counts(*shared) && key == parent)
        });
        Vec::from_iter(followers.map(|(key, _)| key.clone()))
    })
}

/// Returns true if one of the `actions` deletes a container.
pub fn deletes(actions: &[Action], container: &Container) -> bool {
    actions.iter().any(|action| {
        action.deletes()
            && action.belongs_to(&container.key())
            && (action.makes() || action.containers.contains(&container.id.0))
    })
}

/// Returns true if one of the `actions` starts a container as it is.
fn starts(actions: &[Action], container: &Container) -> bool {
    actions.iter().any(|it| it.starts_again() && it.containers.contains(&container.id.0))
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
