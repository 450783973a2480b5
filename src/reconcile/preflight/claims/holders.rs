//! Finds the containers that may hold a claim, without a list of the whole host. Such a list costs the
//! containerd store some milliseconds for each container. Changes nothing.

use std::collections::BTreeSet;

use super::Claim;
use crate::clients::Clients;
use crate::docker::engine::{Container, ContainerId};
use crate::problem::Problem;
use crate::stacks::model::storage::data::{Data, written};
use crate::sys::net::ports::Port;

/// The most ports that a request to the engine names.
pub(super) const FILTERED_MAX: usize = 64;

/// Returns false if no container that is `wanted` holds one of the `claims`.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn may_be_held(
    clients: &Clients<'_>,
    claims: &[Claim],
    is_wanted: impl Fn(&Container) -> bool,
) -> Result<bool, Problem> {
    let engine = clients.engine()?;
    let (mut ports, mut data): (Vec<Port>, Vec<Data>) = Default::default();
    for claim in claims {
        match claim {
            Claim::Port(port) => ports.push(*port),
            Claim::Data(place) => data.push(place.clone()),
            Claim::Name(name) if engine.inspect(&ContainerId(name.clone()))?.is_none() => {}
            Claim::Name(_) | Claim::Address(..) => return Ok(true),
        }
    }
    let holds = |other: &Container| is_wanted(other) && claims.iter().any(|it| it.is_of(other));
    Ok(ports.len() > FILTERED_MAX
        || !ports.is_empty() && engine.publishing(&ports)?.iter().any(holds)
        || mounting(clients, &data)?.iter().any(holds))
}

/// Lists the containers that mount any of this `data`, running or not, and perhaps others.
///
/// The engine compares a path as it was written, and a link gives it other spellings. The mounts of a
/// container never change, so an earlier list tells those.
///
/// Only docker is known to look for a path of the host. From 4.4 on, podman compares it with the paths inside
/// containers, and answers with an empty list (containers/podman, commit e479644177).
///
/// # Errors
/// Fails if the engine does not answer.
pub(in crate::reconcile::preflight) fn mounting(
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
