//! The observe step of a run: collects what the engine and the registries say about the containers
//! and images of one service. Changes and decides nothing.
//!
//! The planner makes no requests, so all that it needs to know is gathered here as an
//! `Observation`: for instance that `web` has exited, and that the tag of `db` has moved. A run
//! observes before it plans, and again after steps such as a pull. The submodules use these words
//! too:
//!
//! - The *record* is the state file of the service. It describes the current *release*, which is
//!   the last version that was deployed and verified.
//! - An *attempt* is the entry that a run writes into the record before it changes a container.
//! - An *outgoing* container is an old one that still runs beside its successor.
//! - An *orphan* is a container whose compose service git no longer declares.

pub mod condition;
pub mod definition;
mod down;
pub mod elsewhere;
pub mod engine_outage;
pub mod extra_networks;
pub mod health;
pub mod hooks;
pub mod images;
pub mod interrupted;
pub mod jobs;
pub mod last_output;
pub mod listeners;
pub mod mounted_text;
pub mod mounts;
pub mod networks;
pub mod orphans;
pub mod outgoing;
pub mod read_back;
pub mod sharing;
pub mod stops;
pub mod topology;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::context::Context;
use definition::{definition_of, has_files, made_from};
use health::{crash_loop, waived_checks};
use images::aging::Aging;
use images::{ImageScan, builds, origin};
use orphans::StoppedOrphans;
use renew_base::problem::Problem;
use renew_base::problem::foreign::engine::StatusText;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, Outgoing, State};
use renew_clients::docker::temporary_name::is_temporary;
use renew_core::config::Service;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{
    Action, ContainerFact, ContainerState, Definition, Desired, DesiredService, ImageFact, Mount,
    Observed, ServiceKey,
};
use renew_core::state::repository::torn_files;
use renew_core::state::{Record, ServiceRecord};
use renew_stacks::model::inside;
use renew_stacks::stack::Stacks;
use renew_stacks::stack::builds::Sources;
use sharing::Joins;
use stops::Stops;

/// The state of a service's containers and images at one moment.
pub struct Observation {
    /// The planner's input.
    pub observed: Observed,
    /// The containers as the engine lists them, without the outgoing ones.
    pub containers: Vec<Container>,
    /// The old containers that run beside their successors. The planner knows nothing of them.
    pub outgoing: Vec<Container>,
    /// The record, in which each attempt whose containers exist is entered as if it were released.
    pub record: Record,
    /// The compose services of those attempts and of the outgoing containers. They are not verified
    /// yet.
    pub unverified: BTreeSet<ServiceKey>,
    /// The containers that renew has stopped as orphans.
    pub stopped_orphans: StoppedOrphans,
}

impl Observation {
    /// Returns true if a container of the compose service has lost one of its networks.
    pub fn has_lost_a_network(&self, key: &ServiceKey) -> bool {
        self.facts_of(key).any(|fact| !fact.lost_networks.is_empty())
    }

    /// The containers of a compose service, without half-made replacements (those that still have
    /// compose's temporary name).
    pub fn containers_of<'s>(&'s self, key: &'s ServiceKey) -> impl Iterator<Item = &'s Container> {
        self.containers.iter().filter(|c| c.belongs_to(key) && !is_temporary(&c.name))
    }

    /// The containers of a compose service that still count as users of the data that they mount.
    /// An orphan that renew has stopped does not.
    pub fn holders_of<'s>(&'s self, key: &'s ServiceKey) -> impl Iterator<Item = &'s Container> {
        self.containers_of(key).filter(|container| !self.stopped_orphans.is_down(container))
    }

    /// Returns true if an action was to stop an orphan, and that is done.
    pub fn has_stopped(&self, action: &Action) -> bool {
        action.only_stops()
            && self.containers_of(&action.key()).all(|it| self.stopped_orphans.is_at_rest(it))
    }

    /// The outgoing containers of a compose service.
    pub fn outgoing_of<'s>(&'s self, key: &'s ServiceKey) -> impl Iterator<Item = &'s Container> {
        self.outgoing.iter().filter(|container| container.belongs_to(key))
    }

    /// Returns true if an outgoing container of the compose service runs, and was not drained.
    pub fn is_still_served(&self, key: &ServiceKey) -> bool {
        self.outgoing_of(key)
            .any(|old| old.state == State::Running && Outgoing::of(old) == Some(Outgoing::Serving))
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
        self.containers_of(key).any(|c| c.state == State::Running && !self.works(c))
    }

