//! Finds the service that creates a network, volume or container which another service needs.

use std::collections::BTreeSet;

use super::Context;
use crate::config::Service;
use crate::reconcile::stack::Stacks;
use crate::reconcile::stack::providers::{containers_of, made_by};

impl Context<'_> {
    /// Returns the other service of this host that creates `resource`, and true if the service
    /// `name` can still wait for its run in this pass.
    pub fn provider(&self, name: &str, resource: &str) -> Option<(String, bool)> {
        let mut others = self.config.here().filter(|other| other.name.as_str() != name);
        let provider = others.find(|other| self.provides(other, resource))?.name.to_string();
        let can_wait = self.queue.is_pending(&provider) && !self.queue.is_deadlocked(name);
        Some((provider, can_wait))
    }

    fn provides(&self, service: &Service, resource: &str) -> bool {
        if let Some(cached) = self.provided.borrow().get(service.name.as_str()) {
            return cached.contains(resource);
        }
        let stacks = Stacks::resolve(service, &self.resolver, &self.state, None, self.clients);
        let mut resources = BTreeSet::new();
        // A service that does not resolve creates nothing in this pass.
        for stack in stacks.iter().flat_map(|stacks| &stacks.list) {
            resources.extend(made_by(stack));
            resources.extend(containers_of(stack.model()));
        }
        let provides = resources.contains(resource);
        self.provided.borrow_mut().insert(service.name.to_string(), resources);
        provides
    }
}
