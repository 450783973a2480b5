//! Asks the engine and the registries about containers and images. Changes and decides nothing.

pub mod builds;
pub mod condition;
pub mod crash_loop;
pub mod definition;
mod down;
pub mod elsewhere;
pub mod engine_outage;
pub mod incidents;
pub mod interrupted;
pub mod mounts;
pub mod networks;
pub mod sharing;
pub mod topology;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::config::{ImageCheck, Service};
use crate::decide::plan::{
    ContainerFact, ContainerState, Definition, Desired, Fetch, ImageFact, Join, Mount, Observed,
    Registry, ServiceKey,
};
use crate::docker::digest::Digest;
use crate::docker::engine::{Container, Image, State};
use crate::docker::reference::Reference;
use crate::docker::temporary_name::is_temporary;
use crate::problem::Problem;
use crate::problem::foreign::engine::StatusText;
use crate::reconcile::clients::Clients;
use crate::reconcile::context::Context;
use crate::reconcile::stack::Stacks;
use crate::reconcile::stack::builds::Sources;
use crate::state::{Record, ServiceRecord};
use builds::HeldImages;
use definition::made_from;
use sharing::Joins;

/// The state of a service's containers and images at one moment.
pub struct Observation {
    /// The planner's input.
    pub observed: Observed,
    /// The containers as the engine lists them.
    pub containers: Vec<Container>,
    /// The record, plus the attempts whose containers exist.
    pub record: Record,
    /// The compose services of those attempts. They are not verified yet.
    pub unproven: BTreeSet<ServiceKey>,
}

impl Observation {
    /// Returns true if a container of the compose service has lost one of its networks.
    pub fn has_lost_a_network(&self, key: &ServiceKey) -> bool {
        self.facts_of(key).any(|fact| !fact.lost_networks.is_empty())
    }

    /// The containers of a compose service, without half-made replacements.
    pub fn containers_of<'s>(&'s self, key: &'s ServiceKey) -> impl Iterator<Item = &'s Container> {
        self.containers.iter().filter(|c| c.belongs_to(key) && !is_temporary(&c.name))
    }

    /// The planner's facts about all containers of a compose service.
    pub fn facts_of<'s>(&'s self, key: &'s ServiceKey) -> impl Iterator<Item = &'s ContainerFact> {
        self.observed.containers.iter().filter(|fact| fact.belongs_to(key))
    }

    /// Returns true if the compose service has containers and all of them exited with code 0.
    pub fn is_completed(&self, key: &ServiceKey) -> bool {
        let mut facts = self.facts_of(key).peekable();
        facts.peek().is_some() && facts.all(|fact| fact.state == ContainerState::Exited(0))
    }

    /// Returns true if a container of the compose service has yet to pass its first health check.
    pub fn is_starting(&self, key: &ServiceKey) -> bool {
        self.containers_of(key)
            .any(|c| c.state == State::Running && StatusText::HealthStarting.is_in(&c.status))
    }

    /// Returns true if a container of the compose service is starting or unhealthy.
    pub fn lacks_health(&self, key: &ServiceKey) -> bool {
        self.is_starting(key)
            || self.containers_of(key).any(|c| StatusText::Unhealthy.is_in(&c.status))
    }

    /// The container ids of a compose service.
    pub fn ids_of(&self, key: &ServiceKey) -> BTreeSet<String> {
        self.containers_of(key).map(|container| container.id.0.clone()).collect()
    }
}