    /// Returns true if a container runs and passes its health check, unless it has none or renew
    /// ignores that check.
    pub fn works(&self, container: &Container) -> bool {
        container.is_working() || waived_checks::runs_unchecked(&self.record, container)
    }

    /// The containers in a crash loop.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn looping(
        &self,
        clients: &Clients<'_>,
        service: &Service,
    ) -> Result<Vec<&Container>, Problem> {
        let mut baseline = self.record.health_baseline.clone();
        crash_loop::looping(clients, &self.containers, service.verify.soak, &mut baseline)
    }

    /// The container ids of a compose service.
    pub fn ids_of(&self, key: &ServiceKey) -> BTreeSet<String> {
        self.containers_of(key).map(|container| container.id.0.clone()).collect()
    }
}

/// Collects the planner's input for what git declares. If some changes have to wait, it also covers
/// the `fallback`: the same stacks, in which each waiting compose service is described by its
/// current release.
///
/// # Errors
/// Fails if the engine does not answer. A registry that does not answer counts as unknown.
pub fn observe(
    cx: &Context<'_>,
    service: &Service,
    stacks: &Stacks,
    desired: &Desired,
    fallback: Option<&Desired>,
    record: &Record,
) -> Result<Observation, Problem> {
    let clients = cx.clients;
    let effective = fallback.unwrap_or(desired);
    // List the containers, and note what the record says of their compose services. This comes
    // before the attempts are entered as released.
    let began = clients.clock.now();
    let (containers, outgoing) = list(cx, stacks, effective, record)?;
    let mut joins = Joins::new(clients, desired, cx.replaced());
    let abandoned = abandoned_additions(desired, record, &containers);
    let stopped_orphans = StoppedOrphans::among(&cx.state, &containers);
    let declared: Keys =
        desired.services().chain(effective.services()).map(|(key, _)| key).collect();
    let released: Keys =
        containers.iter().map(Container::key).filter(|key| was_released(record, key)).collect();
    // Bring a copy of the record up to date with the containers. A compose service with an outgoing
    // container is unverified, unless a rollback is returning to that container.
    let record = &with_restarted(record, &containers, &stopped_orphans);
    let (mut record, mut unverified) =
        with_attempts(cx, stacks, desired, record, &containers, &mut joins);
    unverified
        .extend(outgoing.iter().filter(|it| !outgoing::returns(it, &record)).map(Container::key));
    topology::forget(clients, desired, &containers, &mut record)?;
    elsewhere::forget_vanished(&mut record);
    // Describe each container for the planner.
    let mut notes = condition::Notes::default();
    let mut facts = Vec::with_capacity(containers.len());
    for container in &containers {
        // An orphan that renew has stopped counts as missing once git declares it again.
        let state = match stopped_orphans.is_down(container) {
            true if declared.contains(&container.key()) => ContainerState::Absent,
            true => ContainerState::Stopped(0),
            false => {
                condition::state_of(clients, &cx.facts, desired, container, &record, &mut notes)?
            }
        };
        // The planner protects mounts as data. That is needless for a container that counts as
        // missing and was never part of a release, and for an abandoned addition.
        let never_had_data = state == ContainerState::Absent
            && !stopped_orphans.is_down(container)
            && !released.contains(&container.key());
        let has_data = !never_had_data && !abandoned.contains(&container.key());
        let joins = match state {
            ContainerState::Absent => Vec::new(),
            _ => joins.for_container(container)?,
        };
        let definition = definition_of(cx, stacks, &record, container, &joins)?;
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
            mounts: if has_data { mounts_of(cx, desired, &record, container) } else { Vec::new() },
            working_dir: elsewhere::directory_of(container, &record),
            joins,
            lost_networks,
        });
    }
    record.look =
        Some(Stops::new(clients, &record).next_look(service, &containers, &facts, began)?);
    notes.add_stops(clients, record.stops(), &mut facts)?;
    // The registries are asked next. They get less time if a container waits to be healed.
    clients.fallback.patience.set(down::patience(effective, &facts, &record, clients.clock.now()));
    let scope = ImageScope { clients, service, stacks, desired, fallback, containers: &containers };
    let images = images_of(scope, &facts, &mut record)?;
    // Keep the findings about exited containers, and collect the remaining facts.
    (record.stopped_by_hand, record.left_down) = (notes.stopped, notes.left_down);
    let unhealthy = health::to_recreate(clients, desired, &record, &containers, &unverified)?;
    let mut begun = begun_changes(&record, &facts, &outgoing, &unverified);
    begun.extend(stopped_orphans.unfinished(&containers, &facts, &record, &declared));
    // These are the files that a power cut had damaged when a container started.
    let torn = torn_files::by_container(&cx.state);
    let mut observed =
        Observed { containers: facts, images, unhealthy, torn, begun, ..Observed::default() };
    observed.tenures = orphans::tenures(&record, &containers);
    observed.stopped = stops::respected(&record, desired, effective, &observed);
    Ok(Observation { observed, containers, outgoing, record, unverified, stopped_orphans })
}

