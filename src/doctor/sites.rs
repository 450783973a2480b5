//! Asks the sites of a service at this host's proxy, as `verify.sites` does around a change.

use super::finding::{DEADLINE, Finding, Host};
use crate::decide::sites::Reply;
use crate::problem::{Problem, SITE_SILENT};
use crate::reconcile::{Proxies, ServiceFacts};
use crate::sys::threads::overlap::side_by_side;

const CHECK: &str = "sites";

/// Shows each site with its reply, and warns of routers that another stack defines too.
pub fn check(Host { config, clients }: Host<'_>, name: &str, facts: &ServiceFacts) -> Vec<Finding> {
    let mut findings =
        Vec::from_iter(facts.router_clashes.iter().map(|it| Finding::warn(CHECK, it.clone())));
    if facts.sites.is_empty() {
        return findings;
    }
    // The check of the engine has reported if it does not answer.
    let Ok(proxies) = Proxies::find(clients, facts.sites.iter()) else { return findings };
    let timeout = config.service(name).map_or(DEADLINE, |it| DEADLINE.min(it.health.timeout));
    let replies = side_by_side(&facts.sites, |named| {
        let has_proxy = !proxies.ways_to(named, None).is_empty();
        (!has_proxy || !proxies.is_at_rest(named)).then(|| proxies.ask(named, None, timeout))
    });
    for (named, asked) in facts.sites.iter().zip(replies) {
        let site = &named.site;
        let warn = |message, resolution| {
            Finding::warn(CHECK, Problem::setup(SITE_SILENT.cause(), message, resolution))
        };
        findings.push(match asked {
            None => Finding::ok(CHECK, format!("{site} is not asked while its stack does not run")),
            Some((reply, Some(way))) if reply.answer().is_some() => {
                let (proxy, port) = (&way.proxy.name, way.origin.port());
                Finding::ok(
                    CHECK,
                    format!("{site} answers through {proxy} on port {port} ({reply})"),
                )
            }
            Some((Reply::NoProxy, _)) => {
                let ports = Vec::from_iter(site.origins().iter().map(|it| it.port().to_string()));
                warn(
                    format!(
                        "no proxy for {site}: no running container has port {}",
                        ports.join(" or ")
                    ),
                    "start the proxy; renew asks only one that runs in a container of this host",
                )
            }
            Some((reply, _)) => warn(
                format!("{site} does not answer ({reply}), so no change is held to it"),
                "check its route, or list an address that answers under `sites` in x-renew",
            ),
        });
    }
    findings
}
