//! `verify.ports`: a new container must listen where the old one did. Makes no connection.

use crate::decide::plan::{ServiceKey, Shared};
use crate::docker::engine::Inspected;
use crate::problem::Problem;
use crate::reconcile::clients::Clients;
use crate::reconcile::model::routes::Routes;
use crate::reconcile::observe::Observation;
use crate::sys::ports::{InnerPorts, Protocol, Sockets, listening};

/// The ports that the new containers of a compose service owe.
#[derive(Debug, Clone, Default)]
pub struct OwedPorts {
    /// Those on which the old version listened.
    pub before: InnerPorts,
    /// Those that the target names.
    routes: Routes,
}

impl OwedPorts {
    /// Looks at the old containers. If a change has replaced them already, its attempt has their ports.
    pub fn observe(
        clients: &Clients<'_>,
        observation: &Observation,
        key: &ServiceKey,
        routes: Routes,
    ) -> Result<OwedPorts, Problem> {
        let mut before =
            observation.record.attempt(key).map(|it| it.ports.clone()).unwrap_or_default();
        for container in
            observation.containers_of(key).filter(|_| !observation.unproven.contains(key))
        {
            let Some(old) = clients.engine()?.inspect(&container.id)? else { continue };
            // A VPN must not wait for the port of a container that starts after it.
            let mut joins = observation.observed.containers.iter().flat_map(|it| &it.joins);
            let is_shared = joins
                .any(|join| join.shared == Shared::Network && join.with == old.id.0)
                || old.network_mode == "host"
                || old.network_mode.starts_with("container:");
            let sockets = if is_shared { Sockets::Own } else { Sockets::All };
            before.extend(listening(old.id.as_str(), old.pid, sockets).unwrap_or_default());
        }
        Ok(OwedPorts { before, routes })
    }

    /// The first port on which a container is seen not to listen.
    pub fn first_missing(&self, new: &Inspected) -> Option<u16> {
        let default = new.exposed_ports.iter().min().filter(|_| self.routes.has_default);
        let default = default.map(|number| (*number, Protocol::Tcp));
        let mut owed = self
            .routes
            .named
            .iter()
            .chain(&default)
            .filter(|it| self.before.contains(it))
            .peekable();
        owed.peek()?;
        let open = listening(new.id.as_str(), new.pid, Sockets::All)?;
        owed.find(|port| !open.contains(port)).map(|(number, _)| *number)
    }
}
