//! The IP and MAC addresses that a compose file fixes for a compose service.

use std::fmt;
use std::net::IpAddr;

use serde_json::Value;

use super::variables::plain;
use super::{Model, referred};
use crate::docker::engine::Network;

/// An address that a container is to have in a network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Address {
    /// Of the network's.
    Ip(IpAddr),
    /// Of its interface.
    Mac(String),
}

impl Address {
    /// Whether an interface has it.
    #[must_use]
    pub fn is_of(&self, end: &Network) -> bool {
        match self {
            Address::Ip(address) => end.addresses.contains(address),
            Address::Mac(address) => end.mac.eq_ignore_ascii_case(address),
        }
    }

    /// Whether both cannot be had by one interface.
    #[must_use]
    pub fn replaces(&self, other: &Address) -> bool {
        match (self, other) {
            (Address::Ip(one), Address::Ip(other)) => one.is_ipv4() == other.is_ipv4(),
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

/// Whether a compose service is to have an address of its own choice: then it is started before others.
#[must_use]
pub fn fixes_an_address(model: Model<'_>, name: &str) -> bool {
    model.service(name).is_some_and(|declared| !fixed(model, declared).is_empty())
}

/// The addresses that a compose service fixes: in which network, by its name and its key, and which.
pub fn fixed(model: Model<'_>, declared: &Value) -> Vec<(String, String, Address)> {
    let text = |value: &Value| value.as_str().map(plain).filter(|text| !text.is_empty());
    let mut all = Vec::new();
    // The one of the service is for its first network: that of the highest priority, then by name.
    let networks = referred(&declared["networks"]);
    let priority = |key: &&String| declared["networks"][*key]["priority"].as_i64().unwrap_or(0);
    let first = networks.iter().rev().max_by_key(priority);
    if let (Some(key), Some(mac)) = (first, text(&declared["mac_address"])) {
        all.push((model.real_name("networks", key), key.clone(), Address::Mac(mac)));
    }
    for key in networks {
        let end = &declared["networks"][&key];
        let ip = |field: &str| text(&end[field])?.parse().ok().map(Address::Ip);
        let mac = text(&end["mac_address"]).map(Address::Mac);
        let name = model.real_name("networks", &key);
        let of_end = [ip("ipv4_address"), ip("ipv6_address"), mac];
        all.extend(of_end.into_iter().flatten().map(|one| (name.clone(), key.clone(), one)));
    }
    all
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::fixed;
    use crate::reconcile::model::Model;

    #[test]
    fn what_a_compose_file_fixes() {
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
            let found = fixed(Model::new(&whole), &declared).into_iter();
            let found: Vec<String> =
                found.map(|(name, _, one)| format!("{name} {}", one)).collect();
            assert_eq!(found.join(", "), expected, "{declared}");
        }
    }
}
