//! Finds the service that creates a network, volume or container which another service needs.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use super::Context;
use crate::config::Service;
use crate::reconcile::stack::providers::{containers_of, made_by};
use crate::reconcile::stack::{Stack, Stacks};
use crate::sys::env;

/// What is known in one pass.
#[derive(Debug, Default)]
pub struct Providers {
    /// By service, what it makes: as `network NAME`, `volume NAME` and `container NAME`, by the engine's
    /// names.
    makes: RefCell<BTreeMap<String, BTreeSet<String>>>,
}

impl Context<'_> {
    /// The other service of this host that makes something, and whether its turn in this pass is still to
    /// come.
    pub fn provider(&self, name: &str, what: &str) -> Option<(String, bool)> {
        let here = [env::hostname()];
        let others = self.services().iter().filter(|other| other.name.as_str() != name);
        let maker = others.filter(|other| other.runs_on(&here)).find(|other| {
            let known = self
                .providers
                .makes
                .borrow()
                .get(other.name.as_str())
                .map(|all| all.contains(what));
            known.unwrap_or_else(|| self.made_by_service(other).contains(what))
        })?;
        let maker = maker.name.to_string();
        let comes = self.queue.is_pending(&maker) && !self.queue.is_deadlocked(name);
        Some((maker, comes))
    }

    fn made_by_service(&self, other: &Service) -> BTreeSet<String> {
        let stacks = Stacks::resolve(other, &self.resolver, &self.state, None, self.clients);
        let all = |stack: &Stack| -> Vec<String> {
            made_by(stack).into_iter().chain(containers_of(stack.model())).collect()
        };
        let made = stacks.map(|stacks| stacks.list.iter().flat_map(all).collect());
        // What does not resolve makes nothing now.
        let made: BTreeSet<String> = made.unwrap_or_default();
        self.providers.makes.borrow_mut().insert(other.name.to_string(), made.clone());
        made
    }
}
