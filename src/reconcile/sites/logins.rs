//! Finds the logins of a site in the labels for Traefik.
//!
//! Suppose that the router of `wiki` uses the middleware `sso`, which `auth` defines with
//! `forwardauth.address=http://auth:9091/verify`. Traefik then asks `auth` before each request, so an
//! answer of the wiki needs `auth` as much as the proxy. A *login* is a compose service that defines
//! such a middleware, or that its address names.

use std::collections::{BTreeMap, BTreeSet};

use super::named::StackSite;
use renew_core::decide::closure::closure;
use renew_core::decide::plan::ServiceKey;
use renew_stacks::model::network::hosts::HostNames;
use renew_stacks::model::network::sites::named_by;
use renew_stacks::model::network::traefik::{self, Middleware};
use renew_stacks::model::views::ServiceView;

/// A compose service of this host.
pub struct Candidate<'a> {
    /// The service that has it.
    pub service: &'a str,
    pub key: ServiceKey,
    pub definition: ServiceView<'a>,
    /// True if that service is `contained`. It is then nobody's login, and defines none for others.
    pub is_contained: bool,
}

/// What the labels of all compose services say about logins.
#[derive(Default)]
pub struct Logins(BTreeMap<ServiceKey, Member>);

struct Member {
    service: String,
    is_contained: bool,
    /// The names under which an address can reach it, with those of its sites.
    hosts: BTreeSet<String>,
    defines: BTreeMap<String, Middleware>,
    /// The middlewares that its routers use, by host name and path.
    uses: BTreeMap<String, BTreeMap<String, BTreeSet<String>>>,
}

impl Logins {
    pub fn among(candidates: &[Candidate<'_>]) -> Logins {
        if !candidates.iter().any(|it| defines_login(it.definition)) {
            return Logins::default();
        }
        Logins(candidates.iter().map(|it| (it.key.clone(), Member::of(it))).collect())
    }

    /// The logins of a site, each with the name of its service. They may be in its own stack.
    pub fn of(&self, named: &StackSite) -> BTreeMap<&ServiceKey, &str> {
        let servers = named.servers.iter().filter_map(|key| self.0.get(key));
        let direct = servers.flat_map(|server| server.middlewares_for(named));
        let used = closure(direct, |name| {
            let chains = self.definitions(name, named).into_iter().filter_map(|(_, it)| match it {
                Middleware::Chain(names) => Some(names.clone()),
                Middleware::ForwardAuth(_) => None,
            });
            Vec::from_iter(chains.flatten())
        });
        let definitions = used.iter().flat_map(|name| self.definitions(name, named));
        let mut logins = BTreeMap::from_iter(definitions.flat_map(|(by, it)| self.behind(by, it)));
        logins.retain(|key, _| !named.servers.contains(*key));
        logins
    }

    /// The compose services of one `service` that are a login as soon as a site uses their middleware.
    pub fn within(&self, service: &str) -> BTreeSet<ServiceKey> {
        let all = self.0.iter().flat_map(|(key, it)| it.defines.values().map(move |it| (key, it)));
        let logins = all.flat_map(|(by, middleware)| self.behind(by, middleware));
        logins.filter(|(_, owner)| *owner == service).map(|(key, _)| key.clone()).collect()
    }

    /// The definitions of the middleware of this `name`, each with its compose service. Apps often
    /// repeat one definition, so that of the site's own stack goes first.
    fn definitions(&self, name: &str, named: &StackSite) -> Vec<(&ServiceKey, &Middleware)> {
        let all = self.0.iter().filter_map(|(key, it)| Some((key, it.defines.get(name)?)));
        let (own, others): (Vec<_>, Vec<_>) = all.partition(|it| it.0.project == named.project);
        let trusted = others.into_iter().filter(|(key, _)| !self.0[*key].is_contained);
        if own.is_empty() { trusted.collect() } else { own }
    }

    /// The logins of a `middleware`.
    fn behind<'s>(
        &'s self,
        defined_by: &ServiceKey,
        middleware: &Middleware,
    ) -> Vec<(&'s ServiceKey, &'s str)> {
        let Middleware::ForwardAuth(host) = middleware else { return Vec::new() };
        let has_name = |member: &Member| member.hosts.contains(host);
        // Several stacks may have a `server`.
        let is_beside =
            self.0.iter().any(|(key, it)| key.project == defined_by.project && has_name(it));
        let is_named = |key: &ServiceKey, member: &Member| {
            has_name(member) && (!is_beside || key.project == defined_by.project)
        };
        let logins = self.0.iter().filter(|(key, it)| *key == defined_by || is_named(key, it));
        logins.filter(|(_, it)| !it.is_contained).map(|(key, it)| (key, &*it.service)).collect()
    }
}

/// Returns true if a compose service defines a middleware that asks a login.
pub fn defines_login(definition: ServiceView<'_>) -> bool {
    let mut all = traefik::middlewares(&definition.labels()).into_values();
    all.any(|middleware| matches!(middleware, Middleware::ForwardAuth(_)))
}

