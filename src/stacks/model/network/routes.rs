//! Finds the ports inside a container to which the host or a reverse proxy sends traffic.
//!
//! With `verify.ports`, renew checks after a change that the container listens on such ports. They
//! come from `ports` and `expose`, and from the settings of well-known proxies, such as the Traefik
//! label `loadbalancer.server.port`. This module reads no disk.

use serde_json::Value;

use super::traefik;
use crate::model::Model;
use crate::model::views::ServiceView;
use renew_base::sys::net::ports::{InnerPorts, Port, Protocol};

/// The ports that a compose service names.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Routes {
    /// The ports that the compose service publishes, exposes or gives to a proxy by number.
    pub named: InnerPorts,
    /// True if a proxy routes to the compose service without a port number, and so takes a port
    /// that the image exposes.
    pub uses_exposed_port: bool,
}

impl Routes {
    /// Reads the routes of a compose service, and of the one whose network it shares.
    pub fn of(model: Model<'_>, declared: ServiceView<'_>) -> Routes {
        let parent = declared.network_mode().and_then(|it| it.strip_prefix("service:"));
        let mut routes = Routes::default();
        for service in [declared].into_iter().chain(parent.and_then(|name| model.service(name))) {
            routes.add_published(service);
            routes.add_proxied(service);
        }
        routes
    }

    /// Returns true if nothing leads to the compose service.
    pub fn is_empty(&self) -> bool {
        self.named.is_empty() && !self.uses_exposed_port
    }

    /// The ports to which traffic goes in a container that has these `exposed` TCP ports.
    pub fn ports(&self, exposed: &[u16]) -> InnerPorts {
        let default = exposed.iter().min().filter(|_| self.uses_exposed_port);
        self.named.iter().copied().chain(default.map(|number| (*number, Protocol::Tcp))).collect()
    }

    fn add_published(&mut self, service: ServiceView<'_>) {
        for port in service.ports() {
            if let Some(number) = port.target() {
                self.add(&number.to_string(), port.protocol());
            }
        }
        for port in service.0["expose"].as_array().into_iter().flatten().filter_map(Value::as_str) {
            let (numbers, protocol) = port.split_once('/').unwrap_or((port, "tcp"));
            self.add(numbers, protocol);
        }
    }

    /// Adds the ports that the labels of Traefik and caddy-docker-proxy, or the variables of
    /// nginx-proxy, route to.
    fn add_proxied(&mut self, service: ServiceView<'_>) {
        let mut proxied = Routes::default();
        let labels = service.labels();
        let is_routed =
            traefik::uses_lowest_exposed(&labels) || service.variable("VIRTUAL_HOST").is_some();
        proxied.add(service.variable("VIRTUAL_PORT").unwrap_or_default(), "tcp");
        for (_, number, protocol) in traefik::port_labels(&labels) {
            proxied.add(number, protocol.name());
        }
        for (label, value) in &labels {
            if label.to_ascii_lowercase().starts_with("caddy")
                && let Some((_, rest)) = value.split_once("upstreams")
            {
                // Caddy's labels have `{{upstreams 8080}}`, `{{upstreams https}}` or
                // `{{upstreams}}`.
                let number = rest.split(|c: char| !c.is_ascii_digit()).find(|it| !it.is_empty());
                proxied.add(
                    number.unwrap_or(if rest.contains("https") { "443" } else { "80" }),
                    "tcp",
                );
            }
        }
        self.uses_exposed_port |= is_routed && proxied.named.is_empty();
        self.named.extend(proxied.named);
    }

    fn add(&mut self, numbers: &str, protocol: &str) {
        if let (Some(numbers), Some(protocol)) =
            (Port::numbers(numbers.trim()), Protocol::named(protocol))
        {
            self.named.extend(numbers.map(|number| (number, protocol)));
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn published_and_routed_ports_are_found() {
        let model = json!({ "services": { "vpn": { "ports": [{ "target": 9091 }] } } });
        let port = "traefik.http.services.a.loadBalancer.server.port";
        let target = "traefik.http.routers.a.service";
        for (service, numbers, uses_exposed_port) in [
            (
                json!({ "ports": [{ "target": 53, "published": "5353", "protocol": "udp" }] }),
                vec![53],
                false,
            ),
            (json!({ "expose": ["80-81", "53/udp"] }), vec![53, 80, 81], false),
            (json!({ "labels": { port: "3000" } }), vec![3000], false),
            (json!({ "labels": { port: "3000", "traefik.enable": "false" } }), vec![], false),
            (json!({ "labels": { port: "3000", "traefik.enable": "False" } }), vec![], false),
            (json!({ "labels": { "traefik.enable": "true" } }), vec![], true),
            (json!({ "labels": { port: "3000", target: "api@internal" } }), vec![], false),
            (json!({ "labels": { target: "api@internal" } }), vec![], false),
            (
                json!({ "labels": { "caddy_0.reverse_proxy": "{{upstreams http 8080}}" } }),
                vec![8080],
                false,
            ),
            (json!({ "labels": { "caddy.reverse_proxy": "{{upstreams}}" } }), vec![80], false),
            (
                json!({ "environment": { "VIRTUAL_HOST": "a", "VIRTUAL_PORT": "81" } }),
                vec![81],
                false,
            ),
            (json!({ "network_mode": "service:vpn" }), vec![9091], false),
        ] {
            let routes = Routes::of(Model::new(&model), ServiceView::new(&service));
            let found: Vec<u16> = routes.named.iter().map(|(number, _)| *number).collect();
            assert_eq!(
                (found, routes.uses_exposed_port),
                (numbers, uses_exposed_port),
                "{service}"
            );
        }
    }
}
