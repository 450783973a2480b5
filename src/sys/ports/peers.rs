//! Those with whom a container talks, as the kernel's tables for its network namespace show them.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;

use super::inside::table;

/// The IPv4 addresses with which a container has exchanged packets (`/proc/net/arp`). The table begins
/// empty at each start. A busy host drops an entry that has been idle for a minute (arp(7), `gc_stale_time`).
/// `None` if renew cannot see the container's first process, which has this `pid`.
pub(crate) fn addresses(container: &str, pid: i32) -> Option<BTreeSet<IpAddr>> {
    let entries = table(container, pid, "arp")?;
    Some(entries.lines().filter_map(|line| line.split(' ').next()?.parse().ok()).collect())
}

/// The paths, inside a container, of its Unix sockets (`/proc/net/unix`).
pub(crate) fn socket_paths(container: &str, pid: i32) -> Option<Vec<PathBuf>> {
    let entries = table(container, pid, "unix")?;
    Some(entries.lines().filter_map(|line| Some(line[line.find('/')?..].into())).collect())
}