impl Member {
    fn of(Candidate { service, key, definition, is_contained }: &Candidate<'_>) -> Member {
        let labels = definition.labels();
        let names = HostNames::declared(&key.service, [*definition], []);
        let mut hosts = BTreeSet::from_iter(names.iter().map(str::to_ascii_lowercase));
        hosts.insert(format!("{}-{}-1", key.project, key.service.to_ascii_lowercase()));
        hosts.extend(named_by(key, *definition).iter().map(|site| site.host().to_owned()));
        let mut uses: BTreeMap<_, BTreeMap<_, BTreeSet<_>>> = BTreeMap::new();
        for router in traefik::routers(key, &labels).values() {
            for site in
                router.get(traefik::RULE).and_then(|it| traefik::sites_in(it)).unwrap_or_default()
            {
                hosts.insert(site.host().to_owned());
                let paths = uses.entry(site.host().to_owned()).or_default();
                let used = paths.entry(site.path().to_owned()).or_default();
                used.extend(traefik::middlewares_of(router));
            }
        }
        let (service, defines) = ((*service).to_owned(), traefik::middlewares(&labels));
        Member { service, is_contained: *is_contained, hosts, defines, uses }
    }

    /// The middlewares on the way to a site. Of several routers, that with the longest path has it.
    fn middlewares_for(&self, StackSite { site, .. }: &StackSite) -> BTreeSet<String> {
        let mut paths = self.uses.get(site.host()).into_iter().flatten();
        let longest = paths.rfind(|(path, _)| site.path().starts_with(*path));
        longest.map(|(_, used)| used.clone()).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::sites::named::Source;
    use renew_core::decide::sites::Site;

    /// Names have the form `project/service`, and an empty option defines no middleware. The
    /// project `jail` is contained.
    fn logins(site: &str, used_middlewares: &str, other_services: &[(&str, &str, &str)]) -> String {
        let wiki = json!({ "labels": {
            "traefik.http.routers.a.rule": "Host(`wiki`)",
            "traefik.http.routers.a.middlewares": used_middlewares,
            "traefik.http.routers.b.rule": "Host(`wiki`) && PathPrefix(`/open`)",
        } });
        let mut all = vec![("wiki/web", wiki)];
        for (name, option, value) in other_services {
            let label = format!("traefik.http.middlewares.{option}");
            let rule = format!("Host(`{}.test`)", name.replace('/', "."));
            let labels = json!({ label: value, "traefik.http.routers.c.rule": rule });
            all.push((name, json!({ "labels": labels })));
        }
        let candidates = Vec::from_iter(all.iter().map(|(name, definition)| {
            let (service, member) = name.split_once('/').unwrap();
            let key = ServiceKey::new(service, member);
            Candidate {
                service,
                key,
                definition: ServiceView::new(definition),
                is_contained: service == "jail",
            }
        }));
        let (site, servers) = (Site::parse(site).unwrap(), [candidates[0].key.clone()].into());
        let named = StackSite { site, project: "wiki".into(), source: Source::Label, servers };
        let logins = Logins::among(&candidates);
        let names =
            logins.of(&named).into_keys().map(|it| format!("{}/{}", it.project, it.service));
        Vec::from_iter(names).join(" ")
    }

    #[test]
    fn a_login_defines_the_middleware_or_is_named_by_it() {
        let asks = |by, address| (by, "sso.forwardAuth.address", address);
        let plain = |name| (name, "", "");
        let own = asks("auth/server", "http://server:9000/verify");
        let chain = ("proxy/traefik", "all.chain.middlewares", "gzip, sso@docker");
        let loops = ("a/b", "all.chain.middlewares", "all");
        for (site, used, others, expected) in [
            ("wiki", "gzip, sso@docker", &[own, plain("shop/server")][..], "auth/server"),
            ("wiki/page", "sso", &[own], "auth/server"),
            ("wiki/open/up", "sso", &[own], ""),
            ("wiki", "sso@file", &[own], ""),
            ("wiki", "all", &[own, chain], "auth/server"),
            ("wiki", "all", &[own, loops], ""),
            ("wiki", "sso", &[asks("p/t", "http://Gate/"), plain("auth/gate")], "auth/gate p/t"),
            (
                "wiki",
                "sso",
                &[asks("p/t", "https://auth.gate.test"), plain("auth/gate")],
                "auth/gate p/t",
            ),
            ("wiki", "sso", &[asks("p/t", "http://gate"), plain("jail/gate")], "p/t"),
            ("wiki", "sso", &[asks("jail/t", "http://gate"), plain("auth/gate")], ""),
            (
                "wiki",
                "sso",
                &[
                    asks("wiki/job", "http://gate"),
                    asks("blog/web", "http://gate"),
                    plain("auth/gate"),
                ],
                "auth/gate wiki/job",
            ),
        ] {
            assert_eq!(logins(site, used, others), expected, "{site} {used} {others:?}");
        }
    }
}
