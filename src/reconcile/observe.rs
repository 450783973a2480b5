//! Looking at the engine and the registries. Changes nothing, decides nothing.

pub mod condition;
pub mod definition;
pub mod engine_outage;
pub mod incidents;
pub mod interrupted;
pub mod mounts;
pub mod networks;
pub mod sharing;
pub mod topology;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::config::Service;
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
use crate::state::{Record, ServiceRecord};
use condition::Stopped;
use definition::made_from;
use sharing::Joins;

/// What was seen, and the containers behind it.
pub struct Observation {
    /// For the planner.
    pub observed: Observed,
    /// As the engine told.
    pub containers: Vec<Container>,
    /// The record, with the changes that the containers prove.
    pub record: Record,
    /// Those changes: nobody has seen yet whether they are good.
    pub unproven: BTreeSet<ServiceKey>,
}

impl Observation {
    /// Whether a container of a compose service lost a network of its own.
    #[must_use]
    pub fn has_lost_a_network(&self, key: &ServiceKey) -> bool {
        let mut all = self.observed.containers.iter();
        let mine = |c: &ContainerFact| c.belongs_to(key);
        all.any(|c| mine(c) && !c.lost_networks.is_empty())
    }

    /// The containers of one compose service.
    pub fn containers_of<'s>(&'s self, key: &'s ServiceKey) -> impl Iterator<Item = &'s Container> {
        let mine = |c: &&Container| c.belongs_to(key);
        self.containers.iter().filter(mine).filter(|c| !is_temporary(&c.name))
    }

    /// Whether it has containers, and all of them ended well.
    #[must_use]
    pub fn is_completed(&self, key: &ServiceKey) -> bool {
        let all = self.observed.containers.iter();
        let mut mine = all.filter(|c| c.belongs_to(key)).peekable();
        mine.peek().is_some() && mine.all(|c| c.state == ContainerState::Exited(0))
    }

    /// Whether one of them runs and has not passed its first health check yet.
    #[must_use]
    pub fn is_starting(&self, key: &ServiceKey) -> bool {
        self.containers_of(key)
            .any(|one| one.state == State::Running && StatusText::HealthStarting.is_in(&one.status))
    }

    /// Their ids.
    #[must_use]
    pub fn ids_of(&self, key: &ServiceKey) -> BTreeSet<String> {
        self.containers_of(key).map(|container| container.id.0.clone()).collect()
    }
}

/// Looks at everything the planner needs to know of a service, and of what is in force instead of
/// `desired` if changes wait.
///
/// # Errors
/// When the engine does not answer. A registry that does not is "unknown", never an error.
pub fn observe(
    cx: &Context<'_>,
    service: &Service,
    stacks: &Stacks,
    desired: &Desired,
    in_force: Option<&Desired>,
    record: &Record,
) -> Result<Observation, Problem> {
    let host = cx.clients;
    let mut containers = Vec::new();
    for project in stacks.projects() {
        containers.extend(host.engine()?.containers(&project)?);
    }
    // Compose takes the highest numbers away first; so do we.
    containers.sort_by_key(|c| (c.compose_service.clone(), c.number));
    let top = cx.git.top();
    let files = stacks.list.iter().map(|stack| stack.files_label(top)).collect();
    let models = cx.state.models();
    let mut joins = Joins::new(host, desired, cx.replaced());
    // What was to become something that git does not declare any more is replaced anyway.
    let is_else = |container: &Container, goal: &ServiceRecord| {
        let declared = desired.service(&container.key());
        declared.is_some_and(|one| one.definition == goal.definition_sha256)
            && joins
                .for_container(container)
                .is_ok_and(|joins| made_from(cx, stacks, container, &joins) == Definition::Foreign)
    };
    let (mut record, unproven) = interrupted::settle(record, &containers, &models, &files, is_else);
    topology::forget(host, desired, &containers, &mut record)?;
    let mut stopped = Stopped::new(host, desired, &record.stopped);
    let facts = containers
        .iter()
        .map(|container| {
            let state = state_of(host, container, &mut stopped)?;
            let joins = match state {
                ContainerState::Absent => Vec::new(),
                _ => joins.for_container(container)?,
            };
            let definition = definition_of(cx, stacks, &record, container, &joins);
            let lost_networks = match state {
                ContainerState::Absent => Vec::new(),
                _ => networks::of_container(cx, stacks, &record, container, (definition, &joins))?,
            };
            Ok(ContainerFact {
                id: container.id.0.clone(),
                project: container.project.clone(),
                compose_service: container.compose_service.clone(),
                state,
                image_id: container.image_id.0.clone(),
                definition,
                mounts: mounts_of(cx, &record, container),
                working_dir: container
                    .working_dir
                    .as_deref()
                    .map(|dir| crate::sys::fs::real(Path::new(dir)).to_string_lossy().into_owned()),
                joins,
                lost_networks,
            })
        })
        .collect::<Result<Vec<_>, Problem>>()?;
    let mut known = BTreeMap::new();
    for desired in in_force.into_iter().chain([desired]) {
        known.extend(images(host, service, desired, &containers, &record)?);
        mounts::ask_for_volumes(host, desired, &facts, &mut known)?;
    }
    record.stopped = stopped.found;
    let unhealthy = condition::failing(host, desired, &containers, &unproven)?;
    let begun = record.attempts.iter();
    let begun = begun
        .flat_map(|(project, services)| services.keys().map(|name| ServiceKey::new(project, name)));
    let observed = Observed { containers: facts, images: known, unhealthy, begun: begun.collect() };
    Ok(Observation { observed, containers, record, unproven })
}

