//! `verify.ports`: a container must listen where the last good release did. Makes no connection.
//!
//! Without a health check, a `web` that hangs before it opens port 8080 looks as good as one that
//! serves. So during verification a container *owes* (must listen on) each port on which the last
//! good release listened and which its own compose file still names. The sockets are read from
//! `/proc`, and a container that renew cannot see there does not fail.
//!
//! It also owes a port to which its labels send Traefik in place of such a port. A port that the
//! release opened only after its own verification may open on demand, so a healthy container that
//! serves on another port need not have it.

use std::collections::BTreeSet;

use crate::observe::health::crash_loop::{USUAL_SOAK, looping};
use crate::observe::listeners::siblings;
use renew_base::problem::Problem;
use renew_base::problem::foreign::engine::StatusText;
use renew_base::sys::net::ports::InnerPorts;
use renew_base::sys::net::ports::inside::{Socket, listening, sockets};
use renew_clients::connections::Clients;
use renew_clients::docker::engine::Inspected;
use renew_core::state::Listened;
use renew_core::state::containers::health_baseline::HealthBaseline;
use renew_stacks::model::network::rerouting::Rerouting;
use renew_stacks::model::network::routes::Routes;

/// The ports that the containers of a compose service owe.
#[derive(Debug, Clone, Default)]
pub struct OwedPorts {
    /// The ports on which the last good release listened, if renew has seen them.
    pub before: Option<Listened>,
    /// The ports that the compose file of the checked version names.
    pub routes: Routes,
    pub version: Version,
    /// Traefik's ports in the release and in a new version.
    pub rerouting: Rerouting,
    /// True if the whole stack differs from the release in nothing but labels.
    pub is_only_relabelled: bool,
}

/// The checked version, compared with the last good release.
#[derive(Debug, Clone, Default)]
pub enum Version {
    /// The last good release itself. It need not open all its ports: one is enough. A setting in
    /// its data may have turned another off, and its dependents must not stay down for that.
    #[default]
    Same,
    /// An earlier release, which listened only on these ports.
    Earlier(InnerPorts),
    /// A new version, whose image has dropped these ports from its `EXPOSE`.
    New { retired: InnerPorts },
}

impl OwedPorts {
    /// The inodes of the sockets with which a container listens on the ports that it owes.
    pub fn sockets(&self, container: &Inspected) -> BTreeSet<u64> {
        let owed = self.of(container);
        let open = owed.first().and_then(|_| sockets(container.id.as_str(), container.pid));
        open.iter().flatten().filter(|it| owed.contains(&it.port())).map(Socket::inode).collect()
    }

    /// The first owed port on which a container is seen not to listen. The exceptions that
    /// `Version` describes are left out, and so are a port that may open on demand and a shared
    /// port that a failed sibling may have held.
    pub fn first_missing(
        &self,
        clients: &Clients<'_>,
        container: &Inspected,
    ) -> Result<Option<u16>, Problem> {
        let Some(before) = &self.before else { return Ok(None) };
        let Some(open) = listening(container.id.as_str(), container.pid) else { return Ok(None) };
        let owed = self.of(container);
        let serves = !owed.is_disjoint(&open);
        let mut missing = &owed - &open;
        if serves && container.is_healthy() {
            missing = &missing - &before.late();
        }
        // `before.own` has the ports that were certainly the container's own. The others were seen
        // in a shared network namespace, and may have been a sibling's.
        match &self.version {
            Version::Same => missing.retain(|port| !serves && before.own.contains(port)),
            Version::Earlier(had) => missing.retain(|port| had.contains(port)),
            // A port that the image has dropped is excused only if the container is healthy and
            // listens on another port that it owes.
            Version::New { retired } if serves && container.is_healthy() => {
                missing.retain(|port| !retired.contains(port));
            }
            Version::New { .. } => {}
        }
        if !missing.is_subset(&before.own) && lacks_a_sibling(clients, before, container)? {
            missing.retain(|port| before.own.contains(port));
        }
        Ok(missing.first().map(|(number, _)| *number))
    }

    /// Returns true if a container owes the `port` only because its labels send Traefik there now.
    pub fn is_rerouted(&self, container: &Inspected, port: u16) -> bool {
        self.added(container).iter().any(|(number, _)| *number == port)
    }

    /// Returns true if waiting will not bring the port to which Traefik goes now: the container is
    /// the old one with other labels, and listens just as that did.
    pub fn is_misrouted(&self, container: &Inspected) -> bool {
        let added = self.added(container);
        self.is_only_relabelled
            && !added.is_empty()
            && listening(container.id.as_str(), container.pid)
                .is_some_and(|open| self.old().is_subset(&open) && !added.is_subset(&open))
    }

    /// The ports that a container owes.
    fn of(&self, container: &Inspected) -> InnerPorts {
        let kept = &self.old() & &self.routes.ports(&container.exposed_ports);
        &kept | &self.added(container)
    }

    /// The ports that it owes although the release did not have them.
    fn added(&self, container: &Inspected) -> InnerPorts {
        let old = self.old();
        &self.rerouting.new_ports(&old, &container.exposed_ports) - &old
    }

    fn old(&self) -> InnerPorts {
        self.before.as_ref().map(Listened::all).unwrap_or_default()
    }
}

/// Returns true if a sibling (another container in the same network namespace) that may have held a
/// shared port is missing, unhealthy or in a crash loop.
fn lacks_a_sibling(
    clients: &Clients<'_>,
    before: &Listened,
    container: &Inspected,
) -> Result<bool, Problem> {
    let mut present = siblings(clients, container)?;
    present.retain(|it| {
        before.siblings.contains(&it.name) && !StatusText::Unhealthy.is_in(&it.status)
    });
    Ok(present.len() < before.siblings.len()
        || !looping(clients, &present, USUAL_SOAK, &mut HealthBaseline::default())?.is_empty())
}
