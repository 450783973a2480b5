//! Finds the process that occupies a port, from the kernel's socket tables. Binds a port only for
//! an instant, to confirm a conflict.

#![expect(clippy::disallowed_methods, reason = "reads /proc")]

pub mod connections;
pub mod inside;
pub mod peers;

use std::collections::BTreeSet;
use std::io::Read;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, UdpSocket};
use std::path::Path;
use std::{fs, io};

use serde::{Deserialize, Serialize};

/// The transport protocol of a port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Protocol {
    /// TCP.
    Tcp,
    /// UDP.
    Udp,
}

impl Protocol {
    /// As docker writes it.
    pub fn name(self) -> &'static str {
        match self {
            Protocol::Tcp => "tcp",
            Protocol::Udp => "udp",
        }
    }

    /// Parses docker's name. Returns `None` for an unsupported protocol such as `sctp`.
    pub fn named(name: &str) -> Option<Protocol> {
        [Protocol::Tcp, Protocol::Udp].into_iter().find(|protocol| protocol.name() == name)
    }

    /// The names of its socket tables in `/proc/net`.
    fn tables(self) -> [&'static str; 2] {
        match self {
            Protocol::Tcp => ["tcp", "tcp6"],
            Protocol::Udp => ["udp", "udp6"],
        }
    }

    /// The state code of a listening TCP socket or an unconnected UDP socket (linux
    /// `net/tcp_states.h`).
    fn listening_state(self) -> &'static str {
        match self {
            Protocol::Tcp => "0A",
            Protocol::Udp => "07",
        }
    }
}

/// A port on one address of this host, or on all of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Port {
    /// The address. `None` and the unspecified address mean all addresses.
    pub address: Option<IpAddr>,
    /// Its number.
    pub number: u16,
    /// Its protocol.
    pub protocol: Protocol,
}

/// The number of ports of a range that are checked. Docker takes one for each container.
const RANGE_MAX: usize = 64;

impl Port {
    /// The ports of `8080` or of a range such as `8080-8089`, at most 64 of them. None for 0, which
    /// is "any", and for what is no port.
    pub fn numbers(published: &str) -> Option<impl Iterator<Item = u16>> {
        let (first, last) = published.split_once('-').unwrap_or((published, published));
        let (first, last) = (first.parse::<u16>().ok()?, last.parse::<u16>().ok()?);
        (first != 0 && first <= last).then(|| (first..=last).take(RANGE_MAX))
    }

    /// Returns true if the `published` ports have this one on each of its addresses.
    pub fn is_among(&self, published: &[Port]) -> bool {
        let alike = published.iter().filter(|other| other.protocol == self.protocol);
        let taken: Vec<SocketAddr> = alike.flat_map(Port::bound).collect();
        self.bound().iter().all(|address| taken.contains(address))
    }

    /// Returns true if the two ports cannot be bound at the same time.
    pub fn overlaps(&self, other: &Port) -> bool {
        let meet = match (self.address, other.address) {
            (Some(a), Some(b)) => {
                a.is_unspecified() || b.is_unspecified() || a.to_canonical() == b.to_canonical()
            }
            (None, _) | (_, None) => true,
        };
        meet && self.number == other.number && self.protocol == other.protocol
    }

    /// The addresses that a container's port is bound to.
    fn bound(&self) -> Vec<SocketAddr> {
        let addresses = match self.address {
            Some(address) => vec![address],
            None => vec![Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()],
        };
        addresses.into_iter().map(|address| SocketAddr::new(address, self.number)).collect()
    }
}

/// The process that listens on a port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Holder {
    /// The id and name of the process, if renew may see them.
    pub process: Option<(u32, String)>,
}

impl Holder {
    /// Returns true if the process's control group (cgroups(7)) belongs to the container with this
    /// id, or if the process is unknown.
    pub fn is_in(&self, container: &str) -> bool {
        self.process.as_ref().is_none_or(|(id, _)| is_in(*id, container))
    }
}

/// Finds the listener that keeps a port from being bound. The tables do not show if an IPv6
/// wildcard socket also covers IPv4, so a conflict is confirmed by binding.
pub fn holder(port: &Port) -> Option<Holder> {
    let listed = own_entries(port.protocol);
    let suspects: Vec<Entry> = listed.filter(|entry| entry.port.overlaps(port)).collect();
    if suspects.is_empty() || !is_in_use(port) {
        return None;
    }
    Some(Holder { process: suspects.iter().find_map(|entry| process_of(entry.inode)) })
}

