//! Reads from the labels for Traefik what stands between a site and its visitors. Reads no disk.
//!
//! Suppose that the router of `wiki` gains `middlewares=office`, and that some container defines `office`
//! as an `ipallowlist`. Comparing the `Way` before and after then shows a new lock.

use std::collections::{BTreeMap, BTreeSet};

use super::traefik::{self, Middleware};
use renew_core::decide::closure::closure;
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::sites::{Lock, Locks, Site};

pub type Labels = BTreeMap<String, String>;

/// The kinds of middleware that decide who gets through.
const GATES: [&str; 6] =
    ["basicauth", "digestauth", "forwardauth", "ipallowlist", "ipwhitelist", "plugin"];
/// The same among the directives of Caddy.
const CADDY_GATES: [&str; 3] = ["basic_auth", "basicauth", "forward_auth"];

/// The way of a request through the proxy to one site.
#[derive(Debug, Default)]
pub struct Way {
    /// The entrypoints of each router. One without any has all.
    entrypoints: BTreeMap<String, Option<BTreeSet<String>>>,
    gates: BTreeSet<(String, Lock)>,
    /// The middlewares that it uses, and that none of the labels defines.
    undefined: BTreeSet<String>,
}

impl Way {
    /// Finds the way to a `site` from the labels of its `servers` and the `options` of its proxy, as
    /// arguments or variables. `all` labels may define middlewares, and the first ones win.
    pub fn to(
        site: &Site,
        servers: &[(ServiceKey, Labels)],
        options: &[String],
        all: &[Labels],
    ) -> Way {
        let (mut way, mut direct) = (Way::default(), BTreeSet::new());
        let leads_there =
            |it: &Site| it.host() == site.host() && site.path().starts_with(it.path());
        for (key, labels) in servers {
            for (name, router) in traefik::routers(key, labels) {
                let sites = router.get(traefik::RULE).and_then(|rule| traefik::sites_in(rule));
                if sites.iter().flatten().any(leads_there) {
                    direct.extend(traefik::middlewares_of(&router));
                    way.entrypoints
                        .insert(name, router.get("entrypoints").map(|it| traefik::names_in(it)));
                }
            }
            let is_gate = |label: &&String| {
                label.starts_with("caddy") && label.split('.').any(|it| CADDY_GATES.contains(&it))
            };
            way.gates.extend(labels.keys().filter(is_gate).map(|it| (it.clone(), Lock::Gate)));
        }
        for (name, list) in options.iter().filter_map(|option| option.split_once('=')) {
            if name.to_ascii_lowercase().replace('_', ".").ends_with(".http.middlewares") {
                direct.extend(traefik::names_in(list));
            }
        }
        let used = closure(direct, |name| {
            match all.iter().find_map(|labels| traefik::middlewares(labels).remove(name)) {
                Some(Middleware::Chain(names)) => names,
                Some(Middleware::ForwardAuth(_)) | None => BTreeSet::new(),
            }
        });
        for name in used {
            match all.iter().map(|labels| options_of(&name, labels)).find(|it| !it.is_empty()) {
                Some(options) => way.gates.extend(lock_of(&options).map(|lock| match lock {
                    // Any other range of such a list may shut renew out.
                    Lock::Hiding => (format!("{name} {options:?}"), lock),
                    Lock::Gate | Lock::Narrowed => (name, lock),
                })),
                // Another provider defines it, such as a file, and it may be anything.
                None if name.contains('@') => drop(way.gates.insert((name, Lock::Gate))),
                None => drop(way.undefined.insert(name)),
            }
        }
        way
    }

    /// Returns true if it has gained a middleware whose definition was not found.
    pub fn has_new_undefined(&self, old: &Way) -> bool {
        !self.undefined.is_subset(&old.undefined)
    }

    /// Returns true if a router has other entrypoints than on the `old` way.
    pub fn has_other_entrypoints(&self, old: &Way) -> bool {
        self.entrypoints != old.entrypoints
    }

    /// The locks that it has gained since the `old` way. The `options` of the running proxy tell an
    /// entrypoint that it has from a typo.
    pub fn locks_since(&self, old: &Way, options: &[String]) -> Locks {
        let mut locks = Locks::from_iter(self.gates.difference(&old.gates).map(|(_, lock)| *lock));
        let (now, before) = (self.all_entrypoints(), old.all_entrypoints());
        let exists = |name: &String| {
            let lead = format!("entrypoints.{name}.").to_ascii_lowercase().replace('_', ".");
            before.iter().flatten().any(|it| it == name)
                || options
                    .iter()
                    .any(|it| it.to_ascii_lowercase().replace('_', ".").contains(&lead))
        };
        let has_lost_one = |now: &Option<BTreeSet<String>>, before: &Option<BTreeSet<String>>| {
            now.as_ref().is_some_and(|now| {
                !now.is_empty() && before.as_ref().is_none_or(|before| !before.is_subset(now))
            })
        };
        let are_real = now.iter().flatten().all(exists);
        if has_lost_one(&now, &before) && (are_real || before.is_none()) {
            locks.insert(Lock::Narrowed);
            // What is left to a router may be on a port at which renew does not ask.
            let mut kept = self
                .entrypoints
                .iter()
                .filter_map(|(name, it)| Some((it, old.entrypoints.get(name)?)));
            locks.extend(
                (are_real && kept.any(|(now, before)| has_lost_one(now, before)))
                    .then_some(Lock::Gate),
            );
        }
        locks
    }

