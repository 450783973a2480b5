//! Finds the containers that mount some volumes or folders (`places`). Changes nothing.
//!
//! Nothing may write to data while it is copied or restored. renew can stop the containers of the
//! service itself, but a running writer of another service makes both impossible.

use std::collections::BTreeSet;
use std::path::Path;

use super::holders::HOLDER;
use renew_base::problem::Problem;
use renew_base::sys::disk::fs::real;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, ContainerMount, Engine, State};
use renew_core::decide::plan::ServiceKey;
use renew_stacks::model::storage::data::Data;

/// The containers that mount some data.
pub struct Users {
    /// Those of the service, running or not.
    pub own: Vec<Container>,
    /// A container that is not of the service, runs, and can write the data.
    pub foreign_writer: Option<Container>,
}

impl Users {
    /// Finds the users of `places`. A container of `compose run` is never the service's own.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn of(
        engine: &Engine,
        places: &[&Path],
        is_own: impl Fn(&ServiceKey) -> bool,
    ) -> Result<Users, Problem> {
        Users::among(engine, &engine.whole_host()?, places, is_own)
    }

    /// The same among `all` containers of the host.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn among(
        engine: &Engine,
        all: &[Container],
        places: &[&Path],
        is_own: impl Fn(&ServiceKey) -> bool,
    ) -> Result<Users, Problem> {
        let mut users = Users { own: Vec::new(), foreign_writer: None };
        for container in all.iter().filter(|it| !it.project.is_empty() && it.is_of_a_service()) {
            if is_own(&container.key()) && !reaching(engine, container, places)?.is_empty() {
                users.own.push(container.clone());
            }
        }
        let runs = |it: &&Container| {
            matches!(it.state, State::Running | State::Paused | State::Restarting)
        };
        for container in all.iter().filter(runs) {
            if users.own.iter().all(|own| own.id != container.id)
                && Users::writes(engine, container, places)?
            {
                users.foreign_writer = Some(container.clone());
                break;
            }
        }
        Ok(users)
    }

    /// Lists the containers that mount some `data`, each with its folder, or a place for its copies, without a
    /// list of the whole host. One such place is the `state` directory.
    ///
    /// The engine finds a volume by its name, and a folder only as it is written. So it is asked for each
    /// folder above too, and for the paths by which the round's poll has seen the data mounted. That misses
    /// only a container that is younger than the poll, and mounts a part of the data or takes a link to it.
    /// It is good enough for a live snapshot: a restore asks all containers.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn likely<'d>(
        clients: &Clients<'_>,
        data: impl Iterator<Item = (&'d Path, &'d Data)>,
        state: &'d Path,
    ) -> Result<Vec<Container>, Problem> {
        let engine = clients.engine()?;
        let (mut sources, mut of_host) = (BTreeSet::new(), Vec::new());
        sources.extend(sources_above(state));
        for (folder, data) in data {
            sources.extend(sources_above(folder));
            match data {
                Data::Volume(name) => {
                    sources.insert(name.clone());
                    of_host.extend(engine.bound_path(name)?.map(|_| folder));
                }
                Data::Path(_) => of_host.push(folder),
            }
        }
        if clients.info().is_none_or(|it| it.is_podman) {
            return Ok(engine.whole_host()?);
        }
        if !of_host.is_empty() {
            of_host.push(state);
            let Some(poll) = clients.round.earlier_poll(clients.clock) else {
                return Ok(engine.whole_host()?);
            };
            let overlaps = |source: &Path| {
                let source = real(source);
                of_host.iter().any(|it| it.starts_with(&source) || source.starts_with(it))
            };
            let host = poll.host_containers(engine)?;
            let mounts = host.of_services.iter().chain(&host.others).flat_map(|it| &it.mounts);
            let binds = mounts.filter(|it| it.kind == "bind" && overlaps(Path::new(&it.source)));
            sources.extend(binds.map(|it| it.source.clone()));
            let bound = engine.bound_paths()?.into_iter().filter(|(_, device)| overlaps(device));
            sources.extend(bound.map(|(volume, _)| volume));
        }
        Ok(engine.mounting(&sources)?)
    }

    /// Returns true if a container can write in one of `places`.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn writes(
        engine: &Engine,
        container: &Container,
        places: &[&Path],
    ) -> Result<bool, Problem> {
        Ok(reaching(engine, container, places)?.iter().any(|mount| mount.writable))
    }

    /// The compose services of the own containers.
    pub fn keys(&self) -> BTreeSet<ServiceKey> {
        self.own.iter().map(Container::key).collect()
    }

    /// Lists the running containers that mount one of `places`, or a part of it.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn running_in(engine: &Engine, places: &[&Path]) -> Result<Vec<Container>, Problem> {
        Users::mounting(engine, engine.running_containers()?, places)
    }

    /// Selects the `containers` that mount one of `places`, or a part of it.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn mounting(
        engine: &Engine,
        containers: Vec<Container>,
        places: &[&Path],
    ) -> Result<Vec<Container>, Problem> {
        let mut found = Vec::new();
        for container in containers {
            let mounts = reaching(engine, &container, places)?;
            // A mount of a folder above the data does not count here.
            let is_above = |mount: &&ContainerMount| {
                places
                    .iter()
                    .filter_map(|it| it.parent())
                    .any(|it| it.starts_with(real(Path::new(&mount.source))))
            };
            if !mounts.iter().all(is_above) {
                found.push(container);
            }
        }
        Ok(found)
    }
}

/// A folder and those above it, each with the folder of copies that it may have.
fn sources_above(folder: &Path) -> impl Iterator<Item = String> {
    let paths = folder.ancestors().flat_map(|above| [above.to_path_buf(), above.join(HOLDER)]);
    paths.map(|path| path.to_string_lossy().into_owned())
}

/// Selects the mounts of the data or of a part of it, and the writable mounts of a folder above it.
///
/// A container that only reads a folder above does not disturb a snapshot, and sees the restored
/// data after an exchange. Another renew that mounts such a folder is harmless too, such as the
/// daemon beside a `docker compose run`.
fn reaching<'c>(
    engine: &Engine,
    container: &'c Container,
    places: &[&Path],
) -> Result<Vec<&'c ContainerMount>, Problem> {
    let mut found = Vec::new();
    for mount in container.mounts.iter().filter(|mount| Path::new(&mount.source).is_absolute()) {
        // A named volume may be bound to a folder of the host, which is then the real source.
        let bound = if mount.name.is_empty() { None } else { engine.bound_path(&mount.name)? };
        let source = real(bound.as_deref().unwrap_or(Path::new(&mount.source)));
        let reaches = |place: &&Path| {
            source.starts_with(place)
                || mount.writable && place.starts_with(&source) && !container.is_renew()
        };
        found.extend(places.iter().any(reaches).then_some(mount));
    }
    Ok(found)
}
