//! What a run can find out about the other services that have a part in a site: what git is about to
//! change there, and what has changed there lately. Changes nothing.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};

use crate::config::Service;
use crate::decide::needs::Keys;
use crate::decide::plan::{Desired, ServiceKey};
use crate::decide::sites::Site;
use crate::docker::engine::Container;
use crate::reconcile::run::behind::behind_in;
use crate::reconcile::run::scope::RunScope;
use crate::reconcile::run::targets::other_services;
pub use crate::reconcile::run::targets::other_services::all;
use crate::reconcile::sites::named;
use crate::stacks::stack::{Stack, Stacks};
use crate::state::runs::compared::Compared;
use crate::state::{History, Record, Release, StateDir, releases};

/// What the target commit declares for other services, by name; `None` if it does not resolve.
#[derive(Default)]
pub struct OthersInGit(BTreeMap<String, Option<(Stacks, Desired)>>);

impl OthersInGit {
    /// The compose services that the target commit changes in an `other` service, beyond their images,
    /// unless a run has dealt with that. What such a run has failed with or left undone is not coming.
    pub fn coming_changes(&mut self, scope: RunScope<'_>, other: &Service) -> Keys {
        let (cx, name) = (scope.cx, other.name.as_str());
        let is_dealt_with = Compared::of(&cx.state, name).is_some_and(|compared| match &cx.head {
            Some(head) => head.upholds(name, &compared),
            None => compared.tree == cx.target.tree,
        });
        let Some(record) = cx.state.record(name).ok().filter(|_| !is_dealt_with) else {
            return Keys::new();
        };
        let Some((stacks, desired)) = self.resolve(scope, other) else { return Keys::new() };
        let differs = |key: &ServiceKey| match (record.service(key), desired.service(key)) {
            (Some(old), Some(new)) => {
                stacks.comparable_hash(key, old) != new.definition
                    && old.compared_sha256() != new.definition
                    || (&old.files, old.replicas) != (&new.files, new.replicas)
            }
            _ => true,
        };
        let keys =
            record.services().map(|(key, _)| key).chain(desired.services().map(|(key, _)| key));
        keys.filter(differs).collect()
    }

    /// Says whether the target commit names a `site` for an `other` service, and has its check on.
    /// Returns `None` if that service does not resolve.
    pub fn names(&mut self, scope: RunScope<'_>, other: &Service, site: &Site) -> Option<bool> {
        let (stacks, _) = self.resolve(scope, other)?;
        let blocks = stacks.settings.as_ref().map_or(&[][..], |it| &it.blocks);
        let is_named = named::of_stacks(&stacks.list, blocks).iter().any(|it| it.site == *site);
        Some(is_named && other.with_settings(blocks).host_settings.verifies_sites())
    }

    /// Finds the other service for which the target commit names a `site`, with its check on.
    pub fn heir_of<'a>(&mut self, scope: RunScope<'a>, site: &Site) -> Option<&'a str> {
        let heir = all(scope).find(|other| self.names(scope, other, site) == Some(true))?;
        Some(heir.name.as_str())
    }

    /// The `proxy` or login of an `other` service with all that it needs there, such as a filter for the
    /// engine's socket. A sidecar in its stack is not among them.
    pub fn parts_of(
        &mut self,
        scope: RunScope<'_>,
        other: &Service,
        proxy: &ServiceKey,
        containers: &[Container],
    ) -> Keys {
        let Some((stacks, desired)) = self.resolve(scope, other) else {
            return [proxy.clone()].into();
        };
        let own = containers.iter().filter(|it| desired.service(&it.key()).is_some());
        behind_in(stacks, desired, own, [proxy.clone()])
    }

    /// The stacks that the target commit has for each other service that resolves.
    pub fn all_stacks<'a>(&'a mut self, scope: RunScope<'a>) -> Vec<(&'a Service, &'a [Stack])> {
        for other in all(scope) {
            self.resolve(scope, other);
        }
        let stacks = |other: &Service| Some(&self.0.get(other.name.as_str())?.as_ref()?.0.list[..]);
        all(scope).filter_map(|other| Some((other, stacks(other)?))).collect()
    }

    /// Resolves another service at the target commit, at most once. One that does not resolve will
    /// not change.
    fn resolve(&mut self, scope: RunScope<'_>, other: &Service) -> Option<&(Stacks, Desired)> {
        let resolve = || other_services::resolve(scope, other);
        self.0.entry(other.name.to_string()).or_insert_with(resolve).as_ref()
    }
}

/// Finds the other service whose release has a compose service, and its record.
pub fn owner_of<'a>(scope: RunScope<'a>, key: &ServiceKey) -> Option<(&'a Service, Record)> {
    all(scope).find_map(|other| {
        let record = scope.cx.state.record(other.name.as_str()).ok()?;
        record.service(key).is_some().then_some((other, record))
    })
}

/// The difference between the present release of a service and an earlier one.
pub struct RecentChange {
    /// The compose services that have another version, or have come or gone.
    pub keys: Keys,
    /// The earlier release, if that is still kept.
    pub from: Option<Release>,
}

/// Finds what the releases of a `service` have changed since the time `at`. Healing is no change, and
/// neither is one that was rolled back.
pub fn changed_since(
    state: &StateDir,
    service: &str,
    record: &Record,
    at: DateTime<Utc>,
) -> Option<RecentChange> {
    record.at.filter(|written| *written > at)?;
    // The history lacks a release until its run has ended.
    let released = History::read_status(state, service).unwrap_or_default().released;
    let is_older = |id| released.get(&id).is_some_and(|since| *since <= at);
    if is_older(record.release) {
        return None;
    }
    let mut keys: Keys = record.services().map(|(key, _)| key).collect();
    let earlier = releases::load(state, service).into_iter().rfind(|it| is_older(it.id));
    if let Some(earlier) = &earlier {
        keys.extend(earlier.services().map(|(key, _)| key));
        keys.retain(|key| {
            earlier.service(key).zip(record.service(key)).is_none_or(|(old, new)| !old.runs_as(new))
        });
    }
    Some(RecentChange { keys, from: earlier })
}