/// Collects the planner's input for `desired` and, if changes are deferred, for the `fallback`.
///
/// # Errors
/// Fails if the engine does not answer. A registry that does not answer counts as unknown.
pub fn observe(
    cx: &Context<'_>,
    service: &Service,
    stacks: &Stacks,
    desired: &Desired,
    fallback: Option<(&Desired, &HeldImages)>,
    record: &Record,
) -> Result<Observation, Problem> {
    let clients = cx.clients;
    let mut containers = Vec::new();
    for project in stacks.projects() {
        containers.extend(clients.observed_containers(&project)?);
    }
    // Compose removes the highest numbers first, and so does renew.
    containers.sort_by_key(|c| (c.compose_service.clone(), c.number));
    let top = cx.git.top();
    let files = stacks.list.iter().map(|stack| stack.files_label(top)).collect();
    let models = cx.state.models();
    let mut joins = Joins::new(clients, desired, cx.replaced());
    // An attempt whose goal git no longer declares needs no check: it is replaced anyway.
    let is_foreign = |container: &Container, goal: &ServiceRecord| {
        let declared = desired.service(&container.key());
        declared.is_some_and(|declared| declared.definition == goal.definition_sha256)
            && joins
                .for_container(container)
                .is_ok_and(|joins| made_from(cx, stacks, container, &joins) == Definition::Foreign)
    };
    let (mut record, unproven) =
        interrupted::apply_attempts(record, &containers, &models, &files, is_foreign);
    topology::forget(clients, desired, &containers, &mut record)?;
    elsewhere::forget_vanished(&mut record);
    let mut notes = condition::Notes::default();
    let mut facts = Vec::with_capacity(containers.len());
    for container in &containers {
        let state = condition::state_of(clients, desired, container, &record, &mut notes)?;
        let joins = match state {
            ContainerState::Absent => Vec::new(),
            _ => joins.for_container(container)?,
        };
        let definition = definition_of(cx, stacks, &record, container, &joins);
        let lost_networks = match state {
            ContainerState::Absent => Vec::new(),
            _ => networks::lost_by(cx, stacks, &record, container, definition, &joins)?,
        };
        facts.push(ContainerFact {
            id: container.id.0.clone(),
            project: container.project.clone(),
            compose_service: container.compose_service.clone(),
            state,
            image_id: container.image_id.0.clone(),
            definition,
            mounts: mounts_of(cx, &record, container),
            working_dir: elsewhere::directory_of(container, &record),
            joins,
            lost_networks,
        });
    }
    let running = fallback.map_or(desired, |(fallback, _)| fallback);
    clients.fallback.patience.set(down::patience(running, &facts, &record, clients.clock.now()));
    let sources = Sources::of(stacks, service);
    let (mut images, bases) = (BTreeMap::new(), builds::bases(service, &sources));
    if let Some((fallback, _)) = fallback {
        let none = BTreeMap::new();
        images = image_facts(clients, service, (fallback, &none), &containers, &record)?;
        mounts::add_image_volumes(clients, fallback, &facts, &record, &mut images)?;
    }
    images.extend(image_facts(clients, service, (desired, &bases), &containers, &record)?);
    builds::compare(clients, &sources, &record, &mut images)?;
    builds::stage(&sources, desired, fallback.map(|(_, held)| held), &mut images);
    mounts::add_image_volumes(clients, desired, &facts, &record, &mut images)?;
    (record.stopped, record.left_down) = (notes.stopped, notes.left_down);
    let unhealthy = condition::unhealthy(clients, desired, &containers, &unproven)?;
    let begun = begun_changes(&record, &facts, &unproven);
    let observed = Observed { containers: facts, images, unhealthy, begun };
    Ok(Observation { observed, containers, record, unproven })
}

/// The compose services with a change that renew began and has not verified.
fn begun_changes(
    record: &Record,
    facts: &[ContainerFact],
    unproven: &BTreeSet<ServiceKey>,
) -> BTreeSet<ServiceKey> {
    let begun = record.attempts.iter();
    let begun = begun
        .flat_map(|(project, services)| services.keys().map(|name| ServiceKey::new(project, name)));
    let mut begun: BTreeSet<ServiceKey> = begun.collect();
    // Starting a new container that somebody has stopped since is no part of the change.
    for fact in facts.iter().filter(|fact| matches!(fact.state, ContainerState::Stopped(_))) {
        if unproven.contains(&fact.key()) {
            begun.remove(&fact.key());
        }
    }
    begun
}

/// The mounts of a container that the data guard checks.
fn mounts_of(cx: &Context<'_>, record: &Record, container: &Container) -> Vec<Mount> {
    let known = record.service(&container.key());
    let none = BTreeMap::new();
    mounts::observed(&container.mounts, cx.git.top(), known.map_or(&none, |known| &known.files))
}

/// The origin of a container's definition. Compose is asked for the expected hash only if the
/// record has neither the container's id nor its hash label.
fn definition_of(
    cx: &Context<'_>,
    stacks: &Stacks,
    record: &Record,
    container: &Container,
    joins: &[Join],
) -> Definition {
    let Some(known) = record.service(&container.key()) else {
        return Definition::Known;
    };
    let label = container.config_hash.as_deref().unwrap_or_default();
    if known.containers.contains(&container.id.0) || known.labels.contains(label) {
        return Definition::Known;
    }
    made_from(cx, stacks, container, joins)
}

