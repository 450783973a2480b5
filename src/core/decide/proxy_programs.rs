//! The programs that renew knows as reverse proxies, and the two ways to recognise one.
//!
//! The name of an image is proof enough to let a proxy run during a snapshot. A mere mention, as in
//! the name or the arguments of a container, is for rules that lose little by a wrong guess.

/// The time at which a proxy looks up the name of an upstream, by default.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lookup {
    ForEachConnection,
    /// So it keeps calling the address of a container that was replaced.
    AtStart,
}

const PROGRAMS: [(&str, Lookup); 5] = [
    ("caddy", Lookup::ForEachConnection),
    ("haproxy", Lookup::AtStart),
    ("nginx", Lookup::AtStart),
    ("openresty", Lookup::AtStart),
    ("traefik", Lookup::ForEachConnection),
];

/// The words that may follow the program in the name of its image.
const EDITIONS: [&str; 7] =
    ["unprivileged", "proxy", "docker", "alpine", "debian", "ubuntu", "cloudflare"];

/// Returns true for the image of a proxy, but not for that of a tool beside one.
pub fn is_proxy(image: &str) -> bool {
    let name = image.rsplit('/').next().and_then(|last| last.split([':', '@']).next());
    let mut words = name.unwrap_or_default().split('-');
    words.next().is_some_and(|first| PROGRAMS.iter().any(|(program, _)| *program == first))
        && words.all(|it| EDITIONS.contains(&it))
}

/// The lookups of the proxies that these `texts` mention.
pub fn mentioned_in<'t>(texts: impl IntoIterator<Item = &'t str>) -> Vec<Lookup> {
    let texts = Vec::from_iter(texts.into_iter().map(str::to_ascii_lowercase));
    let mentioned = PROGRAMS.iter().filter(|(name, _)| texts.iter().any(|it| it.contains(name)));
    mentioned.map(|(_, lookup)| *lookup).collect()
}

#[cfg(test)]
mod tests {
    use super::{Lookup, is_proxy, mentioned_in};

    #[test]
    fn a_proxy_is_known_by_the_name_of_its_image() {
        for image in [
            "nginx",
            "r:5000/a/traefik:3",
            "caddy@sha256:0",
            "nginxinc/nginx-unprivileged:1",
            "openresty/openresty:alpine",
        ] {
            assert!(is_proxy(image), "{image}");
        }
        for image in
            ["traefik/whoami", "nginx-prometheus-exporter", "shop:nginx", "nginx-proxy-manager"]
        {
            assert!(!is_proxy(image), "{image}");
        }
    }

    #[test]
    fn a_mention_tells_when_it_looks_names_up() {
        assert_eq!(mentioned_in(["front-1", "/usr/sbin/NGINX"]), [Lookup::AtStart]);
        assert_eq!(mentioned_in(["my-caddy"]), [Lookup::ForEachConnection]);
        assert_eq!(mentioned_in(["shop"]), []);
    }
}
