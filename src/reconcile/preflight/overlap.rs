//! Decides for each change under `update_order: "start_first"` if the old containers can serve
//! beside the new ones, which avoids a gap in service.
//!
//! That is not always possible: two containers cannot have one fixed address, and a changed
//! `nginx.conf` would reach the old container too. The change then stops the old containers first,
//! and the order carries the reason for the report. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use super::handover_sequence::InnerHandover;
use crate::observe::{Observation, extra_networks};
use crate::report::Order;
use renew_base::problem::{Cause, Problem};
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, Image, State};
use renew_clients::docker::reference::Reference;
use renew_core::config::Service;
use renew_core::config::value::choice::UpdateOrder;
use renew_core::decide::plan::{
    Action, Desired, DesiredService, Lifetime, ServiceKey, Shared, Step, changed_topology, ties,
};
use renew_stacks::model::overlap::{StopsFirst, changed_route, obstacle};
use renew_stacks::stack::{Stack, Stacks, declared};

/// The order of each change that is meant to start first, and has a running container to replace.
pub type Overlaps = BTreeMap<ServiceKey, Order>;

/// The facts that decide the orders. They are the same that the apply step works with.
pub struct OverlapCheck<'a> {
    pub clients: &'a Clients<'a>,
    pub service: &'a Service,
    pub stacks: &'a Stacks,
    pub desired: &'a Desired,
    pub observation: &'a Observation,
    pub handovers: &'a [InnerHandover],
    /// The compose services that stop for a snapshot.
    pub stopping: &'a BTreeSet<ServiceKey>,
    /// Those that stop because of a tracked file that they write.
    pub writers: &'a BTreeSet<ServiceKey>,
}

