//! Finds the ports to which a change of labels moves Traefik's traffic.
//!
//! Suppose that `web` listens on 8080, and that a commit changes its `loadbalancer.server.port` from
//! 8080 to 81. Then `web` has to listen on 81, although no earlier version did.

use std::collections::BTreeMap;

use super::traefik;
use crate::model::views::ServiceView;
use renew_base::sys::net::ports::{InnerPorts, Protocol};

/// Traefik's ports before and after a change.
#[derive(Debug, Clone, Default)]
pub struct Rerouting {
    from: TraefikPorts,
    to: TraefikPorts,
}

/// The ports to which Traefik sends the traffic of one compose service.
#[derive(Debug, Clone, Default)]
struct TraefikPorts {
    by_label: BTreeMap<String, (u16, Protocol)>,
    /// Traefik takes the lowest exposed port if no label names one.
    uses_lowest_exposed: bool,
}

impl Rerouting {
    /// Compares two definitions of a compose service.
    pub fn between(old: ServiceView<'_>, new: ServiceView<'_>) -> Rerouting {
        Rerouting { from: TraefikPorts::of(old), to: TraefikPorts::of(new) }
    }

    /// The ports that take the place of one on which the old container has `listened`. The new
    /// container has these `exposed` TCP ports.
    pub fn new_ports(&self, listened: &InnerPorts, exposed: &[u16]) -> InnerPorts {
        let mut ports = InnerPorts::new();
        for (label, port) in &self.to.by_label {
            let old = self.from.by_label.get(label);
            ports.extend(old.filter(|old| *old != port && listened.contains(old)).map(|_| *port));
        }
        // The label may have got another name too, or have come or gone.
        let (from, to) = (self.from.all(exposed), self.to.all(exposed));
        if !(&from - &to).is_disjoint(listened) {
            ports.extend(&to - &from);
        }
        ports
    }
}

impl TraefikPorts {
    fn of(declared: ServiceView<'_>) -> TraefikPorts {
        let labels = declared.labels();
        let by_label = traefik::port_labels(&labels).into_iter();
        let by_label = by_label.filter_map(|(label, number, protocol)| {
            Some((label, (number.parse().ok()?, protocol)))
        });
        let uses_lowest_exposed = traefik::uses_lowest_exposed(&labels);
        TraefikPorts { by_label: by_label.collect(), uses_lowest_exposed }
    }

    fn all(&self, exposed: &[u16]) -> InnerPorts {
        let default = exposed.iter().min().filter(|_| self.uses_lowest_exposed);
        self.by_label
            .values()
            .copied()
            .chain(default.map(|number| (*number, Protocol::Tcp)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use serde_json::{Map, json};

    use super::*;

    /// `a=80` is the port of Traefik's service `a`, and `on` or `off` the value of `traefik.enable`.
    /// `>a` is a router that leads to `a`.
    fn definition(words: &str) -> Value {
        let label = |word: &str| match word.split_once('=') {
            Some((name, port)) => {
                (format!("traefik.http.services.{name}.loadBalancer.server.port"), json!(port))
            }
            None if word.starts_with('>') => {
                (format!("traefik.http.routers.{}.service", word.len()), json!(word[1..]))
            }
            None => ("traefik.enable".to_owned(), json!((word == "on").to_string())),
        };
        json!({ "labels": words.split_whitespace().map(label).collect::<Map<_, _>>() })
    }

    #[test]
    fn a_port_is_required_only_in_place_of_one_that_worked() {
        let listened = [(80, Protocol::Tcp), (90, Protocol::Tcp)].into();
        for (old, new, expected) in [
            ("a=80", "a=81", &[81][..]),
            ("a=80", "a=90", &[90]),
            ("a=80", "b=81", &[81]),
            ("a=80 b=80", "a=80 b=81", &[81]),
            ("on", "a=81", &[81]),
            ("a=90", "on", &[80]),
            ("a=80", "a=80", &[]),
            ("a=80", "a=80 b=81", &[]),
            ("a=82", "a=81", &[]),
            ("", "a=81", &[]),
            ("a=80", "", &[]),
            ("a=80", "a=81 off", &[]),
            ("a=80 off", "a=81", &[]),
            ("a=90", "a=http", &[]),
            ("a=80", "a=9999 >api@internal", &[]),
            (">api@internal", "a=9999 >api@internal", &[]),
            ("a=90", ">api@internal", &[]),
            ("a=80", "a=81 >api@internal >a@docker", &[81]),
            ("a=80 b=90 >a", "a=80 b=81 >a", &[]),
        ] {
            let rerouting = Rerouting::between(
                ServiceView::new(&definition(old)),
                ServiceView::new(&definition(new)),
            );
            let ports = rerouting.new_ports(&listened, &[443, 80]);
            assert_eq!(Vec::from_iter(ports.iter().map(|it| it.0)), expected, "{old} -> {new}");
        }
    }
}
