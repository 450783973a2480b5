//! Finds the service that creates a network, volume or container which another service needs.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use super::Context;
use crate::config::Service;
use crate::reconcile::stack::Stacks;
use crate::reconcile::stack::providers::{containers_of, made_by};
use crate::sys::env;

/// Cache of the resources that each service creates, for one pass.
#[derive(Debug, Default)]
pub struct Providers {
    /// By service: `network NAME`, `volume NAME` and `container NAME`, with the engine's names.
    resources: RefCell<BTreeMap<String, BTreeSet<String>>>,
}

impl Context<'_> {
    /// Returns the other service of this host that creates `resource`, and true if the service
    /// `name` can still wait for its run in this pass.
    pub fn provider(&self, name: &str, resource: &str) -> Option<(String, bool)> {
        let here = [env::hostname()];
        let provider = self.services().iter().find(|other| {
            other.name.as_str() != name && other.runs_on(&here) && self.provides(other, resource)
        })?;
        let provider = provider.name.to_string();
        let can_wait = self.queue.is_pending(&provider) && !self.queue.is_deadlocked(name);
        Some((provider, can_wait))
    }

    fn provides(&self, service: &Service, resource: &str) -> bool {
        if let Some(cached) = self.providers.resources.borrow().get(service.name.as_str()) {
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
        self.providers.resources.borrow_mut().insert(service.name.to_string(), resources);
        provides
    }
}
