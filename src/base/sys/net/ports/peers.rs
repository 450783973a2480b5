//! Those with whom a container talks, as the kernel's tables for its network namespace show them.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;

use super::inside::table;
use super::{Protocol, address_of, entries};

/// The IPv4 addresses with which a container has exchanged packets (`/proc/net/arp`). The table begins
/// empty at each start. A busy host drops an entry that has been idle for a minute (arp(7), `gc_stale_time`).
/// `None` if renew cannot see the container's first process, which has this `pid`.
pub fn addresses(container: &str, pid: i32) -> Option<BTreeSet<IpAddr>> {
    let entries = table(container, pid, "arp")?;
    Some(entries.lines().filter_map(|line| line.split(' ').next()?.parse().ok()).collect())
}

/// The IPv6 addresses with which a container has a connection, or has just closed one (`/proc/net/tcp6`).
/// `/proc` has no table of neighbours for IPv6, so an address that is missing proves nothing.
pub fn connected_by_ipv6(container: &str, pid: i32) -> BTreeSet<IpAddr> {
    let entries = table(container, pid, "tcp6").unwrap_or_default();
    let remote = |line: &str| address_of(line.split_whitespace().nth(2)?.split_once(':')?.0);
    let all = entries.lines().filter_map(remote);
    all.filter(|it| it.to_canonical().is_ipv6() && !it.is_loopback() && !it.is_unspecified())
        .collect()
}

/// The number of packets that a container has sent to others (`/proc/net/dev`).
pub fn packets_sent(container: &str, pid: i32) -> Option<u64> {
    let entries = table(container, pid, "dev")?;
    let interfaces = entries.lines().filter_map(|line| line.split_once(':'));
    let outer = interfaces.filter(|(name, _)| name.trim() != "lo");
    // Eight figures on what it has received come first, and then the bytes that it has sent.
    outer.map(|(_, figures)| figures.split_whitespace().nth(9)?.parse::<u64>().ok()).sum()
}

/// The other hosts that a container has called by TCP.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Calls {
    /// Those to which it is connected, or is connecting.
    pub open: BTreeSet<IpAddr>,
    /// Those of a connection that has just ended.
    pub closed: BTreeSet<IpAddr>,
}

/// The calls of a container; `None` if renew cannot see it.
pub fn called(container: &str, pid: i32) -> Option<Calls> {
    let [ipv4, ipv6] = Protocol::Tcp.tables().map(|name| table(container, pid, name));
    Some(calls_in(&(ipv4? + &ipv6.unwrap_or_default())))
}

fn calls_in(table: &str) -> Calls {
    /// `TCP_ESTABLISHED` and `TCP_SYN_SENT` (linux `net/tcp_states.h`).
    const OPEN: [&str; 2] = ["01", "02"];
    let served = entries(table, Protocol::Tcp);
    let call = |line: &str| {
        let mut fields = line.split_whitespace().skip(1);
        let port = u16::from_str_radix(fields.next()?.split_once(':')?.1, 16).ok()?;
        let remote = address_of(fields.next()?.split_once(':')?.0)?.to_canonical();
        let is_call = served.iter().all(|it| it.port.number != port) && !remote.is_loopback();
        is_call.then_some((remote, OPEN.contains(&fields.next()?)))
    };
    let mut calls = Calls::default();
    for (remote, is_open) in table.lines().filter_map(call) {
        if is_open { &mut calls.open } else { &mut calls.closed }.insert(remote);
    }
    calls
}

/// The paths, inside a container, of its Unix sockets (`/proc/net/unix`).
pub fn socket_paths(container: &str, pid: i32) -> Option<Vec<PathBuf>> {
    let entries = table(container, pid, "unix")?;
    Some(entries.lines().filter_map(|line| Some(line[line.find('/')?..].into())).collect())
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::{Calls, calls_in};

    #[test]
    fn only_connections_that_a_container_has_made_to_others_are_calls() {
        let hex = |octets: [u8; 4]| format!("{:08X}", u32::from_ne_bytes(octets));
        let mut table = "sl local_address rem_address st\n".to_owned();
        for (port, remote, state) in [
            ("0050", [0, 0, 0, 0], "0A"),
            ("0050", [10, 0, 0, 2], "01"),
            ("9C40", [10, 0, 0, 3], "01"),
            ("9C41", [10, 0, 0, 4], "06"),
            ("9C42", [127, 0, 0, 1], "01"),
        ] {
            let (own, remote) = (hex([10, 0, 0, 1]), hex(remote));
            table += &format!("0: {own}:{port} {remote}:1538 {state} 0:0 0:0 0 0 0 7\n");
        }
        let only = |last| [Ipv4Addr::new(10, 0, 0, last).into()].into();
        assert_eq!(calls_in(&table), Calls { open: only(3), closed: only(4) });
    }
}
