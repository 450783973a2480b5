//! The list of the parts of a target that wait, with their reasons.

use std::collections::BTreeSet;
use std::mem::discriminant;

use super::why::Why;
use crate::decide::plan::{Changes, ServiceKey};

/// The part of a target that waits.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Waiter {
    /// Every change of the service.
    All,
    /// Every change of one compose service.
    ComposeService(ServiceKey),
    /// Only the moved tag of a compose service. It gets its other changes on the image that it has.
    ImageOf(ServiceKey),
    /// A path of the working tree.
    File(String),
}

/// The waits of a run.
#[derive(Default)]
pub struct WaitList(BTreeSet<(Waiter, Why)>);

impl WaitList {
    /// Adds a wait, in place of one of the same kind.
    pub fn add(&mut self, waiter: Waiter, why: Why) {
        self.remove(&waiter, &why);
        self.0.insert((waiter, why));
    }

    /// Lets a compose service wait for all that another waits for.
    pub fn pass_on(&mut self, from: &ServiceKey, to: &ServiceKey) {
        let from = Waiter::ComposeService(from.clone());
        for (_, why) in self.0.clone().into_iter().filter(|(waiter, _)| *waiter == from) {
            self.add(Waiter::ComposeService(to.clone()), why);
        }
    }

    /// Removes the wait for this kind of reason.
    pub fn remove(&mut self, waiter: &Waiter, why: &Why) {
        self.0.retain(|(who, what)| who != waiter || discriminant(what) != discriminant(why));
    }

    /// The reason for which every change waits.
    pub fn of_all(&self) -> Option<&Why> {
        self.0.iter().find(|(waiter, _)| *waiter == Waiter::All).map(|(_, why)| why)
    }

    /// The same in the planner's terms.
    pub fn changes(&self) -> Changes {
        self.of_all().map_or(Changes::Allowed, |why| Changes::Deferred(why.to_string()))
    }

    /// Returns a copy with the waits of `other` too.
    pub fn with(&self, other: &WaitList) -> WaitList {
        WaitList(&self.0 | &other.0)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &(Waiter, Why)> {
        self.0.iter()
    }

    /// The compose services of which only the image waits.
    pub fn images(&self) -> impl Iterator<Item = &ServiceKey> {
        self.0.iter().filter_map(|(waiter, _)| match waiter {
            Waiter::ImageOf(key) => Some(key),
            Waiter::All | Waiter::ComposeService(_) | Waiter::File(_) => None,
        })
    }

    /// The paths that wait.
    pub fn files(&self) -> impl Iterator<Item = &String> {
        self.0.iter().filter_map(|(waiter, _)| match waiter {
            Waiter::File(path) => Some(path),
            Waiter::All | Waiter::ComposeService(_) | Waiter::ImageOf(_) => None,
        })
    }
}
