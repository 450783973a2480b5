//! Observes the namespaces and volumes that containers share. Changes nothing.
//!
//! With `network_mode: "service:vpn"`, `app` *joins* the network namespace of its *parent* `vpn`.
//! If `vpn` is restarted or replaced, `app` keeps running in the old namespace and is cut off. The
//! planner repairs that, and learns here whether each join still holds. Only containers that are
//! declared to share are inspected, so other stacks cost no request.

use std::collections::{BTreeMap, BTreeSet};

use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, ContainerId, Inspected};
use renew_core::decide::plan::{Desired, DesiredService, Join, Joined, Parent, Shared};

/// Finds the joins of containers, and inspects each container at most once.
pub struct Joins<'a> {
    clients: &'a Clients<'a>,
    desired: &'a Desired,
    /// Ids of containers that an earlier service of the plan will replace.
    replaced: BTreeSet<String>,
    known: BTreeMap<String, Option<Inspected>>,
}

impl<'a> Joins<'a> {
    /// Starts with an empty cache.
    pub fn new(
        clients: &'a Clients<'a>,
        desired: &'a Desired,
        replaced: BTreeSet<String>,
    ) -> Joins<'a> {
        Joins { clients, desired, replaced, known: BTreeMap::new() }
    }

    /// The parents that a container has joined, with the state of each join.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn for_container(&mut self, container: &Container) -> Result<Vec<Join>, Problem> {
        let stacks = self.desired.stacks.iter().filter(|stack| stack.project == container.project);
        let mut declared =
            stacks.filter_map(|stack| stack.services.get(&container.compose_service));
        let Some(declared) = declared.find(|service| shares(service)) else {
            return Ok(Vec::new());
        };
        let Some(own) = self.inspect(&container.id.0)? else { return Ok(Vec::new()) };
        let mut joins = Vec::new();
        for (shared, with) in shared(&own) {
            let state = self.state(declared, shared, &own, &with)?;
            joins.push(Join { shared, with, state });
        }
        Ok(joins)
    }

    fn state(
        &mut self,
        declared: &DesiredService,
        shared: Shared,
        own: &Inspected,
        with: &str,
    ) -> Result<Joined, Problem> {
        let Some(parent) = self.inspect(with)? else { return self.successor(declared, shared) };
        if self.replaced.contains(&parent.id.0) {
            return Ok(Joined::ParentGone);
        }
        // Times in the future are ignored: after the clock was set back, the parent would look
        // newer than its child even after a repair.
        let now = self.clients.clock.now();
        let later = |of_parent: Option<_>, of_own| of_parent > of_own && of_parent <= Some(now);
        Ok(match shared {
            // The name still resolves, but to a newer container.
            Shared::Volumes if later(parent.created, own.created) => Joined::ParentGone,
            // These need no running parent. `Restarts` is only `restart: true` in `depends_on`.
            Shared::Volumes | Shared::Restarts => Joined::Holds,
            _ if !parent.has_process() => Joined::ParentDown,
            _ if own.has_process() && later(parent.started_at, own.started_at) => {
                Joined::ParentRestarted
            }
            _ => Joined::Holds,
        })
    }

    /// Checks whether a vanished parent that is declared by container name has a successor. The
    /// planner knows the answer for a parent that is a compose service.
    fn successor(&mut self, declared: &DesiredService, shared: Shared) -> Result<Joined, Problem> {
        for tie in declared.ties.iter().filter(|tie| tie.shared == shared) {
            if let Parent::Container(name) = &tie.parent
                && self.inspect(name)?.is_none()
            {
                return Ok(Joined::NobodyThere);
            }
        }
        Ok(Joined::ParentGone)
    }

    fn inspect(&mut self, id: &str) -> Result<Option<Inspected>, Problem> {
        if let Some(known) = self.known.get(id) {
            return Ok(known.clone());
        }
        let found = self.clients.engine()?.inspect(&ContainerId(id.to_owned()))?;
        self.known.insert(id.to_owned(), found.clone());
        Ok(found)
    }
}

/// Returns true if a compose service is declared to share a namespace or volumes.
fn shares(service: &DesiredService) -> bool {
    service.ties.iter().any(|tie| tie.shared != Shared::Restarts)
}

/// The resources that a container shares, each with the id or name of the parent.
pub fn shared(own: &Inspected) -> Vec<(Shared, String)> {
    let modes = [
        (Shared::Network, &own.network_mode),
        (Shared::Ipc, &own.ipc_mode),
        (Shared::Processes, &own.pid_mode),
    ];
    let namespaces = modes.into_iter().filter_map(|(shared, mode)| {
        mode.strip_prefix("container:").map(|with| (shared, with.to_owned()))
    });
    let volumes = own
        .volumes_from
        .iter()
        .map(|from| (Shared::Volumes, from.split(':').next().unwrap_or(from).to_owned()));
    namespaces.chain(volumes).collect()
}
