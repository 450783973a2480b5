//! Reads the routers and middlewares that a compose service defines in labels for Traefik, and the
//! sites in the rules of the routers.
//!
//! A rule is a boolean expression, such as ``Host(`a.org`) && (Path(`/up`) || PathPrefix(`/api`))``.
//! It is multiplied out into alternatives, here `a.org/up` and `a.org/api`. An alternative is a
//! site if it has a host, and asks for nothing that a plain GET lacks. One with an exact `Path` is
//! often a hook that acts on any request, so renew probes it only if `sites` lists it.

use std::collections::{BTreeMap, BTreeSet};

use renew_base::sys::net::ports::Protocol;
use renew_base::text::url::UrlParts;
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::sites::Site;

/// The most alternatives of a rule, and the deepest nesting. Real rules stay far below both.
const ALTERNATIVES_MAX: usize = 64;
const DEPTH_MAX: usize = 16;

/// The matchers of HTTP routers in Traefik 2 and 3.
#[rustfmt::skip] // A table.
const MATCHERS: [&str; 14] = [
    "clientip", "header", "headerregexp", "headers", "headersregexp", "host", "hostheader",
    "hostregexp", "method", "path", "pathprefix", "pathregexp", "query", "queryregexp",
];

/// The options of a router, such as `rule` and `service`, by their names in lower case.
pub type Router = BTreeMap<String, String>;

/// The option of a [`Router`] that names its sites.
pub const RULE: &str = "rule";

/// Finds the HTTP routers, by name, in the labels of the compose service `key`. There are none if
/// it is disabled for Traefik.
pub fn routers(key: &ServiceKey, labels: &BTreeMap<String, String>) -> BTreeMap<String, Router> {
    if is_disabled(labels) {
        return BTreeMap::new();
    }
    let (mut routers, mut services) = (BTreeMap::<String, Router>::new(), BTreeSet::new());
    for (label, value) in labels {
        // Traefik ignores the case of its own words, but not that of a name.
        let lower = label.to_ascii_lowercase();
        let name = label.split('.').nth(3).unwrap_or_default();
        let value = value.trim();
        match lower.splitn(5, '.').collect::<Vec<_>>()[..] {
            ["traefik", "http", "routers", _, option] => {
                let router = routers.entry(name.to_owned()).or_default();
                router.insert(option.to_owned(), value.to_owned());
            }
            ["traefik", "http", "services", _, _] => drop(services.insert(name.to_owned())),
            _ => {}
        }
    }
    // A router without a `service` leads to the one of its container. Unless a label defines that
    // one, Traefik names it after the compose service.
    let own = services.pop_first().unwrap_or_else(|| format!("{}-{}", key.service, key.project));
    for router in routers.values_mut() {
        router.entry("service".to_owned()).or_insert_with(|| own.clone());
    }
    routers
}

/// Returns true if Traefik may send traffic to the service of this lower-case `name` and `protocol`, or,
/// without a name, to the one that it makes up. It does not if each router here names another, such
/// as `api@internal`. A container without routers gets one from Traefik, or from a file.
fn is_used(labels: &BTreeMap<String, String>, protocol: &str, name: Option<&str>) -> bool {
    let mut targets: BTreeMap<String, Option<String>> = BTreeMap::new();
    for (label, value) in labels {
        let label = label.to_ascii_lowercase();
        if let ["traefik", of, "routers", router, option] =
            label.splitn(5, '.').collect::<Vec<_>>()[..]
            && of == protocol
        {
            let target = targets.entry(router.to_owned()).or_default();
            if option == "service" {
                *target = Some(value.trim().trim_end_matches("@docker").to_ascii_lowercase());
            }
        }
    }
    let leads_there = |target: &String| name.map_or(!target.contains('@'), |name| name == target);
    targets.is_empty() || targets.values().any(|target| target.as_ref().is_none_or(leads_there))
}

/// The labels that give a port to a service in use, in lower case, each with its value and protocol.
pub fn port_labels(labels: &BTreeMap<String, String>) -> Vec<(String, &str, Protocol)> {
    let mut found = Vec::new();
    for (label, value) in labels.iter().filter(|_| !is_disabled(labels)) {
        let label = label.to_ascii_lowercase();
        if let ["traefik", of, "services", name, "loadbalancer.server.port"] =
            label.splitn(5, '.').collect::<Vec<_>>()[..]
            && is_used(labels, of, Some(name))
        {
            let protocol = if of == "udp" { Protocol::Udp } else { Protocol::Tcp };
            found.push((label.clone(), value.trim(), protocol));
        }
    }
    found
}

