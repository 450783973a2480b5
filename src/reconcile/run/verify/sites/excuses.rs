//! Finds the reasons for which a silent site proves nothing against a change. Changes nothing.
//!
//! An excuse only keeps a change from being rolled back. The site still owes its answer (`sites::debts`).
//!
//! An answer needs two parties, the proxy and the site's own stack, and a change is to blame only if
//! the other party has stayed as it was. A party is disturbed if one of its containers has stopped or
//! restarted, or if it changes too. That includes a change that is still to come: if one commit gives
//! `shop` another port and the Caddyfile another upstream, neither works until both runs are through.
//! The proxy is its own container with what that needs, and not its whole stack. A login in another stack
//! is a further party.
//!
//! The last excuse is a proxy such as nginx, which looks the name of `web` up only when it starts.
//! The new `web` may be good, and a rollback might only give it a third address.
//!
//! An old address explains only a timeout or the status 502, 503 or 504. If another container has
//! got that address, it explains any reply. A proxy that reads its sites from labels learns each
//! new address. The proxy of a listed site is taken to keep old ones, unless its name, image or
//! arguments mention Caddy or Traefik.

use super::watched::{OwedBy, Watched};
use crate::config::Service;
use crate::decide::needs::Keys;
use crate::decide::plan::ServiceKey;
use crate::decide::proxy_programs::{self, Lookup};
use crate::decide::sites::Reply;
use crate::docker::engine::{Container, Inspected, State};
use crate::problem::Problem;
use crate::reconcile::run::plan::Plan;
use crate::reconcile::run::scope::RunScope;
use crate::reconcile::run::sites::is_changing;
use crate::reconcile::run::sites::others::{self, OthersInGit};
use crate::reconcile::sites::named::{Source, StackSite};
use crate::reconcile::sites::proxies::{Proxies, is_at_rest};
use crate::state::Record;
use crate::state::record::sites::{AnsweredSite, ContainerAddress, Login, SitesBefore};
use crate::state::runs::running_change::RunningChange;

/// The facts from which the excuses of one change are found.
pub struct Excuses<'a> {
    pub scope: RunScope<'a>,
    pub plan: &'a Plan,
    pub proxies: &'a Proxies,
    pub before: &'a SitesBefore,
    /// The compose services of the change.
    pub changed: &'a Keys,
    pub in_git: &'a mut OthersInGit,
}

