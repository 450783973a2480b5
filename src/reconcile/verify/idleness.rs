//! Measures a neighbour until it has been idle for a while. Changes nothing.
//!
//! A worker that migrates a database mostly waits, and the database works. So a neighbour is measured
//! together with the containers that may work for it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use chrono::{DateTime, Utc};

use super::meter::Meter;
use crate::decide::closure::closure;
use crate::decide::plan::ServiceKey;
use crate::decide::verdict::activity::Work;
use crate::docker::engine::{Container, ContainerId, State};
use crate::problem::Problem;
use crate::reconcile::clients::Clients;
use crate::reconcile::model::data::written_by;
use crate::sys::ports::peers::called;

/// The time for which a neighbour must be idle.
const WINDOW: Duration = Duration::from_secs(5);

/// A measurement that goes on from one look to the next.
pub(super) enum Idleness {
    /// renew cannot see all that may work for it.
    Unseen,
    /// None of these containers has been at work since that time.
    Since(DateTime<Utc>, BTreeMap<ContainerId, Meter>),
    /// They had been idle for long enough by this time.
    Shown(DateTime<Utc>),
}

impl Idleness {
    /// Continues the measurement `so_far` with the present `group`. It begins anew after any work, and when
    /// a container joins.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn advance(
        clients: &Clients<'_>,
        so_far: Option<Idleness>,
        group: Option<BTreeSet<ContainerId>>,
    ) -> Result<Idleness, Problem> {
        let Some(mut group) = group else { return Ok(Idleness::Unseen) };
        if let Some(Idleness::Since(began, mut meters)) = so_far {
            let now = clients.clock.now();
            let mut is_idle = group.iter().all(|id| meters.contains_key(id));
            for meter in meters.values_mut() {
                is_idle = is_idle && meter.work(clients, WINDOW)? == Work::Idle;
            }
            match is_idle {
                true if now >= began + WINDOW => return Ok(Idleness::Shown(began + WINDOW)),
                true => return Ok(Idleness::Since(began, meters)),
                // A client may open a connection for each statement.
                false => group.extend(meters.into_keys()),
            }
        }
        let mut meters = BTreeMap::new();
        for id in group {
            meters.extend(Meter::start(clients, &id)?.map(|meter| (id, meter)));
        }
        Ok(Idleness::Since(clients.clock.now(), meters))
    }
}

/// Finds a `neighbour` among `all` containers, with those that may work for it: the ones with data in its
/// stack, and those that it has connected to, at any distance. The `failing` compose service is left out.
/// Returns `None` if a connection leads elsewhere, or cannot be seen.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn working_for(
    clients: &Clients<'_>,
    neighbour: &Container,
    all: &[Container],
    failing: &ServiceKey,
) -> Result<Option<BTreeSet<ContainerId>>, Problem> {
    let engine = clients.engine()?;
    let running = || all.iter().filter(|it| it.state == State::Running);
    let owner = |address: IpAddr| running().find(|it| it.addresses().any(|own| own == address));
    let mut looks = Vec::new();
    let mut group = closure([neighbour.id.clone()], |id| {
        let look = engine.inspect(id).map(|seen| called(id.as_str(), seen?.pid));
        let addresses = look.iter().flatten().flat_map(|calls| &calls.open | &calls.closed);
        let peers = addresses.filter_map(owner).filter(|it| !it.belongs_to(failing));
        let peers = Vec::from_iter(peers.map(|it| it.id.clone()));
        looks.push(look);
        peers
    });
    for look in looks {
        if look?.is_none_or(|calls| calls.open.into_iter().any(|to| owner(to).is_none())) {
            return Ok(None);
        }
    }
    let in_stack = running().filter(|it| !it.project.is_empty() && it.project == neighbour.project);
    let databases = in_stack.filter(|it| !it.belongs_to(failing) && !written_by(it).is_empty());
    group.extend(databases.map(|it| it.id.clone()));
    Ok(Some(group))
}
