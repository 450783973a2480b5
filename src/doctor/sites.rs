//! Asks the sites of a service at this host's proxy, as `verify.sites` does around a change.

use std::collections::BTreeSet;

use super::finding::{DEADLINE, Finding, Host};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::threads::overlap::side_by_side;
use renew_clients::docker::engine::State;
use renew_core::decide::proxy_programs::{self, Lookup};
use renew_core::decide::sites::Screen;
use renew_core::state::StateDir;
use renew_core::state::sites::KnownSites;
use renew_reconcile::sites::asking::{Asked, ask_known};
use renew_reconcile::sites::named::{Source, StackSite};
use renew_reconcile::sites::proxies::{Proxies, is_on_host};
use renew_reconcile::{Inspection, ServiceFacts};

const CHECK: &str = "sites";
const PUBLISH: &str = "let the proxy run in a container of this host that publishes that port; behind \
                       a tunnel, publish it on loopback, as in \"127.0.0.1:80:80\"";

/// Shows each site with its reply, and warns of routers that another stack defines too.
pub fn check(Host { config, clients }: Host<'_>, name: &str, facts: &ServiceFacts) -> Vec<Finding> {
    let mut findings =
        Vec::from_iter(facts.router_clashes.iter().map(|it| Finding::warn(CHECK, it.clone())));
    if facts.sites.is_empty() {
        return findings;
    }
    // The check of the engine has reported if it does not answer.
    let Ok(proxies) = Proxies::find(clients, facts.sites.iter(), []) else { return findings };
    let timeout = config.service(name).map_or(DEADLINE, |it| DEADLINE.min(it.health.timeout));
    let known = KnownSites::of(&StateDir::at(&config.state_dir), name).unwrap_or_default();
    let replies = side_by_side(&facts.sites, |named| {
        let is_asked = proxies.endpoints_for(named, None).is_empty() || !proxies.is_at_rest(named);
        is_asked
            .then(|| ask_known(&proxies, named, known.sites.get(&named.site.to_string()), timeout))
    });
    for (named, asked) in facts.sites.iter().zip(replies) {
        let at_rest = || Ok(format!("{} is not asked while its stack does not run", named.site));
        findings.push(match asked.map_or_else(at_rest, |asked| judge(&proxies, named, &asked)) {
            Ok(message) => Finding::ok(CHECK, message),
            Err(problem) => Finding::warn(CHECK, problem),
        });
    }
    findings
}

/// Says that a site is protected, or why it is not.
fn judge(proxies: &Proxies, named: &StackSite, asked: &Asked<'_>) -> Result<String, Problem> {
    let (site, reply) = (&named.site, asked.reply);
    let Some(endpoint) = asked.endpoint else {
        let ports = Vec::from_iter(site.origins().iter().map(|it| it.port().to_string()));
        let ports = ports.join(" or ");
        let message = format!(
            "no proxy for {site}: no running container has port {ports}, so it is not asked"
        );
        return Err(Problem::setup(Cause::SiteSilent, message, PUBLISH));
    };
    let (proxy, port) = (&endpoint.proxy.name, endpoint.origin.port());
    let mut networks = proxies.servers_of(named).flat_map(|it| &it.networks);
    // A proxy that reads labels calls the container in one of its networks.
    if named.source == Source::Label
        && networks.any(|network| network.name != "host")
        && !is_on_host(endpoint.proxy)
        && !proxies.shares_network(named, endpoint.proxy)
    {
        let message = format!(
            "{site} may be unchecked: only {proxy} has port {port}, and it is in no network of that \
             site ({reply})"
        );
        let advice = format!("give the app and its proxy a common network, or {PUBLISH}");
        return Err(Problem::setup(Cause::SiteUnchecked, message, advice));
    }
    if asked.status.is_none() {
        return Err(Problem::setup(
            Cause::SiteSilent,
            format!("{site} does not answer ({reply}), so no change is held to it"),
            "check its route, or list an address that answers under `sites` in x-renew",
        ));
    }
    let answer = format!("{site} answers through {proxy} on port {port} ({reply})");
    let Some(screen) = reply.screen() else { return Ok(format!("{answer}, and is protected")) };
    let message = format!("{answer}, but the app behind may be unchecked");
    Err(Problem::setup(Cause::SiteUnchecked, message, way_past(screen)))
}

fn way_past(screen: Screen) -> &'static str {
    match screen {
        Screen::Login => {
            "list a path that needs no login under `sites` in x-renew; or give the app a health check, which guards it although this warning stays"
        }
        Screen::AllowList => {
            "if the proxy has an allow list, add the gateway of the proxy's docker network to it; \
             otherwise list a path that needs no login under `sites` in x-renew"
        }
        Screen::Certificate => {
            "renew has no client certificate; give the app a health check, or set health.local_url"
        }
        Screen::RateLimit => "list a path without a rate limit under `sites` in x-renew",
        Screen::Refusal => {
            "let the app accept the site's name, or list a path that it serves under `sites` in x-renew"
        }
    }
}

/// Warns if a proxy runs, and `verify.sites` is on although no service has a site.
pub fn check_any(host: Host<'_>, inspection: &Inspection) -> Option<Finding> {
    lacks_sites(inspection).then(|| unseen(host))?.map(|problem| Finding::warn(CHECK, problem))
}

/// Returns the same warning for a new configuration. Reads the stacks only if a proxy runs.
pub fn unknown_sites(host: Host<'_>) -> Option<Problem> {
    let warning = unseen(host)?;
    lacks_sites(&renew_reconcile::inspect(host.clients, host.config).ok()?).then_some(warning)
}

/// A service that does not resolve may have sites.
fn lacks_sites(inspection: &Inspection) -> bool {
    let mut all = inspection.services.iter().map(|(_, facts)| facts);
    all.clone().all(|facts| facts.as_ref().is_ok_and(|it| it.sites.is_empty()))
        && all.any(|facts| facts.as_ref().is_ok_and(|it| it.verifies_sites))
}

/// The warning that the sites of the running proxies are unknown; `None` if none runs.
fn unseen(Host { clients, .. }: Host<'_>) -> Option<Problem> {
    let proxies = Proxies::of_host(clients, [].into_iter()).ok()?;
    // Behind a tunnel a proxy publishes no port. nginx may as well serve mere files.
    let running = proxies.containers.iter().filter(|it| it.state == State::Running);
    let by_image = running.filter(|it| {
        proxy_programs::is_proxy(&it.image_ref)
            && proxy_programs::mentioned_in([&*it.image_ref]).contains(&Lookup::ForEachConnection)
    });
    let names = BTreeSet::from_iter(proxies.listeners().chain(by_image).map(|it| &*it.name));
    let names = Some(Vec::from_iter(names).join(", ")).filter(|all| !all.is_empty())?;
    Some(Problem::setup(
        Cause::SiteUnchecked,
        format!("{names} seems to be a proxy, but no site is known, so verify.sites protects none"),
        "list the sites of each stack under `sites` in its x-renew; see docs/proxy.md",
    ))
}
