//! Networks, their address pools, and the attachments of containers.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::id::ContainerId;
use renew_base::sys::net::http::Cidr;

/// A network a container is in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Network {
    /// Its name.
    pub name: String,
    /// Its id; empty before the first start.
    pub id: String,
    /// True if the container has an interface in it now, which requires that it runs.
    pub is_connected: bool,
    /// The container's addresses in this network.
    pub addresses: Vec<IpAddr>,
    /// The addresses that were configured rather than assigned by the engine.
    pub chosen: Vec<IpAddr>,
    /// The address of its interface; empty without one.
    pub mac: String,
}

impl Network {
    /// Returns true if this network has that name or id.
    pub fn is_called(&self, name_or_id: &str) -> bool {
        self.name == name_or_id || self.id == name_or_id
    }
}

/// A network as the engine has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NetworkInspected {
    /// Its id.
    pub id: String,
    /// Its name.
    pub name: String,
    /// Its driver, such as `bridge`.
    pub driver: String,
    /// True if its subnets come from the host's common address space, in which they cannot overlap.
    pub has_shared_pools: bool,
    /// All labels.
    pub labels: BTreeMap<String, String>,
    /// The address pools.
    pub pools: Vec<AddressPool>,
    /// The running containers in it, by id, with their names.
    pub containers: BTreeMap<ContainerId, String>,
}

/// A block of addresses of a network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddressPool {
    /// The subnet, if the engine reports it.
    pub subnet: Option<Cidr>,
    /// The addresses that no container gets: the gateway and the auxiliary addresses.
    pub reserved: Vec<IpAddr>,
}

impl AddressPool {
    /// Parses a declared pool. If a bridge names no gateway, the engine gives it the first
    /// assignable address without reporting that (libnetwork `ipam`).
    pub fn declared<'t>(
        subnet: &str,
        range: &str,
        gateway: &'t str,
        auxiliary: impl Iterator<Item = &'t str>,
        is_bridge: bool,
    ) -> AddressPool {
        let subnet: Option<Cidr> = subnet.parse().ok();
        // With engine 20.10 the gateway of an IPv6 network has its prefix behind it.
        let address = |text: &str| text.split('/').next()?.parse().ok();
        let first = subnet.filter(|_| is_bridge && gateway.is_empty()).map(|subnet| {
            let start = range.parse().unwrap_or(subnet).start();
            if start == subnet.start() { subnet.first() } else { start }
        });
        let named = auxiliary.chain([gateway]).filter_map(address);
        AddressPool { subnet, reserved: named.chain(first).collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::AddressPool;

    #[test]
    fn a_pool_reserves_its_gateway_and_auxiliary_addresses() {
        for (subnet, range, gateway, reserved) in [
            ("10.1.2.0/24", "", "", "10.1.2.1"),
            ("10.1.2.7/24", "10.1.2.0/25", "", "10.1.2.1"),
            ("10.1.2.0/24", "10.1.2.64/26", "", "10.1.2.64"),
            ("10.1.2.0/24", "10.1.2.64/26", "10.1.2.254", "10.1.2.254"),
            ("fd00:1::/64", "", "", "fd00:1::1"),
            ("fd00:1::/64", "", "fd00:1::9/64", "fd00:1::9"),
            ("", "", "", ""),
        ] {
            let pool = AddressPool::declared(subnet, range, gateway, [].into_iter(), true);
            let found: Vec<String> = pool.reserved.iter().map(ToString::to_string).collect();
            assert_eq!(found.join(" "), reserved, "{subnet} {range} {gateway}");
        }
        let apart = AddressPool::declared("10.1.2.0/24", "", "", ["10.1.2.9"].into_iter(), false);
        assert_eq!(apart.reserved.len(), 1, "only a bridge is sure to have a gateway");
    }
}
