//! Finds what keeps a job from starting. Changes nothing.

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;

use crate::observe::condition::was_stopped_on_purpose;
use crate::observe::health::{examination::Depth, of_service};
use crate::observe::images::local_image::is_here;
use crate::preflight::vanished_volumes::VanishedVolumes;
use crate::sites::changes::is_changing;
use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, State};
use renew_core::config::{Mode, Service};
use renew_core::decide::answers::Health;
use renew_core::decide::next_command::NextCommand;
use renew_core::decide::plan::{ServiceKey, StopTool};
use renew_core::state::jobs::{Job, Jobs};
use renew_core::state::{CopyStage, Record, ServiceRecord, StateDir, pause};
use renew_stacks::model::Model;
use renew_stacks::model::network::hosts::HostNames;
use renew_stacks::model::storage::decrypted;
use renew_stacks::model::views::ServiceView;

/// A service, with the state of its release and of its jobs.
pub(super) struct Situation<'a> {
    pub clients: &'a Clients<'a>,
    pub service: &'a Service,
    pub state: &'a StateDir,
    pub record: &'a Record,
    pub jobs: &'a Jobs,
}

/// Something that a job waits for. Its words continue "waits for".
pub enum Obstacle {
    Pause,
    Mode,
    FirstRelease,
    /// A change of its stack has begun, and has no verdict yet.
    Change,
    /// A change has waited for a job, and goes first.
    ReadyChange,
    /// This container of its compose service runs.
    Itself(String),
    Image,
    DecryptedFiles,
    /// A volume that it mounts has vanished.
    Volume {
        name: String,
        service: String,
    },
    /// A person or a backup tool has stopped this compose service.
    Stop(String),
    /// This compose service does not work.
    Dependency(String),
}

impl Obstacle {
    /// Returns true if it takes a run of the service to end it.
    pub fn needs_run(&self) -> bool {
        matches!(self, Obstacle::ReadyChange | Obstacle::Image | Obstacle::DecryptedFiles)
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Obstacle::Pause => write!(out, "the end of the pause"),
            Obstacle::Mode => write!(out, "its `mode` to be `apply`"),
            Obstacle::FirstRelease => write!(out, "the first release of its stack"),
            Obstacle::Change => write!(out, "{}", Job::CHANGE),
            Obstacle::ReadyChange => write!(out, "a change of its stack that goes first"),
            Obstacle::Itself(name) => write!(out, "the end of its run in {name}"),
            Obstacle::Image => write!(out, "a sync to bring back its image"),
            Obstacle::DecryptedFiles => write!(out, "a sync to decrypt its files"),
            Obstacle::Volume { name, service } => write!(
                out,
                "volume {name}, which has vanished from this host, or for {} to allow an empty one",
                NextCommand::Accept.command(service)
            ),
            Obstacle::Stop(name) => write!(out, "{name}, which was stopped on purpose"),
            Obstacle::Dependency(name) => write!(out, "{name}, which does not work"),
        }
    }
}

/// Finds the first obstacle of a `job`. The engine is asked only if the state shows none.
///
/// # Errors
/// Fails if the engine does not answer, or the pause cannot be read.
pub(super) fn find(
    situation: &Situation<'_>,
    key: &ServiceKey,
    job: &ServiceRecord,
) -> Result<Option<Obstacle>, Problem> {
    let Situation { clients, record, .. } = *situation;
    if let Some(obstacle) = in_state(situation, key, job)? {
        return Ok(Some(obstacle));
    }
    let mut containers = clients.engine()?.all_of(&key.project)?;
    let runs = |it: &&Container| matches!(it.state, State::Running | State::Paused);
    if let Some(own) = containers.iter().filter(runs).find(|it| it.belongs_to(key)) {
        return Ok(Some(Obstacle::Itself(own.name.clone())));
    }
    if !is_here(clients, &job.image_id)? {
        return Ok(Some(Obstacle::Image));
    }
    if let Some(obstacle) = vanished_volume(situation, job)? {
        return Ok(Some(obstacle));
    }
    containers.retain(Container::is_of_a_service);
    for project in record.projects.keys().filter(|it| **it != key.project) {
        containers.extend(clients.engine()?.containers(project)?);
    }
    let sight = of_service(clients, record, containers.iter(), Depth::Present)?;
    let taken_down = sight.stops.iter().map(|it| &it.key).find(|it| it.project == key.project);
    if let Some(stopped) = taken_down.cloned().or(stopped(situation, key, &containers)?) {
        return Ok(Some(Obstacle::Stop(stopped.service)));
    }
    let is_well = |health: &Health| health.is_well() && *health != Health::Stopped;
    let mut needed = needs(record, key, job, &containers).into_iter();
    let failing = needed.find(|it| sight.health.get(it).is_some_and(|health| !is_well(health)));
    let failing = failing.or(failing_elsewhere(situation, job, &containers)?);
    Ok(failing.map(|it| Obstacle::Dependency(it.service)))
}