impl Excuses<'_> {
    /// Returns true if the silence of a site is excused, however long it lasts.
    pub fn cover(&mut self, watched: &Watched) -> Result<bool, Problem> {
        let (named, Some(before)) = (&watched.named, watched.before()) else { return Ok(false) };
        let is_app_disturbed = match watched.owed_by {
            OwedBy::OwnStack(_) => self.lacks_a_server(named, before),
            _ => self.is_disturbed(named, before)?,
        };
        if is_app_disturbed || self.is_proxy_disturbed(named, before)? {
            return Ok(true);
        }
        for login in watched.logins.iter().filter(|it| it.key.project != named.project) {
            if self.is_login_disturbed(login)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns true if a login is no part of this change, and has not stayed as it was.
    fn is_login_disturbed(&mut self, login: &Login) -> Result<bool, Problem> {
        if self.changed.iter().any(|key| key.project == login.key.project) {
            return Ok(false);
        }
        for id in &login.containers {
            if self.undisturbed(id)?.is_none() {
                return Ok(true);
            }
        }
        let other = self.scope.cx.config.service(&login.service);
        let Some(other) = other.filter(|_| login.service != self.scope.name()) else {
            return Ok(false);
        };
        let record = self.scope.cx.state.record(&login.service).unwrap_or_default();
        Ok(self.changes_behind(&login.key, other, &record))
    }

    /// Returns true if a compose service that may serve a site has worked before the change, and
    /// somebody has stopped it since.
    fn lacks_a_server(&self, named: &StackSite, answered: &AnsweredSite) -> bool {
        let has_stopped = |it: &Container| is_at_rest(it) && answered.containers.contains(&it.id.0);
        self.proxies
            .servers_of(named)
            .any(|it| has_stopped(it) && !self.changed.contains(&it.key()))
    }

    /// Returns true if the stack of a site, which is no part of this change, has not stayed as it
    /// was, or git no longer names the site.
    fn is_disturbed(
        &mut self,
        named: &StackSite,
        answered: &AnsweredSite,
    ) -> Result<bool, Problem> {
        for id in &answered.containers {
            if self.undisturbed(id)?.is_none() {
                return Ok(true);
            }
        }
        let other = self.scope.cx.config.service(&answered.service);
        let Some(other) = other.filter(|_| answered.service != self.scope.name()) else {
            return Ok(false);
        };
        let record = self.scope.cx.state.record(&answered.service);
        let to_change = self.in_git.coming_changes(self.scope, other);
        Ok(record.is_ok_and(|it| it.at > Some(self.before.at))
            || to_change.iter().any(|key| key.project == named.project)
            || self.in_git.names(self.scope, other, &named.site) == Some(false))
    }

    /// Returns true if another service is being changed.
    pub fn is_changing(&self, service: &str) -> bool {
        service != self.scope.name()
            && self.scope.cx.state.record(service).is_ok_and(|it| is_changing(&it))
    }

    /// Returns true if the proxy of a site is no part of this change, and has not stayed as it was.
    fn is_proxy_disturbed(
        &mut self,
        named: &StackSite,
        answered: &AnsweredSite,
    ) -> Result<bool, Problem> {
        let proxy = &answered.proxy;
        if self.changed.iter().any(|key| key.project == proxy.project) {
            // The change itself may have restarted the proxy, or put another in its place.
            let is_wanted =
                self.plan.target.effective().service(proxy).is_some_and(|it| it.replicas > 0);
            let endpoints = self.proxies.endpoints_for(named, None);
            let is_part = is_wanted && self.changed.contains(proxy)
                || endpoints.iter().any(|endpoint| self.changed.contains(&endpoint.proxy.key()));
            let runs = self.proxies.containers_of(proxy).any(|it| it.state == State::Running);
            return Ok(!is_part && !runs);
        }
        if self.undisturbed(&answered.proxy_container)?.is_none() {
            return Ok(true);
        }
        let Some((other, record)) = others::owner_of(self.scope, proxy) else { return Ok(false) };
        Ok(self.changes_behind(proxy, other, &record))
    }

    /// Returns true if a proxy or a login in `front`, or something that it needs, changes around the
    /// time of this change. It belongs to an `other` service with this `record`.
    fn changes_behind(&mut self, front: &ServiceKey, other: &Service, record: &Record) -> bool {
        let (name, state) = (other.name.as_str(), &self.scope.cx.state);
        let parts = self.in_git.parts_of(self.scope, other, front, &self.proxies.containers);
        // Collect the compose services whose change is to come, is under way, or is over.
        let mut changing = self.in_git.coming_changes(self.scope, other);
        let begun = RunningChange::of(state, name).filter(RunningChange::has_begun);
        changing.extend(begun.into_iter().flat_map(|change| change.changing));
        changing.extend(record.data.stopped.iter().cloned());
        let recent = others::changed_since(state, name, record, self.before.at);
        changing.extend(recent.into_iter().flat_map(|change| change.keys));
        let is_open = |key| record.attempt(key).is_some_and(|attempt| !attempt.ended);
        if parts.iter().any(|key| changing.contains(key) || is_open(key)) {
            return true;
        }
        // A part has been replaced without a new release, as in a rollback.
        let mut containers = parts.iter().flat_map(|key| self.proxies.containers_of(key));
        containers.any(|it| it.created > Some(self.before.at))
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

/// The lookups of the proxies that the name, the image or the arguments of a container mention.
fn mentioned_by(container: &Inspected) -> Vec<Lookup> {
    let texts = [&container.name, &container.image_ref].into_iter().chain(&container.arguments.0);
    proxy_programs::mentioned_in(texts.map(String::as_str))
}
