//! Finds the reasons for which a silent site proves nothing against a change. Changes nothing.
//!
//! An answer needs two parties, the proxy and the site's own stack, and a change is to blame only if
//! the other party has stayed as it was. A party is disturbed if one of its containers has stopped or
//! restarted, or if its service changes too. That includes a change that is still to come: if one
//! commit gives `shop` another port and the Caddyfile another upstream, neither works until both
//! runs are through.
//!
//! The last excuse is a proxy such as nginx, which looks the name of `web` up only when it starts.
//! The new `web` may be good, and a rollback might only give it a third address.

use std::collections::BTreeMap;

use crate::config::Service;
use crate::decide::needs::Keys;
use crate::decide::plan::{Changes, Desired, ServiceKey};
use crate::decide::sites::{Reply, Site};
use crate::docker::engine::{Container, Inspected, State};
use crate::problem::Problem;
use crate::reconcile::run::plan::Plan;
use crate::reconcile::run::scope::RunScope;
use crate::reconcile::run::sites::is_changing;
use crate::reconcile::sites::named::{self, Source, StackSite};
use crate::reconcile::sites::proxies::Proxies;
use crate::secrets;
use crate::stacks::stack::Stacks;
use crate::stacks::stack::desired::read_desired;
use crate::stacks::stack::secrets::of_service;
use crate::state::Record;
use crate::state::record::sites::{AnsweredSite, ContainerAddress, SitesBefore};
use crate::state::runs::compared::Compared;

/// The proxies that look a name up for each connection.
const FOLLOWS_ADDRESSES: &[&str] = &["caddy", "traefik"];
/// The programs that by default do so only at their start.
const KEEPS_ADDRESSES: &[&str] = &["nginx", "openresty", "haproxy"];

/// What the target commit declares for other services, by name; `None` if it does not resolve.
pub type GitChanges = BTreeMap<String, Option<(Stacks, Desired)>>;

/// The facts from which the excuses of one change are found.
pub struct Excuses<'a> {
    pub scope: RunScope<'a>,
    pub plan: &'a Plan,
    pub proxies: &'a Proxies,
    pub before: &'a SitesBefore,
    /// The compose services of the change.
    pub changed: &'a Keys,
    pub git_changes: &'a mut GitChanges,
}

impl Excuses<'_> {
    /// Returns the excuse, in words, for an owed site whose last reply was `reply`.
    pub fn find(
        &mut self,
        named: &StackSite,
        answered: &AnsweredSite,
        reply: Reply,
    ) -> Result<Option<String>, Problem> {
        if self.is_proxy_disturbed(named, answered)? {
            let why =
                "its proxy has stopped or is changing, so that does not count against this change";
            return Ok(Some(why.to_owned()));
        }
        self.outdated_address(named, answered, reply)
    }

    /// Returns true if the stack of a site, which is no part of this change, has not stayed as it
    /// was, or git no longer names the site.
    pub fn is_disturbed(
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
        Ok(self.is_to_change(other, &named.project) || !self.is_in_git(other, &named.site))
    }

    /// Returns true if another service has been changed since the sites were asked, or is being
    /// changed.
    pub fn has_changed(&self, service: &str) -> bool {
        let has_changed = |it: Record| is_changing(&it) || it.at > Some(self.before.at);
        service != self.scope.name() && self.scope.cx.state.record(service).is_ok_and(has_changed)
    }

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
            let ways = self.proxies.ways_to(named, None);
            let is_part = is_wanted && self.changed.contains(proxy)
                || ways.iter().any(|way| self.changed.contains(&way.proxy.key()));
            let runs = self.proxies.containers_of(proxy).any(|it| it.state == State::Running);
            return Ok(!is_part && !runs);
        }
        let (config, state) = (self.scope.cx.config, &self.scope.cx.state);
        let has_proxy = |other: &&Service| {
            let name = other.name.as_str();
            name != self.scope.name()
                && state.record(name).is_ok_and(|it| it.service(proxy).is_some())
        };
        let changes = config.here().find(has_proxy).is_some_and(|other| {
            self.has_changed(other.name.as_str()) || self.is_to_change(other, &proxy.project)
        });
        Ok(changes || self.undisturbed(&answered.proxy_container)?.is_none())
    }

    /// Returns a container if it works, and has run without a break since the sites were asked.
    fn undisturbed(&self, id: &str) -> Result<Option<Inspected>, Problem> {
        let listed = self.proxies.containers.iter().find(|it| it.id.as_str() == id);
        let Some(listed) = listed.filter(|it| it.is_working()) else { return Ok(None) };
        let seen = self.scope.cx.clients.engine()?.inspect(&listed.id)?;
        Ok(seen.filter(|seen| seen.started_at <= Some(self.before.at)))
    }

    /// Returns true if the target commit changes a `project` of another service, and no run of that
    /// service has dealt with it yet. What such a run has failed with or left undone is not coming.
    fn is_to_change(&mut self, other: &Service, project: &str) -> bool {
        let (cx, name) = (self.scope.cx, other.name.as_str());
        let is_dealt_with = Compared::of(&cx.state, name).is_some_and(|compared| match &cx.head {
            Some(head) => head.upholds(name, &compared),
            None => compared.tree == cx.target.tree,
        });
        let Some(record) = cx.state.record(name).ok().filter(|_| !is_dealt_with) else {
            return false;
        };
        let Some((stacks, desired)) = self.in_git(other) else { return false };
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
        keys.filter(|key| key.project == project).any(|key| differs(&key))
    }

    /// Returns false if the target commit has taken a site away from another service, or has
    /// switched its check off.
    fn is_in_git(&mut self, other: &Service, site: &Site) -> bool {
        let Some((stacks, _)) = self.in_git(other) else { return true };
        let blocks = stacks.settings.as_ref().map_or(&[][..], |it| &it.blocks);
        other.with_settings(blocks).host_settings.verifies_sites()
            && named::of_stacks(&stacks.list, blocks).iter().any(|it| it.site == *site)
    }

    /// Resolves another service at the target commit, at most once. One that does not resolve will
    /// not change.
    fn in_git(&mut self, other: &Service) -> Option<&(Stacks, Desired)> {
        let cx = self.scope.cx;
        let resolve = || {
            secrets::know(of_service(other));
            let stacks = Stacks::resolve(other, &cx.resolver, &cx.state, None, cx.clients).ok()?;
            let desired = read_desired(&stacks, other, cx.git.top(), &Changes::Allowed);
            stacks.fallen_back.is_none().then_some((stacks, desired))
        };
        self.git_changes.entry(other.name.to_string()).or_insert_with(resolve).as_ref()
    }

    /// Says which container in front of a site may still call an address that the change has ended.
    fn outdated_address(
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
            let may_keep = match front.belongs_to(&answered.proxy) {
                true => named.source == Source::List && !runs_one_of(&seen, FOLLOWS_ADDRESSES),
                false => runs_one_of(&seen, KEEPS_ADDRESSES),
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

/// Returns true if the name, the image or the arguments of a container mention one of `programs`.
fn runs_one_of(container: &Inspected, programs: &[&str]) -> bool {
    let words = [&container.name, &container.image_ref].into_iter().chain(&container.arguments.0);
    let mut words = words.map(|word| word.to_ascii_lowercase());
    words.any(|word| programs.iter().any(|program| word.contains(program)))
}