impl OverlapCheck<'_> {
    /// Decides the orders of `actions`.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn orders(&self, actions: &[Action]) -> Result<Overlaps, Problem> {
        let mut orders = Overlaps::new();
        for action in actions.iter().filter(|action| action.makes()) {
            let key = action.key();
            if self.service.for_compose_service(&key.service).update_order
                != UpdateOrder::StartFirst
            {
                continue;
            }
            // The old containers are those that the action replaces, and the outgoing ones. Those
            // are left from an earlier change, and still run beside their successors.
            let replaced =
                self.observation.containers_of(&key).filter(|_| action.step == Step::Recreate);
            let old = replaced.chain(self.observation.outgoing_of(&key));
            let old: Vec<&Container> = old.filter(|it| it.state == State::Running).collect();
            // A one-shot has nothing to keep serving.
            let wanted = self.desired.service(&key).filter(|it| it.lifetime != Lifetime::OneShot);
            if self.stopping.contains(&key) {
                orders.insert(key.clone(), Order::StopFirst(StopsFirst::Snapshot.to_string()));
            } else if let Some(wanted) = wanted.filter(|_| !old.is_empty()) {
                let order = self.obstacle(&key, wanted, &old)?.map(|why| why.to_string());
                orders.insert(key.clone(), order.map_or(Order::StartFirst, Order::StopFirst));
            }
        }
        Ok(orders)
    }

    /// Finds the first reason why the `old` containers have to stop before the new ones start.
    fn obstacle(
        &self,
        key: &ServiceKey,
        wanted: &DesiredService,
        old: &[&Container],
    ) -> Result<Option<StopsFirst>, Problem> {
        let Some((stack, definition)) = declared(&self.stacks.list, key) else { return Ok(None) };
        let image = self.image(key, wanted, old)?;
        let sharing = self.service.for_compose_service(&key.service).data;
        // An overlap is useful only if an old container still serves.
        let serves =
            old.iter().any(|it| it.is_working()) || self.observation.outgoing_of(key).count() > 0;
        Ok(obstacle(stack.model(), &key.service, image.as_ref(), sharing)
            .or(self.address_by_hand(old)?)
            .or_else(|| self.is_joined(key).then_some(StopsFirst::SharedNamespace))
            .or_else(|| {
                old.iter().find_map(|it| changed_route(definition, image.as_ref(), &it.labels))
            })
            .or_else(|| self.changed_file(key, stack, wanted, old))
            .or_else(|| self.writers.contains(key).then_some(StopsFirst::WrittenFile))
            .or_else(|| self.hands_over(key).then_some(StopsFirst::Handover))
            .or_else(|| (!serves).then_some(StopsFirst::NothingServes))
            .or_else(|| self.follows_silent_url(key, stack).then_some(StopsFirst::SilentUrl)))
    }

    /// Finds a fixed address that a new container takes over with a network that was joined by
    /// hand.
    fn address_by_hand(&self, old: &[&Container]) -> Result<Option<StopsFirst>, Problem> {
        for container in old {
            let extras =
                extra_networks::find(self.clients.engine()?, &self.observation.record, container)?;
            if let Some(address) = extras.iter().flat_map(extra_networks::fixed_addresses).next() {
                return Ok(Some(StopsFirst::Address(address.to_string())));
            }
        }
        Ok(None)
    }

    /// The new image. In a preview it may not be here yet, and the old one stands in for it.
    fn image(
        &self,
        key: &ServiceKey,
        wanted: &DesiredService,
        old: &[&Container],
    ) -> Result<Option<Image>, Problem> {
        let new = self.observation.observed.image_of(key, &wanted.image);
        let id =
            new.and_then(|it| it.local_id.clone()).or(old.first().map(|it| it.image_id.0.clone()));
        let Some(Ok(reference)) = id.as_deref().map(Reference::parse) else { return Ok(None) };
        Ok(self.clients.engine()?.image(&reference)?)
    }

    /// Returns true if a compose service of any stack shares a namespace or the volumes of `key`.
    fn is_joined(&self, key: &ServiceKey) -> bool {
        let mut all = ties(self.desired).into_values().flatten();
        // `Shared::Restarts` only asks to be restarted with the other container, and shares
        // nothing.
        all.any(|(shared, parent)| shared != Shared::Restarts && parent == *key)
    }

    /// Finds a mounted file that would change under the old containers. The files of a failed
    /// version that a rollback replaces are not recorded, so any file counts as changed then.
    fn changed_file(
        &self,
        key: &ServiceKey,
        stack: &Stack,
        wanted: &DesiredService,
        old: &[&Container],
    ) -> Option<StopsFirst> {
        let past = self.observation.record.service(key)?;
        // In a rollback, the stack has the deployed definition, and the running containers are not
        // the ones in the record.
        let is_unknown = stack.kept_at_release.contains(&key.service)
            && old.iter().any(|container| !past.containers.contains(&container.id.0));
        let mut files = past.files.iter();
        let (path, _) =
            files.find(|(path, oid)| is_unknown || wanted.files.get(*path) != Some(oid))?;
        Some(StopsFirst::MountedFile(path.clone()))
    }

    /// Returns true if the compose service gives or takes a port, a name, an address or data, or if
    /// a network or volume of its project has changed.
    fn hands_over(&self, key: &ServiceKey) -> bool {
        let memory = self.observation.record.memory();
        let mut stacks = self.desired.stacks.iter().filter(|stack| stack.project == key.project);
        self.handovers.iter().any(|handover| handover.giver == *key || handover.taker == *key)
            || stacks.any(|stack| !changed_topology(stack, &memory).is_empty())
    }

    /// Returns true for the rollback of a change after which `local_url` was silent. A proxy may
    /// have kept the old address, and may find the container there again if the failed one stops
    /// first.
    fn follows_silent_url(&self, key: &ServiceKey, stack: &Stack) -> bool {
        // The quarantine entry says why the last change failed.
        let failed = self.observation.record.last_quarantine(key);
        stack.kept_at_release.contains(&key.service)
            && failed.is_some_and(|entry| Cause::from_key(&entry.reason) == Cause::LocalUrl)
    }
}