/// The listening sockets in the network namespace of the calling thread.
fn own_entries(protocol: Protocol) -> impl Iterator<Item = Entry> {
    let net = Path::new("/proc/thread-self/net");
    protocol
        .tables()
        .into_iter()
        .flat_map(move |table| entries(&read_table(&net.join(table)).unwrap_or_default(), protocol))
}

/// Reads a table of `/proc/net`.
///
/// The kernel fills a page with whole lines for each read (seq_file), so a read that brings less than half
/// of one is the last. To ask once more would make it walk all connections of the host again.
fn read_table(path: &Path) -> io::Result<String> {
    const PAGE_BYTES_MIN: usize = 4096;
    let (mut file, mut bytes) = (fs::File::open(path)?, Vec::new());
    let mut page = [0; PAGE_BYTES_MIN];
    loop {
        let count = match file.read(&mut page) {
            Err(cause) if cause.kind() == io::ErrorKind::Interrupted => continue,
            count => count?,
        };
        bytes.extend_from_slice(&page[..count]);
        if count < PAGE_BYTES_MIN / 2 {
            return Ok(String::from_utf8_lossy(&bytes).into_owned());
        }
    }
}

/// Ports inside a container.
pub type InnerPorts = BTreeSet<(u16, Protocol)>;

fn is_in_use(port: &Port) -> bool {
    let fails = |address: SocketAddr| match port.protocol {
        Protocol::Tcp => TcpListener::bind(address).err(),
        Protocol::Udp => UdpSocket::bind(address).err(),
    };
    // Without permission to bind the port, rely on the table.
    let believed = [io::ErrorKind::AddrInUse, io::ErrorKind::PermissionDenied];
    port.bound().into_iter().filter_map(fails).any(|cause| believed.contains(&cause.kind()))
}

/// A line of a table of sockets.
#[derive(Debug, PartialEq)]
struct Entry {
    port: Port,
    /// The user who has opened the socket.
    uid: u32,
    inode: u64,
}

/// Parses the listening sockets of a table such as `/proc/net/tcp` (proc(5)).
fn entries(table: &str, protocol: Protocol) -> Vec<Entry> {
    table.lines().filter_map(|line| listener(line, protocol)).collect()
}

fn listener(line: &str, protocol: Protocol) -> Option<Entry> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let (local, state, inode) = (fields.get(1)?, fields.get(3)?, fields.get(9)?);
    if *state != protocol.listening_state() {
        return None;
    }
    let (address, number) = local.split_once(':')?;
    let number = u16::from_str_radix(number, 16).ok()?;
    let address = Some(address_of(address)?);
    let uid = fields.get(7)?.parse().ok()?;
    Some(Entry { port: Port { address, number, protocol }, uid, inode: inode.parse().ok()? })
}

/// Parses an address as the kernel prints it: 32-bit words in native byte order.
fn address_of(hex: &str) -> Option<IpAddr> {
    let mut bytes = Vec::new();
    for at in (0..hex.len()).step_by(8) {
        let word = u32::from_str_radix(hex.get(at..at + 8)?, 16).ok()?;
        bytes.extend(word.to_ne_bytes());
    }
    match <[u8; 4]>::try_from(bytes.as_slice()) {
        Ok(four) => Some(IpAddr::from(four)),
        Err(_) => <[u8; 16]>::try_from(bytes.as_slice()).ok().map(IpAddr::from),
    }
}

/// Finds the process that has a socket open. Only root sees the sockets of other users.
fn process_of(inode: u64) -> Option<(u32, String)> {
    let id = processes().find(|id| sockets_of(*id).is_ok_and(|held| held.contains(&inode)))?;
    let name = fs::read_to_string(format!("/proc/{id}/comm")).ok()?;
    Some((id, name.trim().to_owned()))
}

fn processes() -> impl Iterator<Item = u32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// The inodes of the sockets that a process has open.
fn sockets_of(process: u32) -> io::Result<Vec<u64>> {
    let mut inodes = Vec::new();
    for entry in fs::read_dir(format!("/proc/{process}/fd"))?.flatten() {
        let target = match fs::read_link(entry.path()) {
            Err(cause) if cause.kind() == io::ErrorKind::NotFound => continue,
            target => target?,
        };
        let inode = target.to_str().and_then(|it| it.strip_circumfix("socket:[", ']'));
        inodes.extend(inode.and_then(|inode| inode.parse::<u64>().ok()));
    }
    Ok(inodes)
}