    /// The entrypoints of all routers; `None` if one of them has all.
    fn all_entrypoints(&self) -> Option<BTreeSet<String>> {
        self.entrypoints.values().try_fold(BTreeSet::new(), |all, own| Some(&all | own.as_ref()?))
    }
}

/// The options of the middleware of this `name`, in lower case, with their values.
fn options_of<'l>(name: &str, labels: &'l Labels) -> BTreeMap<String, &'l str> {
    let lead = format!("traefik.http.middlewares.{}.", name.to_ascii_lowercase());
    let option = |(label, value): (&String, &'l String)| {
        Some((label.to_ascii_lowercase().strip_prefix(&lead)?.to_owned(), value.trim()))
    };
    labels.iter().filter_map(option).collect()
}

fn lock_of(options: &BTreeMap<String, &str>) -> Option<Lock> {
    if options.get("ipallowlist.rejectstatuscode") == Some(&"404") {
        return Some(Lock::Hiding);
    }
    let mut kinds = options.keys().filter_map(|option| option.split('.').next());
    kinds.any(|kind| GATES.contains(&kind)).then_some(Lock::Gate)
}

#[cfg(test)]
mod tests {
    use super::Lock::{Gate, Hiding, Narrowed};
    use super::*;

    /// Each word is an option of the router `a`, one of the router `b` after `b.`, or an option of
    /// the proxy after `--`.
    fn way(words: &str) -> Way {
        let defined = [
            ("sso.forwardAuth.address", "http://auth/"),
            ("office.ipAllowList.sourceRange", "10.0.0.0/8"),
            ("hide.ipAllowList.rejectStatusCode", "404"),
            ("geo.plugin.geoblock.countries", "CH"),
            ("strip.stripPrefix.prefixes", "/a"),
            ("all.chain.middlewares", "strip, sso@docker"),
        ];
        let defined =
            defined.map(|(it, value)| (format!("traefik.http.middlewares.{it}"), value.into()));
        let (options, words): (Vec<&str>, _) =
            words.split_whitespace().partition(|it| it.starts_with("--"));
        let mut labels = Labels::new();
        for (option, value) in words.iter().chain(&["tls=true"]).filter_map(|it| it.split_once('='))
        {
            let (router, option) = option.split_once('.').unwrap_or(("a", option));
            labels.insert(format!("traefik.http.routers.{router}.rule"), "Host(`wiki`)".into());
            labels.insert(format!("traefik.http.routers.{router}.{option}"), value.into());
        }
        let options = Vec::from_iter(options.into_iter().map(str::to_owned));
        let servers = [(ServiceKey::new("wiki", "web"), labels)];
        Way::to(&Site::parse("wiki/up").unwrap(), &servers, &options, &[defined.into()])
    }

    #[test]
    fn only_what_decides_who_gets_through_is_a_lock() {
        for (old, new, expected) in [
            ("", "middlewares=sso@docker", &[Gate][..]),
            ("", "middlewares=office", &[Gate]),
            ("", "middlewares=geo", &[Gate]),
            ("", "middlewares=any@file", &[Gate]),
            ("", "middlewares=hide", &[Hiding]),
            ("middlewares=strip", "middlewares=all", &[Gate]),
            ("", "--entryPoints.web.http.middlewares=sso@docker", &[Gate]),
            ("", "middlewares=strip", &[]),
            ("", "middlewares=typo@docker", &[]),
            ("middlewares=sso", "middlewares=sso,strip", &[]),
            ("middlewares=sso", "", &[]),
            ("entrypoints=lan,web", "entrypoints=lan", &[Narrowed, Gate]),
            ("entrypoints=lan b.entrypoints=web", "entrypoints=lan", &[Narrowed]),
            ("", "entrypoints=lan", &[Narrowed]),
            ("", "entrypoints=vpn", &[Narrowed, Gate]),
            ("entrypoints=web", "entrypoints=vpn", &[Narrowed, Gate]),
            ("entrypoints=web", "entrypoints=web,vpn", &[]),
            ("entrypoints=lan,web", "entrypoints=lan,wbe", &[]),
            ("entrypoints=lan,web", "entrypoints=lan b.entrypoints=web", &[]),
        ] {
            assert_eq!(
                Vec::from_iter(
                    way(new).locks_since(&way(old), &["--entryPoints.vpn.address=:81".into()])
                ),
                expected,
                "{old} -> {new}"
            );
        }
    }
}
