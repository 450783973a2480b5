//! Finds the sites that a compose service names for a reverse proxy: in the labels of Traefik and
//! caddy-docker-proxy, and in the variable `VIRTUAL_HOST` of nginx-proxy. Only plain host names
//! count, since renew could not choose a name for a wildcard. A route for one exact path does not
//! count either: it is often a hook that acts on any request.

use std::collections::{BTreeMap, BTreeSet};

use super::traefik;
use crate::model::views::ServiceView;
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::sites::Site;

/// The directives of Caddy whose first argument may be the path that leads to the container.
const CADDY_ROUTES: [&str; 4] = ["reverse_proxy", "handle", "handle_path", "route"];

/// Names the labels of Traefik and caddy-docker-proxy in which two versions of a compose service differ.
pub fn route_labels_that_differ(old: ServiceView<'_>, new: ServiceView<'_>) -> BTreeSet<String> {
    let (old, new) = (old.labels(), new.labels());
    let is_for_proxy = |name: &&String| {
        let name = name.to_ascii_lowercase();
        name.starts_with("traefik.") || name.starts_with("caddy")
    };
    let names = old.keys().chain(new.keys()).filter(is_for_proxy);
    names.filter(|name| old.get(*name) != new.get(*name)).cloned().collect()
}

/// The sites that the compose service `key` names.
pub fn named_by(key: &ServiceKey, declared: ServiceView<'_>) -> BTreeSet<Site> {
    let labels = declared.labels();
    let routers = traefik::routers(key, &labels);
    let rules = routers.values().filter_map(|router| router.get(traefik::RULE));
    let mut sites: BTreeSet<Site> = rules.flat_map(|rule| traefik::sites_to_probe(rule)).collect();
    sites.extend(of_caddy(&labels));
    let variable = |name| declared.variable(name).unwrap_or_default();
    let path = variable("VIRTUAL_PATH");
    // A path that begins with `~` is a regular expression, and one with `=` is exact.
    let hosts = variable("VIRTUAL_HOST").split(',').filter(|_| !path.starts_with(['~', '=']));
    sites.extend(hosts.filter_map(|host| Site::named(host, path)));
    sites
}

/// The label `caddy`, or `caddy_1`, has the addresses of a block of the Caddyfile. The labels below
/// it, such as `caddy.handle_path`, are the directives of that block.
fn of_caddy(labels: &BTreeMap<String, String>) -> Vec<Site> {
    let mut sites = Vec::new();
    for (block, addresses) in labels.iter().filter(|(label, _)| unnumbered(label) == "caddy") {
        let mut addresses = Vec::from_iter(addresses.split([',', ' ']));
        let mut paths = BTreeSet::new();
        for (label, value) in labels {
            let Some(directive) = label.strip_prefix(&format!("{block}.")) else { continue };
            let words = Vec::from_iter(value.split_whitespace());
            match (unnumbered(directive).starts_with('@'), &words[..]) {
                // Below a wildcard, a named matcher has the real names.
                (true, ["host", names @ ..]) => addresses.extend(names),
                (true, names) if directive.ends_with(".host") => addresses.extend(names),
                (false, [first, ..]) if CADDY_ROUTES.contains(&unnumbered(directive)) => {
                    paths.insert(if first.starts_with('/') { *first } else { "" });
                }
                _ => {}
            }
        }
        paths.extend(paths.is_empty().then_some(""));
        // Without a wildcard, Caddy matches a path exactly.
        paths.retain(|path| path.is_empty() || path.ends_with('*'));
        for address in addresses {
            let address = address.split_once("://").map_or(address, |(_, rest)| rest);
            let (place, own_path) = address.split_at(address.find('/').unwrap_or(address.len()));
            let host = place.trim_end_matches(":443").trim_end_matches(":80");
            let own_path = own_path.trim_end_matches('*');
            let whole = |path: &str| format!("{own_path}{}", path.trim_end_matches('*'));
            sites.extend(paths.iter().filter_map(|path| Site::named(host, &whole(path))));
        }
    }
    sites
}

/// Drops the numbers that order or repeat a directive, as in `0_handle` and `caddy_1`.
fn unnumbered(word: &str) -> &str {
    word.trim_matches(|letter: char| letter.is_ascii_digit() || letter == '_')
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn the_sites_of_each_proxy_are_found() {
        let (rule, up) = ("traefik.http.routers.a.rule", "{{upstreams 80}}");
        let labels = |all: Value| json!({ "labels": all });
        for (declared, expected) in [
            (labels(json!({ rule: "Host(`a`) && PathPrefix(`/$$x`)" })), "a/$x"),
            (labels(json!({ rule: "Host(`a`)", "traefik.enable": "false" })), ""),
            (labels(json!({ rule: "Host(`a`) && Path(`/hook`)" })), ""),
            (labels(json!({ "caddy": "a", "caddy.reverse_proxy": "/hook {{upstreams}}" })), ""),
            (json!({ "environment": { "VIRTUAL_HOST": "a", "VIRTUAL_PATH": "= /hook" } }), ""),
            (labels(json!({ "traefik.tcp.routers.a.rule": "HostSNI(`a`)" })), ""),
            (labels(json!({ "caddy": "a, http://b c:443", "caddy.reverse_proxy": up })), "a b c"),
            (
                labels(json!({ "caddy_0": "a", "caddy_0.0_handle_path": "/x/*", "caddy_1": "b" })),
                "a/x/ b",
            ),
            (labels(json!({ "caddy": "a", "caddy.reverse_proxy": "/x* {{upstreams}}" })), "a/x"),
            (
                labels(json!({ "caddy": "*.a", "caddy.@b": "host b.a", "caddy.@c.host": "c.a" })),
                "b.a c.a",
            ),
            (
                labels(
                    json!({ "caddy": "*.a", "caddy.1_@b": "host b.a", "caddy.2_@c.host": "c.a" }),
                ),
                "b.a c.a",
            ),
            (labels(json!({ "caddy": ":80 (snippet) a:8443 {$$NAME}", "caddy.email": "a" })), ""),
            (json!({ "environment": { "VIRTUAL_HOST": "a, b,*.c,~^d" } }), "a b"),
            (json!({ "environment": { "VIRTUAL_HOST": "a", "VIRTUAL_PATH": "/x/" } }), "a/x/"),
            (json!({ "environment": { "VIRTUAL_HOST": null } }), ""),
        ] {
            let sites = named_by(&ServiceKey::new("shop", "web"), ServiceView::new(&declared));
            let found = Vec::from_iter(sites.iter().map(Site::to_string)).join(" ");
            assert_eq!(found, expected, "{declared}");
        }
    }
}