fn is_in(process: u32, container: &str) -> bool {
    fs::read_to_string(format!("/proc/{process}/cgroup"))
        .is_ok_and(|groups| groups.contains(container))
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, TcpListener, UdpSocket};

    use super::{Entry, Port, Protocol, entries, holder, own_entries};

    fn port(address: &str, number: u16, protocol: Protocol) -> Port {
        Port { address: address.parse().ok(), number, protocol }
    }

    #[cfg(target_endian = "little")]
    #[test]
    fn only_sockets_that_wait_count() {
        let tcp = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n\
             0: 0100007F:1F90 00000000:0000 0A 00000000:00000000 00:00000000 00000000  0 0 4711 1 0 100\n\
             1: 0100007F:1F91 0100007F:9999 01 00000000:00000000 00:00000000 00000000  0 0 4712 1 0 100\n\
             2: 00000000000000000000000001000000:0050 00000000000000000000000000000000:0000 0A 0:0 0:0 0 0 0 7 1\n\
             3: nonsense:0050 x 0A\n";
        let found = entries(tcp, Protocol::Tcp);
        let expected = [
            Entry { port: port("127.0.0.1", 8080, Protocol::Tcp), uid: 0, inode: 4711 },
            Entry { port: port("::1", 80, Protocol::Tcp), uid: 0, inode: 7 },
        ];
        assert_eq!(found, expected);
        assert!(entries(tcp, Protocol::Udp).is_empty());
    }

    #[test]
    fn a_table_of_several_pages_is_read_whole() {
        let listeners = Vec::from_iter((0..100).map(|_| TcpListener::bind("127.0.0.1:0").unwrap()));
        let numbers = Vec::from_iter(listeners.iter().map(|it| it.local_addr().unwrap().port()));
        // The kernel may skip a line when another socket closes between two pages.
        let listed = (0..3).flat_map(|_| own_entries(Protocol::Tcp));
        let listed = Vec::from_iter(listed.map(|entry| entry.port.number));
        assert!(numbers.iter().all(|number| listed.contains(number)));
    }

    #[test]
    fn ports_overlap_by_address_number_and_protocol() {
        for (first, other, meet) in [
            ("", "127.0.0.1", true),
            ("0.0.0.0", "127.0.0.1", true),
            ("127.0.0.1", "::", true),
            ("127.0.0.1", "::ffff:127.0.0.1", true),
            ("127.0.0.1", "127.0.0.2", false),
            ("127.0.0.1", "::1", false),
        ] {
            let [first, other] = [first, other].map(|address| port(address, 80, Protocol::Tcp));
            assert_eq!((first.overlaps(&other), other.overlaps(&first)), (meet, meet), "{first:?}");
            assert!(!first.overlaps(&Port { number: 81, ..other }));
            assert!(!first.overlaps(&Port { protocol: Protocol::Udp, ..other }));
        }
    }

    #[test]
    fn a_port_that_is_taken_has_a_holder() {
        let tcp = TcpListener::bind("127.0.0.1:0").unwrap();
        let udp = UdpSocket::bind("127.0.0.1:0").unwrap();
        let own = Some(std::process::id());
        for (number, protocol) in [
            (tcp.local_addr().unwrap().port(), Protocol::Tcp),
            (udp.local_addr().unwrap().port(), Protocol::Udp),
        ] {
            for address in ["127.0.0.1", "0.0.0.0", ""] {
                let found = holder(&port(address, number, protocol)).expect("a holder");
                assert_eq!(found.process.map(|(id, _)| id), own, "{address}");
            }
            let elsewhere: IpAddr = "127.0.0.2".parse().unwrap();
            let free = Port { address: Some(elsewhere), number, protocol };
            assert_eq!(holder(&free), None, "another address is free");
        }
        let number = tcp.local_addr().unwrap().port();
        drop(tcp);
        // Another test's child has a copy of the socket between its fork and its exec.
        let is_freed = (0..3_000).any(|_| {
            std::thread::park_timeout(std::time::Duration::from_millis(10));
            holder(&port("127.0.0.1", number, Protocol::Tcp)).is_none()
        });
        assert!(is_freed);
    }
}
