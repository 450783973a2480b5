//! The list of the parts of a target that wait, with their reasons.

use std::collections::{BTreeMap, BTreeSet};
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

/// The waits of a run. Each waiter has at least one reason.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WaitList(BTreeMap<Waiter, BTreeSet<Why>>);

impl WaitList {
    /// The list in which nothing waits.
    pub const EMPTY: &WaitList = &WaitList(BTreeMap::new());

    /// Adds a wait, in place of one of the same kind.
    pub fn add(&mut self, waiter: Waiter, why: Why) {
        self.remove(&waiter, &why);
        self.0.entry(waiter).or_default().insert(why);
    }

    /// Lets a compose service wait for all that another waits for.
    pub fn pass_on(&mut self, from: &ServiceKey, to: &ServiceKey) {
        let reasons = self.0.get(&Waiter::ComposeService(from.clone())).cloned();
        for why in reasons.into_iter().flatten() {
            self.add(Waiter::ComposeService(to.clone()), why);
        }
    }

    /// Removes the wait for this kind of reason.
    pub fn remove(&mut self, waiter: &Waiter, why: &Why) {
        let Some(reasons) = self.0.get_mut(waiter) else { return };
        reasons.retain(|it| discriminant(it) != discriminant(why));
        if reasons.is_empty() {
            self.0.remove(waiter);
        }
    }

    /// Removes all waits for this kind of reason.
    pub fn remove_everywhere(&mut self, why: &Why) {
        for waiter in Vec::from_iter(self.0.keys().cloned()) {
            self.remove(&waiter, why);
        }
    }

    /// Returns true if nothing waits.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The reason for which a compose service waits: its own, or else that of all.
    pub fn of(&self, key: &ServiceKey) -> Option<&Why> {
        self.own(key).or_else(|| self.of_all())
    }

    /// The first reason that names this compose service.
    pub fn own(&self, key: &ServiceKey) -> Option<&Why> {
        self.0.get(&Waiter::ComposeService(key.clone()))?.first()
    }

    /// The reason for which every change waits.
    pub fn of_all(&self) -> Option<&Why> {
        self.0.get(&Waiter::All)?.first()
    }

    /// The compose services that wait for a reason of their own, each with the first.
    pub fn compose_services(&self) -> impl Iterator<Item = (&ServiceKey, &Why)> {
        self.0.iter().filter_map(|(waiter, reasons)| match waiter {
            Waiter::ComposeService(key) => Some((key, reasons.first()?)),
            Waiter::All | Waiter::ImageOf(_) | Waiter::File(_) => None,
        })
    }

    /// Whether the planner may change anything.
    pub fn changes(&self) -> Changes {
        self.of_all().map_or(Changes::Allowed, |why| Changes::Deferred(why.to_string()))
    }

    /// Returns a copy with the waits of `other` too.
    pub fn with(&self, other: &WaitList) -> WaitList {
        let mut both = self.clone();
        for (waiter, why) in other.iter() {
            both.0.entry(waiter.clone()).or_default().insert(why.clone());
        }
        both
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Waiter, &Why)> {
        self.0.iter().flat_map(|(waiter, reasons)| reasons.iter().map(move |why| (waiter, why)))
    }

    /// The compose services of which only the image waits.
    pub fn images(&self) -> impl Iterator<Item = &ServiceKey> {
        self.iter().filter_map(|(waiter, _)| match waiter {
            Waiter::ImageOf(key) => Some(key),
            Waiter::All | Waiter::ComposeService(_) | Waiter::File(_) => None,
        })
    }

    /// The paths that wait.
    pub fn files(&self) -> impl Iterator<Item = &String> {
        self.iter().filter_map(|(waiter, _)| match waiter {
            Waiter::File(path) => Some(path),
            Waiter::All | Waiter::ComposeService(_) | Waiter::ImageOf(_) => None,
        })
    }
}
