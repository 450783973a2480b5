//! Lists the IP and MAC addresses that a compose file fixes for a compose service.
//!
//! Only one container in a network can have such an address. So renew needs them to find conflicts
//! before a change, to order starts, and to know that an old and a new container cannot run
//! together.

use std::fmt;
use std::net::IpAddr;

use serde_json::Value;

use crate::model::Model;
use crate::model::variables::plain;
use crate::model::views::ServiceView;
use renew_clients::docker::engine::Network;

/// An address that a container is to have in a network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Address {
    /// An IPv4 or IPv6 address.
    Ip(IpAddr),
    /// A MAC address.
    Mac(String),
}

impl Address {
    /// Returns true if the endpoint has this address.
    pub fn is_of(&self, endpoint: &Network) -> bool {
        match self {
            Address::Ip(address) => endpoint.addresses.contains(address),
            Address::Mac(address) => endpoint.mac.eq_ignore_ascii_case(address),
        }
    }

    /// Returns true if both addresses are of the same kind, so that an interface can have only one.
    pub fn replaces(&self, other: &Address) -> bool {
        match (self, other) {
            (Address::Ip(own), Address::Ip(other)) => own.is_ipv4() == other.is_ipv4(),
            (Address::Mac(_), Address::Mac(_)) => true,
            _ => false,
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Address::Ip(address) => address.fmt(f),
            Address::Mac(address) => f.write_str(address),
        }
    }
}

/// Returns true if a compose service has a fixed address. Such a service starts before others.
pub fn fixes_an_address(model: Model<'_>, name: &str) -> bool {
    model.service(name).is_some_and(|declared| !fixed(model, declared).is_empty())
}

/// Lists the fixed addresses of a compose service. Each item has the network's name in the engine,
/// the network's key in the compose file, and the address.
pub fn fixed(model: Model<'_>, declared: ServiceView<'_>) -> Vec<(String, String, Address)> {
    let mut all = Vec::new();
    // A service-level MAC address applies to the first network: by priority, then by name.
    let networks = declared.network_keys();
    let first = networks
        .iter()
        .rev()
        .max_by_key(|key| declared.0["networks"][*key]["priority"].as_i64().unwrap_or(0));
    if let (Some(key), Some(mac)) = (first, text(&declared.0["mac_address"])) {
        all.push((model.network_name(key), key.clone(), Address::Mac(mac)));
    }
    for key in networks {
        let endpoint = &declared.0["networks"][&key];
        let [ipv4, ipv6] = ["ipv4_address", "ipv6_address"]
            .map(|field| text(&endpoint[field])?.parse().ok().map(Address::Ip));
        let mac = text(&endpoint["mac_address"]).map(Address::Mac);
        let name = model.network_name(&key);
        for address in [ipv4, ipv6, mac].into_iter().flatten() {
            all.push((name.clone(), key.clone(), address));
        }
    }
    all
}

fn text(value: &Value) -> Option<String> {
    value.as_str().map(plain).filter(|text| !text.is_empty())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::fixed;
    use crate::model::Model;
    use crate::model::views::ServiceView;

    #[test]
    fn fixed_addresses_are_read() {
        let whole = json!({
            "name": "p",
            "networks": {"default": {"name": "p_default"}, "back": {"name": "b", "external": true}},
        });
        for (networks, expected) in [
            (json!({"default": null}), ""),
            (json!({"default": {"aliases": ["x"], "ipv4_address": ""}}), ""),
            (json!({"default": {"ipv4_address": "10.0.0.2"}}), "p_default 10.0.0.2"),
            (
                json!({"back": {"ipv4_address": "10.0.0.2", "ipv6_address": "fd00::0:2"}}),
                "b 10.0.0.2, b fd00::2",
            ),
            (json!({"back": {"mac_address": "02:42:ac:11:00:02"}}), "b 02:42:ac:11:00:02"),
        ] {
            let declared = json!({"networks": networks, "mac_address": ""});
            let found = fixed(Model::new(&whole), ServiceView::new(&declared)).into_iter();
            let found: Vec<String> =
                found.map(|(name, _, one)| format!("{name} {}", one)).collect();
            assert_eq!(found.join(", "), expected, "{declared}");
        }
    }
}