/// What decides which images a run needs.
struct ImageScope<'a> {
    clients: &'a Clients<'a>,
    service: &'a Service,
    stacks: &'a Stacks,
    desired: &'a Desired,
    fallback: Option<&'a Desired>,
    containers: &'a [Container],
}

/// Collects the facts about the images of `desired` and of the `fallback`, and notes their origin
/// in the `record`.
fn images_of(
    scope: ImageScope<'_>,
    facts: &[ContainerFact],
    record: &mut Record,
) -> Result<BTreeMap<String, ImageFact>, Problem> {
    let ImageScope { clients, service, stacks, desired, fallback, containers } = scope;
    let sources = Sources::of(stacks, service);
    let aging = Aging::of(desired, &sources);
    let scan = ImageScan { clients, service, stacks, aging: &aging, containers };
    // Look up the local images and their tags. If both use a reference, the facts for `desired`
    // replace those for the fallback.
    let mut images = BTreeMap::new();
    if let Some(fallback) = fallback {
        images = scan.facts(fallback, &BTreeMap::new(), record)?;
        mounts::add_image_volumes(clients, fallback, facts, record, &mut images)?;
    }
    images.extend(scan.facts(desired, &builds::bases(service, &sources), record)?);
    images::find_lacking_platforms(clients, desired, record, &mut images)?;
    origin::note(record, &images);
    mark_failed(record, &mut images);
    // Hold back the images that are younger than `image_min_age`, then find the builds that are
    // due.
    aging.apply(clients, facts, stacks, record, &mut images)?;
    builds::compare(clients, &sources, record, &mut images)?;
    builds::stage(&sources, desired, &mut images);
    mounts::add_image_volumes(clients, desired, facts, record, &mut images)?;
    Ok(images)
}

/// Returns a record in which a stopped orphan that runs again counts as a new container of its
/// attempt, so that its start is verified.
fn with_restarted<'r>(
    record: &'r Record,
    containers: &[Container],
    stopped_orphans: &StoppedOrphans,
) -> Cow<'r, Record> {
    let mut record = Cow::Borrowed(record);
    for container in containers.iter().filter(|it| stopped_orphans.is_up(it)) {
        let attempts = record.to_mut().attempts.get_mut(&container.project);
        if let Some(attempt) = attempts.and_then(|all| all.get_mut(&container.compose_service)) {
            attempt.before.remove(&container.id.0);
        }
    }
    record
}

/// Returns the record with the attempts that took effect entered as released, and the compose
/// services that still have to be verified for that reason.
fn with_attempts(
    cx: &Context<'_>,
    stacks: &Stacks,
    desired: &Desired,
    record: &Record,
    containers: &[Container],
    joins: &mut Joins<'_>,
) -> (Record, BTreeSet<ServiceKey>) {
    let repo_compose_files =
        stacks.list.iter().map(|stack| stack.files_label(cx.git.top())).collect();
    // The *goal* of an attempt is the version that it deploys. If git no longer declares that
    // version, compose is not asked about the container: it is replaced anyway.
    let origin = |container: &Container, goal: &ServiceRecord| {
        let declared =
            desired.service(&container.key()).filter(|it| it.definition == goal.definition_sha256);
        let joins = declared.and_then(|_| joins.for_container(container).ok());
        joins.map_or(Definition::Known, |joins| {
            made_from(cx, stacks, record.service(&container.key()), container, &joins)
        })
    };
    let has_configs_and_secrets = |container: &Container, goal: &ServiceRecord| {
        has_files(cx, stacks, &goal.definition, container).unwrap_or(true)
    };
    interrupted::apply_attempts(
        record,
        containers,
        &cx.state,
        &repo_compose_files,
        origin,
        has_configs_and_secrets,
    )
}