/// The mounts of a container that the data guard looks at.
fn mounts_of(cx: &Context<'_>, record: &Record, container: &Container) -> Vec<Mount> {
    let known = record.service(&container.key());
    let none = BTreeMap::new();
    mounts::observed(&container.mounts, cx.git.top(), known.map_or(&none, |known| &known.files))
}

/// The state, with the exit code that only an inspection tells. A container with compose's
/// temporary name is a half-made replacement: it does not count as there.
fn state_of(
    host: &Clients<'_>,
    container: &Container,
    stopped: &mut Stopped<'_>,
) -> Result<ContainerState, Problem> {
    if is_temporary(&container.name) {
        return Ok(ContainerState::Absent);
    }
    Ok(match container.state {
        State::Running | State::Restarting => ContainerState::Running,
        State::Paused => ContainerState::Paused,
        State::Exited => match host.engine()?.inspect(&container.id)? {
            Some(inspected) => stopped.ended(container, &inspected)?,
            None => ContainerState::Absent,
        },
        _ => ContainerState::Absent,
    })
}

/// Whether a container is the one that renew recorded, or carries a label that says the same
/// definition. Only for a stranger is compose asked what the label should be.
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

fn images(
    host: &Clients<'_>,
    service: &Service,
    desired: &Desired,
    containers: &[Container],
    record: &Record,
) -> Result<BTreeMap<String, ImageFact>, Problem> {
    let mut wanted: BTreeMap<&str, bool> = BTreeMap::new();
    let now = host.clock.now();
    for declared in desired.stacks.iter().flat_map(|stack| stack.services.values()) {
        let due = match declared.policy.fetch {
            Fetch::Follow => true,
            Fetch::Every(period) => record.images.is_due(&declared.image, period, now),
            Fetch::Missing | Fetch::Never => false,
        };
        *wanted.entry(&declared.image).or_default() |= due && !declared.build;
    }
    let mut parsed: BTreeMap<&str, Reference> = BTreeMap::new();
    for name in wanted.keys() {
        // What is no reference is nowhere: whoever is to be made from it will hear of it.
        if let Ok(reference) = Reference::parse(name) {
            parsed.insert(name, reference);
        }
    }
    let references: Vec<Reference> = parsed.values().cloned().collect();
    let local = host.engine()?.images(&references)?;
    let fact = |(name, ask): (&str, bool)| -> Result<_, Problem> {
        let reference = parsed.get(name);
        let image = reference.and_then(|r| local.get(r)).and_then(Option::as_ref);
        // One that is not here is asked for only where it might be one that failed.
        let ask = ask && (image.is_some() || !record.quarantine.is_empty());
        let (registry, meant) = match reference.filter(|_| ask) {
            Some(reference) => compare(host, service, reference, image),
            None => (Registry::NotAsked, None),
        };
        let local_id = image.map(|image| image.id.0.clone());
        // What a pull did not bring is not what the engine can have.
        let withheld = local_id.as_ref().zip(meant.as_ref()).is_some_and(|(here, meant)| {
            registry == Registry::Newer && record.images.is_withheld(name, meant, here, now)
        });
        let registry = if withheld { Registry::Same } else { registry };
        let aliases = match image {
            Some(image) => aliases(host, image, made_for(name, desired, containers))?,
            None => BTreeSet::new(),
        };
        let digests = image.map(|image| image.repo_digests.iter().cloned().collect());
        let digests = digests.unwrap_or_default();
        let fact = ImageFact { local_id, aliases, digests, registry, meant, volumes: None };
        Ok((name.to_owned(), fact))
    };
    wanted.into_iter().map(fact).collect()
}

/// The containers of the compose services that declare an image.
fn made_for<'c>(
    image: &'c str,
    desired: &'c Desired,
    containers: &'c [Container],
) -> impl Iterator<Item = &'c Container> {
    let declares = move |container: &&Container| {
        let stacks = desired.stacks.iter().filter(|stack| stack.project == container.project);
        let mut services =
            stacks.filter_map(|stack| stack.services.get(&container.compose_service));
        services.any(|service| service.image == image)
    };
    containers.iter().filter(declares)
}

/// The other ids under which containers run what `image` means on this platform: those made from
/// one of its manifests. Nothing is asked while the ids agree.
fn aliases<'c>(
    host: &Clients<'_>,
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
    let manifests = host.engine()?.manifests(&image.id)?;
    let same = others.into_iter().filter(|(_, digest)| manifests.contains(digest));
    Ok(same.map(|(container, _)| container.image_id.0.clone()).collect())
}

/// What the registry says of a moving tag, and which digest it means. An image without any registry
/// digest was built or loaded here: it is nobody else's to move.
fn compare(
    host: &Clients<'_>,
    service: &Service,
    reference: &Reference,
    image: Option<&Image>,
) -> (Registry, Option<String>) {
    let Some(named) = reference.named().filter(|_| reference.is_moving()) else {
        return (Registry::NotAsked, None);
    };
    if image.is_some_and(|image| image.repo_digests.is_empty()) {
        return (Registry::NotAsked, None);
    }
    let name = named.familiar_name();
    let here = image.map(|image| image.id.0.as_str());
    match host.registry_digest(named, here, service.image_check_every) {
        Ok(digest) => {
            let here = image.is_some_and(|image| image.has_digest(&name, &digest));
            let registry = if here { Registry::Same } else { Registry::Newer };
            (registry, Some(format!("{name}@{digest}")))
        }
        Err(unknown) => (Registry::Unknown(unknown.why), None),
    }
}
