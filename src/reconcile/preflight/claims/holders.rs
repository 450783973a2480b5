//! Finds the containers that may hold a claim (a port, a name, an address or written data) by
//! filtered requests to the engine. A list of all containers would be simpler, but it costs the
//! containerd store some milliseconds for each container of the host. Changes nothing.

use std::collections::BTreeSet;

use super::Claim;
use renew_base::problem::Problem;
use renew_base::sys::net::ports::Port;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, ContainerId};
use renew_stacks::model::storage::data::{Data, written};

/// The most ports that a request to the engine names.
pub(super) const FILTERED_MAX: usize = 64;

/// Returns false if it is certain that no selected container holds one of the `claims`. True only
/// means that the caller has to look closer.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn may_be_held(
    clients: &Clients<'_>,
    claims: &[Claim],
    is_selected: impl Fn(&Container) -> bool,
) -> Result<bool, Problem> {
    let engine = clients.engine()?;
    let (mut ports, mut data): (Vec<Port>, Vec<Data>) = Default::default();
    for claim in claims {
        match claim {
            Claim::Port(port) => ports.push(*port),
            Claim::Data(place) => data.push(place.clone()),
            // A name that no container has is free. A taken name or an address needs a closer
            // check.
            Claim::Name(name) if engine.inspect(&ContainerId(name.clone()))?.is_none() => {}
            Claim::Name(_) | Claim::Address(..) => return Ok(true),
        }
    }
    let holds = |other: &Container| is_selected(other) && claims.iter().any(|it| it.is_of(other));
    Ok(ports.len() > FILTERED_MAX
        || !ports.is_empty() && engine.publishing(&ports)?.iter().any(holds)
        || mounting(clients, &data)?.iter().any(holds))
}

/// Lists the containers that mount any of this `data`, running or not, and perhaps others.
///
/// The engine's filter compares a path as it was written, so it misses a container that mounts the
/// same folder through a symbolic link. Those other spellings are taken from an earlier list of all
/// containers, which is good enough because the mounts of a container never change.
///
/// Only docker is known to filter by a path of the host. From 4.4 on, podman compares it with the
/// paths inside containers, and answers with an empty list (containers/podman, commit e479644177).
/// So all containers are listed on podman, and also if there is no earlier list.
///
/// The earlier list may be 30 seconds old. So on docker, a container that reaches the folder through
/// a symbolic link may go unseen in its first 30 seconds.
///
/// # Errors
/// Fails if the engine does not answer.
pub(in crate::preflight) fn mounting(
    clients: &Clients<'_>,
    data: &[Data],
) -> Result<Vec<Container>, Problem> {
    let engine = clients.engine()?;
    let mut sources = BTreeSet::new();
    for place in data {
        match place {
            Data::Volume(name) => sources.insert(name.clone()),
            Data::Path(path) => sources.insert(path.to_string_lossy().into_owned()),
        };
    }
    if data.iter().any(|place| matches!(place, Data::Path(_))) {
        let poll = clients.round.earlier_poll(clients.clock);
        let Some(poll) = poll.filter(|_| clients.info().is_some_and(|info| !info.is_podman)) else {
            return Ok(engine.every_container()?);
        };
        let mounts = poll.all_containers(engine)?.iter().flat_map(|it| &it.mounts);
        let binds = mounts.filter(|it| it.kind == "bind" && it.writable);
        let same = binds.filter(|mount| written(mount).is_some_and(|it| data.contains(&it)));
        sources.extend(same.map(|mount| mount.source.clone()));
    }
    Ok(engine.mounting(&sources)?)
}