/// Lists the current and the outgoing containers. If a compose service is not `wanted`, all its
/// containers count as current, so that they become orphans together.
fn list(
    cx: &Context<'_>,
    stacks: &Stacks,
    wanted: &Desired,
    record: &Record,
) -> Result<(Vec<Container>, Vec<Container>), Problem> {
    let mut containers = Vec::new();
    for project in stacks.projects() {
        containers.extend(cx.clients.observed_containers(&project)?);
    }
    // Somebody has turned the profile of a job on by hand. That container is theirs.
    containers.retain(|it| {
        let had_containers = || record.service(&it.key()).is_some_and(|past| past.replicas > 0);
        !wanted.service(&it.key()).is_some_and(DesiredService::is_job) || had_containers()
    });
    // Compose removes the highest numbers first, and so does renew.
    containers.sort_by_key(|c| (c.compose_service.clone(), c.number));
    let old = containers.iter().filter(|it| outgoing::is_outgoing(it, &containers));
    let old: Vec<Container> =
        old.filter(|it| wanted.service(&it.key()).is_some()).cloned().collect();
    containers.retain(|container| old.iter().all(|old| old.id != container.id));
    Ok((containers, old))
}

/// Marks each local image that belongs to a quarantined version, which is one that has failed.
fn mark_failed(record: &Record, images: &mut BTreeMap<String, ImageFact>) {
    for entry in record.quarantine.values().flat_map(BTreeMap::values).flatten() {
        if let Some(image) = images.get_mut(&entry.target.image) {
            image.has_failed |= image.local_id.as_ref() == Some(&entry.target.image_id);
        }
    }
}

/// The compose services with a change that renew began and has not verified.
fn begun_changes(
    record: &Record,
    facts: &[ContainerFact],
    outgoing: &[Container],
    unverified: &BTreeSet<ServiceKey>,
) -> BTreeSet<ServiceKey> {
    let begun = record.attempts.iter();
    let begun = begun
        .flat_map(|(project, services)| services.keys().map(|name| ServiceKey::new(project, name)));
    let mut begun: BTreeSet<ServiceKey> =
        begun.chain(outgoing.iter().map(Container::key)).collect();
    // Starting a new container that somebody has stopped since is no part of the change.
    for fact in facts.iter().filter(|fact| matches!(fact.state, ContainerState::Stopped(_))) {
        if unverified.contains(&fact.key()) {
            begun.remove(&fact.key());
        }
    }
    // renew has taken these down for a snapshot or a restore, and has yet to start them.
    begun.extend(record.data.stopped.iter().cloned());
    begun
}

/// The compose services that a failed change has added, and that git has dropped again. They were
/// never part of a release, so their mounts are not protected as data.
fn abandoned_additions(desired: &Desired, record: &Record, containers: &[Container]) -> Keys {
    let was_tried =
        |key: &ServiceKey| record.attempt(key).is_some() || record.last_quarantine(key).is_some();
    let mut keys: Keys = containers.iter().map(Container::key).filter(was_tried).collect();
    // A service that is taken down declares nothing, which does not show that git has dropped
    // anything.
    let is_taken_down = desired.leaving.is_some();
    keys.retain(|key| !is_taken_down && desired.service(key).is_none());
    keys.retain(|key| !was_released(record, key));
    keys
}

/// Returns true if a compose service is in the release, or is on record as an orphan.
fn was_released(record: &Record, key: &ServiceKey) -> bool {
    record.service(key).or(record.orphan(key)).is_some()
}

/// The mounts of a container for the data guard, the check that refuses a change which would leave
/// data behind.
fn mounts_of(
    cx: &Context<'_>,
    desired: &Desired,
    record: &Record,
    container: &Container,
) -> Vec<Mount> {
    let (key, top) = (container.key(), cx.git.top());
    // These are the mounted files of the repository. Git has them, so they do not count as data.
    let mut files = record.service(&key).map(|known| known.files.clone()).unwrap_or_default();
    if let Some(declared) = desired.service(&key) {
        // The exception is a file that was written on this host or is no longer tracked. If git
        // gives its mount another source, it would stay behind like any other data.
        let moving = mounts::given_another_source(&container.mounts, &declared.mounts);
        for path in moving.filter_map(|source| inside(source.to_str()?, top)) {
            files.retain(|file, _| *file != path || !cx.worktree.diff().is_data(file));
        }
    }
    // The files that renew has decrypted for the container are no data either.
    let mut own = container.mounts.clone();
    own.retain(|mount| !cx.state.is_opened(Path::new(&mount.source)));
    mounts::observed(&own, top, &files)
}
