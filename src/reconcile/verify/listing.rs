//! Lists the containers of the host for a poll of the neighbours. Changes nothing.
//!
//! Docker's containerd store takes some milliseconds for each container in a list, and a crash loop
//! asks for one after each crash, while the site is down. So a watch keeps its last list, and takes
//! it again if the engine's events prove that nothing but the failing container has changed.

use std::sync::Arc;

use chrono::{DateTime, Utc};

use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, ContainerId, Trail, trail};

/// The containers of the host.
#[derive(Clone)]
pub(super) struct Listing {
    pub containers: Arc<[Container]>,
    /// The time from which the uptimes in the list count back.
    pub at: DateTime<Utc>,
    /// The events before the list, if they can prove that it still holds.
    trail: Option<Trail>,
}

impl Listing {
    /// Asks the engine for a list.
    pub fn read(clients: &Clients<'_>) -> Result<Listing, Problem> {
        let containers = clients.engine()?.lasting_containers()?.into();
        Ok(Listing { containers, at: clients.clock.now(), trail: None })
    }

    /// Returns the `last` list if it still holds, and otherwise replaces it. The events are read
    /// from the time at which the `failing` container was changed.
    pub fn refresh(
        last: &mut Option<Listing>,
        clients: &Clients<'_>,
        failing: &ContainerId,
        changed_at: DateTime<Utc>,
    ) -> Result<Listing, Problem> {
        // Docker logs an event in the step that changes its list. Podman's list notices an exit by
        // itself, and may do so before another process has logged it.
        if clients.info().is_none_or(|it| it.is_podman) {
            return Listing::read(clients);
        }
        let now = clients.clock.now();
        let trail = trail(clients.engine()?, failing, changed_at.min(now), now)?;
        let listing = match last.take().filter(|it| trail.is_some() && it.trail == trail) {
            Some(listing) => listing,
            None => Listing { trail, ..Listing::read(clients)? },
        };
        Ok(last.insert(listing).clone())
    }
}