/// Returns true if Traefik takes the lowest exposed port, since no label names one.
pub fn uses_lowest_exposed(labels: &BTreeMap<String, String>) -> bool {
    let names_server =
        |label: &String| label.to_ascii_lowercase().contains(".loadbalancer.server.");
    is_addressed(labels) && !labels.keys().any(names_server) && is_used(labels, "http", None)
}

/// Returns true if there are labels for Traefik, and they do not disable it.
pub fn is_addressed(labels: &BTreeMap<String, String>) -> bool {
    labels.keys().any(|label| label.to_ascii_lowercase().starts_with("traefik."))
        && !is_disabled(labels)
}

/// Returns true if `traefik.enable` is false, in a spelling of Go's `strconv.ParseBool`.
fn is_disabled(labels: &BTreeMap<String, String>) -> bool {
    let is_false =
        |value: &str| ["false", "f", "0"].iter().any(|it| value.trim().eq_ignore_ascii_case(it));
    labels
        .iter()
        .any(|(label, value)| label.eq_ignore_ascii_case("traefik.enable") && is_false(value))
}

/// The labels that their author cannot have meant, with their values: a rule that Traefik refuses or
/// that no name can match, or a misspelt section such as `traefik.http.router`.
pub fn typos(labels: &BTreeMap<String, String>) -> BTreeSet<(&String, &String)> {
    const SECTIONS: [&str; 4] = ["routers", "services", "middlewares", "serverstransports"];
    let is_typo = |(label, value): &(&String, &String)| match label
        .to_ascii_lowercase()
        .splitn(5, '.')
        .collect::<Vec<_>>()[..]
    {
        ["traefik", "http", "routers", _, "rule"] => {
            alternatives(value).is_none_or(|all| all.iter().any(Alternative::has_more_than_a_name))
        }
        ["traefik", "http", section, ..] => !SECTIONS.contains(&section),
        _ => false,
    };
    labels.iter().filter(|_| !is_disabled(labels)).filter(is_typo).collect()
}

/// The sites in a rule; `None` if it cannot be read.
pub fn sites_in(rule: &str) -> Option<Vec<Site>> {
    Some(alternatives(rule)?.iter().filter_map(Alternative::site).collect())
}

/// The sites in a rule that renew may probe unasked: all but those with an exact `Path`.
pub fn sites_to_probe(rule: &str) -> Vec<Site> {
    let all = alternatives(rule).unwrap_or_default();
    all.iter().filter(|it| !it.has_exact_path).filter_map(Alternative::site).collect()
}

fn alternatives(rule: &str) -> Option<Vec<Alternative<'_>>> {
    let mut parser = Parser { rest: rule, depth: 0 };
    parser.any_of().filter(|_| parser.rest.trim().is_empty())
}

/// A middleware that may lead to a login.
#[derive(Debug, PartialEq)]
pub enum Middleware {
    /// It asks the host of this name, in lower case.
    ForwardAuth(String),
    /// It stands for the middlewares of these names.
    Chain(BTreeSet<String>),
}

/// Finds such middlewares, by name, in the labels of a compose service.
pub fn middlewares(labels: &BTreeMap<String, String>) -> BTreeMap<String, Middleware> {
    let read = |(label, value): (&String, &String)| {
        let middleware = match label.to_ascii_lowercase().splitn(5, '.').collect::<Vec<_>>()[..] {
            ["traefik", "http", "middlewares", _, "forwardauth.address"] => {
                let host = UrlParts::split(value.trim())?.place.split(':').next()?;
                Middleware::ForwardAuth(host.to_ascii_lowercase())
            }
            ["traefik", "http", "middlewares", _, "chain.middlewares"] => {
                Middleware::Chain(names_in(value))
            }
            _ => return None,
        };
        Some((label.split('.').nth(3)?.to_owned(), middleware))
    };
    labels.iter().filter_map(read).filter(|_| !is_disabled(labels)).collect()
}

/// The names of the middlewares that a `router` uses.
pub fn middlewares_of(router: &Router) -> BTreeSet<String> {
    router.get("middlewares").map(|list| names_in(list)).unwrap_or_default()
}

