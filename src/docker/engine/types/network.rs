//! Networks, and how a container is in one.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::id::ContainerId;
use crate::sys::http::Cidr;

/// A network a container is in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Network {
    /// Its name.
    pub name: String,
    /// Its id; empty before the first start.
    pub id: String,
    /// Whether the container has an interface there now: only one that runs has.
    pub is_connected: bool,
    /// What it is reached by there.
    pub addresses: Vec<IpAddr>,
    /// Those addresses that were asked for; the engine gave it the others.
    pub chosen: Vec<IpAddr>,
    /// The address of its interface; empty without one.
    pub mac: String,
}

impl Network {
    /// Whether a compose file means this one: by its name, or by its id.
    #[must_use]
    pub fn is_called(&self, name: &str) -> bool {
        self.name == name || self.id == name
    }
}

/// A network as the engine has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NetworkInspected {
    /// Its id.
    pub id: String,
    /// Its name.
    pub name: String,
    /// Whether its addresses come from the space that networks of this host share: no two of these can
    /// have the same.
    pub has_shared_pools: bool,
    /// All labels.
    pub labels: BTreeMap<String, String>,
    /// Where its addresses come from.
    pub pools: Vec<AddressPool>,
    /// The running containers in it, by id, with their names.
    pub containers: BTreeMap<ContainerId, String>,
}

/// A block of addresses of a network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddressPool {
    /// Which addresses; none where the engine did not say.
    pub subnet: Option<Cidr>,
    /// Those of them that no container gets: the gateway's, and what was set aside.
    pub reserved: Vec<IpAddr>,
}

impl AddressPool {
    /// A block as it was declared, each in its own words. The gateway of a bridge that names none gets the
    /// first address that the engine may give away, and the engine does not say so (libnetwork `ipam`).
    #[must_use]
    pub fn declared<'t>(
        (subnet, range, gateway): (&str, &str, &'t str),
        set_aside: impl Iterator<Item = &'t str>,
        is_bridge: bool,
    ) -> AddressPool {
        let subnet: Option<Cidr> = subnet.parse().ok();
        // With engine 20.10 the gateway of an IPv6 network has its prefix behind it.
        let address = |text: &str| text.split('/').next()?.parse().ok();
        let first = subnet.filter(|_| is_bridge && gateway.is_empty()).map(|subnet| {
            let start = range.parse().unwrap_or(subnet).start();
            if start == subnet.start() { subnet.first() } else { start }
        });
        let named = set_aside.chain([gateway]).filter_map(address);
        AddressPool { subnet, reserved: named.chain(first).collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::AddressPool;

    #[test]
    fn who_has_an_address_that_no_container_gets() {
        for (subnet, range, gateway, reserved) in [
            ("10.1.2.0/24", "", "", "10.1.2.1"),
            ("10.1.2.7/24", "10.1.2.0/25", "", "10.1.2.1"),
            ("10.1.2.0/24", "10.1.2.64/26", "", "10.1.2.64"),
            ("10.1.2.0/24", "10.1.2.64/26", "10.1.2.254", "10.1.2.254"),
            ("fd00:1::/64", "", "", "fd00:1::1"),
            ("fd00:1::/64", "", "fd00:1::9/64", "fd00:1::9"),
            ("", "", "", ""),
        ] {
            let pool = AddressPool::declared((subnet, range, gateway), [].into_iter(), true);
            let found: Vec<String> = pool.reserved.iter().map(ToString::to_string).collect();
            assert_eq!(found.join(" "), reserved, "{subnet} {range} {gateway}");
        }
        let apart = AddressPool::declared(("10.1.2.0/24", "", ""), ["10.1.2.9"].into_iter(), false);
        assert_eq!(apart.reserved.len(), 1, "only a bridge is sure to have a gateway");
    }
}
