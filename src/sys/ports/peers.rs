//! Those with whom a container talks, as the kernel's tables for its network namespace show them.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;

use super::address_of;
use super::inside::table;

/// The IPv4 addresses with which a container has exchanged packets (`/proc/net/arp`). The table begins
/// empty at each start. A busy host drops an entry that has been idle for a minute (arp(7), `gc_stale_time`).
/// `None` if renew cannot see the container's first process, which has this `pid`.
pub(crate) fn addresses(container: &str, pid: i32) -> Option<BTreeSet<IpAddr>> {
    let entries = table(container, pid, "arp")?;
    Some(entries.lines().filter_map(|line| line.split(' ').next()?.parse().ok()).collect())
}

/// The IPv6 addresses with which a container has a connection, or has just closed one (`/proc/net/tcp6`).
/// `/proc` has no table of neighbours for IPv6, so an address that is missing proves nothing.
pub(crate) fn connected_by_ipv6(container: &str, pid: i32) -> BTreeSet<IpAddr> {
    let entries = table(container, pid, "tcp6").unwrap_or_default();
    let remote = |line: &str| address_of(line.split_whitespace().nth(2)?.split_once(':')?.0);
    let all = entries.lines().filter_map(remote);
    all.filter(|it| it.to_canonical().is_ipv6() && !it.is_loopback() && !it.is_unspecified())
        .collect()
}

/// The paths, inside a container, of its Unix sockets (`/proc/net/unix`).
pub(crate) fn socket_paths(container: &str, pid: i32) -> Option<Vec<PathBuf>> {
    let entries = table(container, pid, "unix")?;
    Some(entries.lines().filter_map(|line| Some(line[line.find('/')?..].into())).collect())
}
