//! What a run can find out about the other services that have a part in a site: what git is about to
//! change there, and what has changed there lately. Changes nothing.

use std::collections::BTreeMap;

use crate::run::behind::behind_in;
use crate::run::scope::RunScope;
use crate::run::targets::other_services;
pub use crate::run::targets::other_services::all;
use crate::sites::are_checked;
use crate::sites::named;
use renew_clients::docker::engine::Container;
use renew_core::config::Service;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{Desired, ServiceKey};
use renew_core::decide::sites::Site;
use renew_core::state::Record;
use renew_core::state::runs::compared::Compared;
use renew_stacks::model::network::hosts::HostNames;
use renew_stacks::model::views::ServiceView;
use renew_stacks::stack::{Stack, Stacks};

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
        Some(is_named && are_checked(&other.with_settings(blocks)))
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

/// Returns true if the release in a `record` names one of these `hosts`, which are outside it. Many
/// stacks have a `db`, and each means its own.
pub fn names_outside(record: &Record, mut hosts: HostNames) -> bool {
    let definitions = || record.services().map(|(key, it)| (key, ServiceView::recorded(it)));
    for (key, definition) in definitions() {
        hosts = hosts.without(&HostNames::declared(&key.service, [definition], []));
    }
    definitions().any(|(_, definition)| hosts.are_in_definition(definition))
}