fn in_state(
    Situation { clients, service, state, record, jobs }: &Situation<'_>,
    key: &ServiceKey,
    job: &ServiceRecord,
) -> Result<Option<Obstacle>, Problem> {
    let now = clients.clock.now();
    let mode =
        service.with_settings(&record.settings.released).for_compose_service(&key.service).mode;
    let awaits_verdict = record.data.copies.iter().any(|it| it.stage == CopyStage::Fresh);
    Ok(if pause::active(state, service.name.as_str(), now)?.is_some() {
        Some(Obstacle::Pause)
    } else if mode != Mode::Apply {
        Some(Obstacle::Mode)
    } else if !record.is_release() {
        Some(Obstacle::FirstRelease)
    } else if is_changing(record) || record.has_open_stop() || awaits_verdict {
        Some(Obstacle::Change)
    } else if jobs.yield_to_change(now) || record.order.is_some() {
        Some(Obstacle::ReadyChange)
    } else if decrypted::of_definition(&job.definition).values().any(|it| !Path::new(it).exists()) {
        // The engine would mount an empty directory in the place of a file.
        Some(Obstacle::DecryptedFiles)
    } else {
        None
    })
}

/// Finds a volume that the start of a `job` would create anew, although a container has used it.
fn vanished_volume(
    Situation { clients, service, state, record, .. }: &Situation<'_>,
    job: &ServiceRecord,
) -> Result<Option<Obstacle>, Problem> {
    let service = service.name.as_str();
    let mounted = Model::new(&job.definition).volumes_created_empty(ServiceView::recorded(job));
    let volumes = VanishedVolumes { engine: clients.engine()?, state, service, record };
    let first = volumes.in_the_way(&mounted)?.into_iter().next();
    Ok(first.map(|name| Obstacle::Volume { name, service: service.to_owned() }))
}

/// Finds a compose service in the stack of a job whose container is paused, or stopped on purpose.
/// One that sleeps until the next request does not count.
fn stopped(
    Situation { clients, record, .. }: &Situation<'_>,
    job: &ServiceKey,
    containers: &[Container],
) -> Result<Option<ServiceKey>, Problem> {
    for container in containers.iter().filter(|it| it.project == job.project) {
        let lasts =
            record.service(&container.key()).is_some_and(|it| it.replicas > 0 && !it.completed);
        let is_stopped = match container.state {
            _ if !lasts || StopTool::of(&container.labels) == Some(StopTool::Sablier) => false,
            State::Paused => true,
            State::Exited => match clients.engine()?.inspect(&container.id)? {
                Some(seen) => was_stopped_on_purpose(clients, &seen, &record.stopped_by_hand)?,
                None => false,
            },
            _ => false,
        };
        if is_stopped {
            return Ok(Some(container.key()));
        }
    }
    Ok(None)
}

/// The compose services of its own stack that a `job` depends on or names.
fn needs(
    record: &Record,
    key: &ServiceKey,
    job: &ServiceRecord,
    containers: &[Container],
) -> BTreeSet<ServiceKey> {
    let others =
        record.services().filter(|(it, past)| it.project == key.project && past.replicas > 0);
    let named = others.filter(|(other, past)| {
        let own = containers.iter().filter(|it| it.belongs_to(other));
        HostNames::declared(&other.service, [ServiceView::recorded(past)], own)
            .are_in_definition(ServiceView::recorded(job))
    });
    let declared = record.depends_on.get(&key.project).and_then(|all| all.get(&key.service));
    let declared = declared.into_iter().flatten().map(|name| ServiceKey::new(&key.project, name));
    named.map(|(other, _)| other).chain(declared).collect()
}

/// Finds a compose service of another stack that a `job` names in a shared network, and that has no
/// container which works.
fn failing_elsewhere(
    situation: &Situation<'_>,
    job: &ServiceRecord,
    own: &[Container],
) -> Result<Option<ServiceKey>, Problem> {
    let declared = ServiceView::recorded(job);
    let networks = BTreeSet::from_iter(Model::new(&job.definition).external_networks(declared));
    if networks.is_empty() {
        return Ok(None);
    }
    let mut all = situation.clients.engine()?.in_networks(&networks)?;
    all.retain(|it| it.is_lasting() && !it.compose_service.is_empty());
    // Many stacks have a `db`. The name is served if any of them works.
    let is_served = |name: &str| {
        own.iter()
            .chain(all.iter().filter(|it| it.is_working()))
            .any(|it| it.compose_service == name)
    };
    let is_named = |it: &&Container| {
        HostNames::declared(&it.compose_service, [], [*it]).are_in_definition(declared)
    };
    Ok(all.iter().filter(is_named).find(|it| !is_served(&it.compose_service)).map(Container::key))
}
