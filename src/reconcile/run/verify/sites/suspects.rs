//! Decides whether a change is the one suspect for a silent site. Changes nothing.
//!
//! Only then does it go back. Otherwise it stays, and the site is lost unless it answers in time
//! (`finish::lost_sites`).
//!
//! The *way* to a site is its proxy, its logins and its servers, each with what it needs. If the change
//! is not in the site's stack, all of that stack counts. Anything on the way that is no part of the
//! change is a suspect too, if it has stopped, restarted or changed since the site answered, or if renew
//! still has to change it. If one commit gives `shop` another port and the Caddyfile another upstream,
//! for example, neither works until both runs are through. So is a container of another stack that has
//! to join the network of a replaced one again.
//!
//! The last suspect is a proxy such as nginx, which looks the name of `web` up only when it starts.
//! The new `web` may be good, and a rollback might only give it a third address. An old address explains
//! only a timeout or the status 502, 503 or 504. If another container has got that address, it explains
//! any reply. A proxy that reads its sites from labels learns each new address. The proxy of a listed
//! site is taken to keep old ones, unless its name, image or arguments mention Caddy or Traefik.

use std::collections::BTreeSet;

use super::watched::{OwedBy, Watched};
use crate::observe::listeners::provider_of;
use crate::run::behind::behind;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::run::sites::others::{self, OthersInGit};
use crate::sites::changes::changed_since;
use crate::sites::named::{Source, StackSite};
use crate::sites::proxies::Proxies;
use renew_base::problem::Problem;
use renew_base::sys::net::ports::inside::listens;
use renew_clients::docker::engine::{Container, Inspected, State};
use renew_core::config::Service;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::proxy_programs::{self, Lookup};
use renew_core::decide::sites::Reply;
use renew_core::state::record::sites::{AnsweredSite, ContainerAddress, SitesBefore};
use renew_core::state::runs::running_change::RunningChange;
use renew_stacks::model::network::hosts::HostNames;

/// The facts from which the other suspects beside one change are found.
pub struct Suspects<'a> {
    pub scope: RunScope<'a>,
    pub plan: &'a Plan,
    pub proxies: &'a Proxies,
    pub before: &'a SitesBefore,
    /// The compose services of the change, and those that the run has restarted for it.
    pub own: Keys,
    pub in_git: &'a mut OthersInGit,
}