/// The local and the registry state of every image that `desired` declares, and of the `bases`.
fn image_facts(
    clients: &Clients<'_>,
    service: &Service,
    (desired, bases): (&Desired, &BTreeMap<&str, ImageCheck>),
    containers: &[Container],
    record: &Record,
) -> Result<BTreeMap<String, ImageFact>, Problem> {
    let mut wanted: BTreeMap<&str, bool> = BTreeMap::new();
    let now = clients.clock.now();
    for declared in desired.stacks.iter().flat_map(|stack| stack.services.values()) {
        let due = match declared.policy.fetch {
            Fetch::Follow => true,
            Fetch::Every(period) => record.images.is_due(&declared.image, period, now),
            Fetch::Missing | Fetch::Never => false,
        };
        *wanted.entry(&declared.image).or_default() |= due && !declared.build;
    }
    // A compose service that runs a base image decides if its tag may move.
    for (name, check) in bases {
        wanted.entry(name).or_insert(*check == ImageCheck::Registry);
    }
    let mut parsed: BTreeMap<&str, Reference> = BTreeMap::new();
    for name in wanted.keys() {
        // An invalid reference counts as a missing image. The action that needs it reports it.
        if let Ok(reference) = Reference::parse(name) {
            parsed.insert(name, reference);
        }
    }
    let references: Vec<Reference> = parsed.values().cloned().collect();
    let mut local = BTreeMap::new();
    // A listing makes the engine go through all its images, which pays only for several at once.
    if references.len() > 1 && clients.round.engine_look().is_none() {
        local = clients.engine()?.images(&references)?;
    } else {
        for reference in references {
            let image = clients.observed_image(&reference)?;
            local.insert(reference, image);
        }
    }
    let mut facts = BTreeMap::new();
    for (name, is_due) in wanted {
        let reference = parsed.get(name);
        let image = reference.and_then(|r| local.get(r)).and_then(Option::as_ref);
        // The digest of a missing image matters only if it could be a quarantined one, or a base.
        let ask = is_due
            && (image.is_some() || !record.quarantine.is_empty() || bases.contains_key(name));
        // An image that waits for a lease slot may have failed elsewhere and been replaced since.
        let is_waiting = service.lease.is_some()
            && containers_declaring(name, desired, containers)
                .any(|container| image.is_some_and(|image| image.id != container.image_id));
        let age_max = if is_waiting { Duration::ZERO } else { service.image_check_every };
        let (registry, meant) = match reference.filter(|_| ask) {
            Some(reference) => compare_with_registry(clients, age_max, reference, image),
            None => (Registry::NotAsked, None),
        };
        let local_id = image.map(|image| image.id.0.clone());
        // A digest that an earlier pull did not deliver is not available to this engine.
        let withheld = local_id.as_ref().zip(meant.as_ref()).is_some_and(|(here, meant)| {
            registry == Registry::Newer && record.images.is_withheld(name, meant, here, now)
        });
        let registry = if withheld { Registry::Same } else { registry };
        let aliases = match image {
            Some(image) => {
                aliases(clients, image, containers_declaring(name, desired, containers))?
            }
            None => BTreeSet::new(),
        };
        let digests = image.map(|image| image.repo_digests.iter().cloned().collect());
        let digests = digests.unwrap_or_default();
        let fact =
            ImageFact { local_id, aliases, digests, registry, meant, ..ImageFact::default() };
        facts.insert(name.to_owned(), fact);
    }
    Ok(facts)
}

/// The containers of the compose services that declare an image.
fn containers_declaring<'c>(
    image: &'c str,
    desired: &'c Desired,
    containers: &'c [Container],
) -> impl Iterator<Item = &'c Container> {
    containers.iter().filter(move |container| {
        let stacks = desired.stacks.iter().filter(|stack| stack.project == container.project);
        let mut services =
            stacks.filter_map(|stack| stack.services.get(&container.compose_service));
        services.any(|service| service.image == image)
    })
}

/// Other image ids of containers that were created from one of the manifests of `image`.
/// Makes no request if all ids equal that of `image`.
fn aliases<'c>(
    clients: &Clients<'_>,
    image: &Image,
    containers: impl Iterator<Item = &'c Container>,
) -> Result<BTreeSet<String>, Problem> {
    let others: Vec<(&Container, &Digest)> = containers
        .filter(|container| container.image_id != image.id)
        .filter_map(|container| Some((container, container.image_manifest_digest.as_ref()?)))
        .collect();
    if others.is_empty() {
        return Ok(BTreeSet::new());
    }
    let manifests = clients.engine()?.manifests(&image.id)?;
    let same = others.into_iter().filter(|(_, digest)| manifests.contains(digest));
    Ok(same.map(|(container, _)| container.image_id.0.clone()).collect())
}

/// Compares a moving tag with its registry, and returns the digest that it has there. An image
/// without a registry digest was built or loaded locally and does not follow a registry.
fn compare_with_registry(
    clients: &Clients<'_>,
    age_max: Duration,
    reference: &Reference,
    image: Option<&Image>,
) -> (Registry, Option<String>) {
    let Some(named) = reference.named().filter(|_| reference.is_moving()) else {
        return (Registry::NotAsked, None);
    };
    if image.is_some_and(|image| image.repo_digests.is_empty()) || clients.take_just_pulled(named) {
        return (Registry::NotAsked, None);
    }
    let name = named.familiar_name();
    let local_id = image.map(|image| image.id.0.as_str());
    match clients.registry_digest(named, local_id, age_max) {
        Ok(digest) => {
            let is_local = image.is_some_and(|image| image.has_digest(&name, &digest));
            let registry = if is_local { Registry::Same } else { Registry::Newer };
            (registry, Some(format!("{name}@{digest}")))
        }
        Err(unknown) => (Registry::Unknown(unknown.why), None),
    }
}