/// Reads a list of middlewares. One of another provider keeps its suffix, so no label defines it.
pub fn names_in(list: &str) -> BTreeSet<String> {
    list.split(',').map(|name| name.trim().trim_end_matches("@docker").to_owned()).collect()
}

/// One way to satisfy a rule.
#[derive(Clone, Copy, Default)]
struct Alternative<'r> {
    host: Option<&'r str>,
    path: &'r str,
    has_exact_path: bool,
}

impl Alternative<'_> {
    fn site(&self) -> Option<Site> {
        Site::named(self.host?, self.path)
    }

    /// Returns true if one pair of quotes holds a comma, a blank or a slash, as in `a.org, b.org` or
    /// `https://a.org`.
    fn has_more_than_a_name(&self) -> bool {
        self.host.is_some_and(|host| {
            host.contains(|it: char| it == ',' || it == '/' || it.is_whitespace())
        })
    }
}

/// A recursive descent over a rule. Each method returns `None` at a syntax error.
struct Parser<'r> {
    rest: &'r str,
    depth: usize,
}

impl<'r> Parser<'r> {
    /// Reads terms that are joined by `||`.
    fn any_of(&mut self) -> Option<Vec<Alternative<'r>>> {
        let mut all = self.all_of()?;
        while self.skip("||") {
            all.extend(self.all_of()?);
        }
        Some(all)
    }

    /// Reads terms that are joined by `&&`.
    fn all_of(&mut self) -> Option<Vec<Alternative<'r>>> {
        let mut all = self.term()?;
        while self.skip("&&") {
            let next = self.term()?;
            let both = |one: &Alternative<'r>, other: &Alternative<'r>| Alternative {
                host: one.host.or(other.host),
                path: if other.path.len() > one.path.len() { other.path } else { one.path },
                has_exact_path: one.has_exact_path || other.has_exact_path,
            };
            let pairs = all.iter().flat_map(|one| next.iter().map(move |other| both(one, other)));
            all = pairs.take(ALTERNATIVES_MAX).collect();
        }
        Some(all)
    }

    /// Reads a matcher, a negation, or an expression in brackets.
    fn term(&mut self) -> Option<Vec<Alternative<'r>>> {
        self.depth = Some(self.depth + 1).filter(|depth| *depth <= DEPTH_MAX)?;
        let found = if self.skip("!") {
            // What a rule excludes, such as `/admin`, is taken not to be the site itself.
            self.term().map(|_| vec![Alternative::default()])
        } else if self.skip("(") {
            self.any_of().filter(|_| self.skip(")"))
        } else {
            self.matcher()
        };
        self.depth -= 1;
        found
    }

    /// Reads a call such as ``Host(`a.org`)``. Traefik 2 takes several arguments as alternatives.
    fn matcher(&mut self) -> Option<Vec<Alternative<'r>>> {
        let (name, rest) = self.rest.split_once('(')?;
        let name = Some(name.trim().to_ascii_lowercase()).filter(|it| MATCHERS.contains(&&**it))?;
        self.rest = rest;
        let mut found = Vec::new();
        loop {
            let argument = self.quoted()?;
            match name.as_str() {
                "host" | "hostheader" => {
                    found.push(Alternative { host: Some(argument), ..Alternative::default() });
                }
                // In Traefik 2, braces begin a pattern.
                "path" | "pathprefix" if !argument.contains('{') => {
                    let has_exact_path = name == "path";
                    found.push(Alternative { host: None, path: argument, has_exact_path });
                }
                _ => {}
            }
            // As in Go, a comma may follow the last argument.
            let has_comma = self.skip(",");
            if self.skip(")") {
                return Some(found);
            }
            has_comma.then_some(())?;
        }
    }

    fn quoted(&mut self) -> Option<&'r str> {
        let quote = ["`", "\""].into_iter().find(|quote| self.skip(quote))?;
        let (text, rest) = self.rest.split_once(quote)?;
        self.rest = rest;
        Some(text)
    }

    /// Skips a `token`, and returns true, if that comes next.
    fn skip(&mut self, token: &str) -> bool {
        let after = self.rest.trim_start().strip_prefix(token);
        self.rest = after.unwrap_or(self.rest);
        after.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_has_the_sites_that_a_plain_request_reaches() {
        let deep = format!("{}Host(`a`){}", "(".repeat(9999), ")".repeat(9999));
        for (rule, sites) in [
            ("Host(`A.org`)", "a.org"),
            ("Host(`a`, `b`)", "a b"),
            ("Host(`a`,) || Host(`b`, \n)", "a b"),
            ("Host(`a`,,)", ""),
            (" host( \"a\" )\n|| Host(`b`) && PathPrefix(`/x`) ", "a b/x"),
            ("(Host(`a`) || Host(`b`)) && (Path(`/x`) || PathPrefix(`/y`))", "a/x a/y b/x b/y"),
            ("PathPrefix(`/x`) && Host(`a`) && !PathPrefix(`/x/admin`)", "a/x"),
            ("Host(`a`) && !(ClientIP(`10.0.0.0/8`) || Host(`b`))", "a"),
            ("Host(`a`) && Header(`X`, `y`) || Host(`b`)", "b"),
            ("HostRegexp(`^(a|b)\\.org$`) || Host(`*.c`) || Host(`d`)", "d"),
            ("Host(`a`) && Path(`/{id:[0-9]+}`)", ""),
            ("PathPrefix(`/x`)", ""),
            ("Host(`app.`) || Host(`.org`) || Host(``)", "app"),
            ("Host('a')", ""),
            ("Host(`a`", ""),
            ("Host(`a`) Host(`b`)", ""),
            (&deep, ""),
        ] {
            let found =
                Vec::from_iter(sites_in(rule).iter().flatten().map(Site::to_string)).join(" ");
            assert_eq!(found, sites, "{rule:.80}");
        }
    }

    #[test]
    fn an_exact_path_is_not_probed() {
        for (rule, sites) in [
            ("Host(`a`) && Path(`/hooks/open-door`)", ""),
            ("path(`/`) && Host(`a`, `b`)", ""),
            ("Host(`a`) && Path(`/x`, `/y`)", ""),
            ("Host(`a`) && PathPrefix(`/x`) && Path(`/x`)", ""),
            ("Host(`a`) && (Path(`/x`) || PathPrefix(`/y`))", "a/y"),
            ("Host(`a`) && Path(`/x`) || Host(`b`)", "b"),
            ("Host(`a`) && !Path(`/x`)", "a"),
        ] {
            let found = Vec::from_iter(sites_to_probe(rule).iter().map(Site::to_string)).join(" ");
            assert_eq!(found, sites, "{rule}");
        }
    }

    #[test]
    fn a_typo_is_told_from_a_rule_without_a_site() {
        for (label, rule, expected) in [
            ("traefik.http.routers.a.rule", "HostRegexp(`.*`)", false),
            ("traefik.http.routers.a.rule", "Host(`a)", true),
            ("traefik.http.routers.a.rule", "Host(a)", true),
            ("traefik.http.router.a.rule", "Host(`a`)", true),
            ("traefik.http.routers.a.rule", "Host(`a, b`)", true),
            ("traefik.http.routers.a.rule", "Host(`https://a`)", true),
            ("traefik.http.routers.a.rule", "Host(`a b`) || Host(`c`)", true),
            ("traefik.http.routers.a.rule", "Host(`a`, `b`)", false),
            ("traefik.http.routers.a.rule", "Host(`a`) && PathPrefx(`/`)", true),
            ("traefik.http.routers.a.rule", "Hosts(`a`)", true),
            ("traefik.http.routers.a.rule", "Host(`a`) && Header(`X`, `b, c`)", false),
        ] {
            let labels = [(label.to_owned(), rule.to_owned())].into();
            assert_eq!(!typos(&labels).is_empty(), expected, "{label} {rule}");
        }
    }

    #[test]
    fn a_router_leads_to_the_service_of_its_container() {
        let of = |project, labels: &[(&str, &str)]| {
            let labels = labels.iter().map(|(key, value)| (key.to_string(), value.to_string()));
            routers(&ServiceKey::new(project, "web"), &labels.collect())
        };
        let rule = ("Traefik.HTTP.routers.Shop.Rule", "Host(`a`)");
        let port = ("traefik.http.services.shop.loadbalancer.server.port", "80");
        assert_eq!(of("one", &[rule])["Shop"]["rule"], "Host(`a`)");
        assert_ne!(of("one", &[rule]), of("two", &[rule]));
        assert_eq!(of("one", &[rule, port]), of("two", &[rule, port]));
        assert!(of("one", &[rule, ("traefik.enable", "False")]).is_empty());
    }
}