impl<'a> Suspects<'a> {
    /// Returns true if something besides the change may have silenced a site.
    pub fn exist(&mut self, watched: &Watched) -> Result<bool, Problem> {
        let (named, Some(before)) = (&watched.named, watched.before()) else { return Ok(false) };
        let (scope, proxies) = (self.scope, self.proxies);
        let (mut way, mut changing) = (behind(self.plan, watched.front()), Keys::new());
        let owner = others::owner_of(scope, &before.proxy).map(|(other, _)| other.name.as_str());
        let logins = watched.logins.iter().map(|it| (it.service.as_str(), &it.key));
        for (name, front) in logins.chain(owner.zip(Some(&before.proxy))) {
            let Some(other) = self.other(name) else { continue };
            way.extend(self.in_git.parts_of(scope, other, front, &proxies.containers));
            let Some(keys) = self.changing_in(other) else { return Ok(true) };
            changing.extend(keys);
        }
        if let Some(other) = self.other(&before.service) {
            if self.in_git.names(scope, other, &named.site) == Some(false) {
                return Ok(true);
            }
            let Some(keys) = self.changing_in(other) else { return Ok(true) };
            changing.extend(keys);
        }
        let is_elsewhere = !matches!(watched.owed_by, OwedBy::OwnStack(_));
        let is_on_way = |key: &ServiceKey| {
            (way.contains(key) || is_elsewhere && key.project == named.project)
                && !self.own.contains(key)
        };
        let mut front = watched.front().filter(is_on_way);
        if changing.iter().any(is_on_way)
            || front.any(|key| proxies.containers_of(&key).next().is_none())
            || !joining(scope, self.plan, &(&way & &self.own)).is_empty()
            || self.has_removed_proxy(named, before)
        {
            return Ok(true);
        }
        for container in &proxies.containers {
            let is_suspect = match is_on_way(&container.key()) || self.is_named_by(named, container)
            {
                true => self.is_disturbed(container, watched, before)?,
                false => self.is_cut_off(container, before)?,
            };
            if is_suspect {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The service of this `name`, unless it is that of the change.
    fn other(&self, name: &str) -> Option<&'a Service> {
        self.scope.cx.config.service(name).filter(|_| name != self.scope.name())
    }

    /// The compose services of an `other` service whose change is to come, is under way, or has ended
    /// since the sites were asked. `None` if its record cannot be read, so that any of them may.
    fn changing_in(&mut self, other: &Service) -> Option<Keys> {
        let (name, state) = (other.name.as_str(), &self.scope.cx.state);
        let record = state.record(name).ok()?;
        let mut changing = self.in_git.coming_changes(self.scope, other);
        let begun = RunningChange::of(state, name).filter(RunningChange::has_begun);
        changing.extend(begun.into_iter().flat_map(|change| change.changing));
        changing.extend(record.data.stopped.iter().cloned());
        let recent = changed_since(state, name, &record, self.before.at);
        changing.extend(recent.into_iter().flat_map(|change| change.keys));
        let is_open = |key: &ServiceKey| record.attempt(key).is_some_and(|attempt| !attempt.ended);
        changing.extend(record.services().map(|(key, _)| key).filter(is_open));
        Some(changing)
    }

    /// Returns true if the change has removed the proxy on purpose, and put no other in its place.
    fn has_removed_proxy(&self, named: &StackSite, before: &AnsweredSite) -> bool {
        let wanted = self.plan.target.effective().service(&before.proxy);
        let mut endpoints = self.proxies.endpoints_for(named, None).into_iter();
        self.own.contains(&before.proxy)
            && wanted.is_none_or(|it| it.replicas == 0)
            && !endpoints.any(|it| self.own.contains(&it.proxy.key()))
    }

    /// Returns true if this service calls a `container` of another in a network of the site, as it may a
    /// shared database.
    fn is_named_by(&self, named: &StackSite, container: &Container) -> bool {
        let record = &self.plan.observation.record;
        let hosts = HostNames::declared(&container.compose_service, [], [container]);
        record.projects.contains_key(&named.project)
            && !self.own.contains(&container.key())
            && self.proxies.shares_network(named, container)
            && others::names_outside(record, hosts)
    }

    /// Returns true if a `container` has stopped, failed or started since the site answered.
    fn is_disturbed(
        &self,
        container: &Container,
        watched: &Watched,
        before: &AnsweredSite,
    ) -> Result<bool, Problem> {
        let id = &container.id.0;
        let has_worked = before.containers.contains(id)
            || before.proxy_container == *id
            || watched.logins.iter().any(|login| login.containers.contains(id));
        let Some(seen) = self.scope.cx.clients.engine()?.inspect(&container.id)? else {
            return Ok(true);
        };
        // A list makes the whole stack its servers, with workers that end and start again by design.
        if let (OwedBy::OwnStack(_), Source::List) = (&watched.owed_by, watched.named.source)
            && container.project == watched.named.project
            && (seen.state == State::Restarting || seen.has_process() && !listens(id, seen.pid))
        {
            return Ok(false);
        }
        // The health of its own stack may suffer from the change.
        let is_own_stack = self.own.iter().any(|key| key.project == container.project);
        let works =
            if is_own_stack { container.state == State::Running } else { container.is_working() };
        Ok(has_worked && !works || seen.started_at.max(seen.finished_at) > Some(self.before.at))
    }

    /// Returns true if a `container` is still in the network of one that the change has replaced.
    fn is_cut_off(&self, container: &Container, before: &AnsweredSite) -> Result<bool, Problem> {
        if container.state != State::Running || !container.networks.is_empty() {
            return Ok(false);
        }
        let is_gone = |id: &str| {
            before.containers.contains(id) && self.proxies.containers.iter().all(|it| it.id.0 != id)
        };
        let seen = self.scope.cx.clients.engine()?.inspect(&container.id)?;
        Ok(seen.is_some_and(|seen| provider_of(&seen).is_some_and(is_gone)))
    }

    /// Returns a container if it works, and has run without a break since the sites were asked.
    fn undisturbed(&self, id: &str) -> Result<Option<Inspected>, Problem> {
        let listed = self.proxies.containers.iter().find(|it| it.id.as_str() == id);
        let Some(listed) = listed.filter(|it| it.is_working()) else { return Ok(None) };
        let seen = self.scope.cx.clients.engine()?.inspect(&listed.id)?;
        Ok(seen.filter(|seen| seen.started_at <= Some(self.before.at)))
    }

    /// Says which container in front of a site may still call an address that the change has ended.
    pub fn outdated_address(
        &self,
        named: &StackSite,
        answered: &AnsweredSite,
        reply: Reply,
    ) -> Result<Option<String>, Problem> {
        // An old address leads nowhere, or to another container, which may reply anything.
        let fits = |old: &ContainerAddress| {
            let mut taken = self.proxies.containers.iter().flat_map(Container::addresses);
            reply.is_unreached() || taken.any(|address| address == old.address)
        };
        let proxy = self.proxies.containers_of(&answered.proxy);
        let is_upstream = |key: &ServiceKey| key.project == named.project && *key != answered.proxy;
        for front in proxy.chain(self.proxies.servers_of(named)) {
            let mut upstreams = self.before.addresses.iter().filter(|old| is_upstream(&old.key));
            let moved = upstreams.find(|old| self.has_moved(old, front) && fits(old));
            let Some(moved) = moved else { continue };
            let Some(seen) = self.undisturbed(front.id.as_str())? else { continue };
            // A proxy that reads labels learns each address. Of the others, only some are known to.
            let lookups = mentioned_by(&seen);
            let may_keep = match front.belongs_to(&answered.proxy) {
                true => {
                    named.source == Source::List && !lookups.contains(&Lookup::ForEachConnection)
                }
                false => lookups.contains(&Lookup::AtStart),
            };
            if may_keep {
                let (name, other) = (&moved.key.service, &front.name);
                return Ok(Some(format!(
                    "{name} has a new address, and {other} may have kept the old one: run `docker restart {other}`"
                )));
            }
        }
        Ok(None)
    }

    /// Returns true if a compose service has lost an `old` address in a network that it still
    /// shares with the container in `front`.
    fn has_moved(&self, old: &ContainerAddress, front: &Container) -> bool {
        let networks = self.proxies.containers_of(&old.key).flat_map(|it| &it.networks);
        let now = Vec::from_iter(
            networks.filter(|it| it.name == old.network).flat_map(|it| &it.addresses),
        );
        front.networks.iter().any(|network| network.name == old.network)
            && !now.is_empty()
            && !now.contains(&&old.address)
    }
}

/// The other services that share a namespace of these compose services, and so have to join them again.
pub fn joining(scope: RunScope<'_>, plan: &Plan, keys: &Keys) -> BTreeSet<String> {
    let containers = keys.iter().flat_map(|key| plan.observation.containers_of(key));
    let sharing = containers.flat_map(|it| scope.cx.worktree.ownership().dependents(&it.name));
    sharing.filter(|other| other != scope.name()).collect()
}

/// The lookups of the proxies that the name, the image or the arguments of a container mention.
fn mentioned_by(container: &Inspected) -> Vec<Lookup> {
    let texts = [&container.name, &container.image_ref].into_iter().chain(&container.arguments.0);
    proxy_programs::mentioned_in(texts.map(String::as_str))
}
