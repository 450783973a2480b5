//! The listening sockets in the network of a container, and the containers that hold them.
//!
//! The kernel hides the sockets of a process with capabilities that renew lacks, and of one that has changed its
//! user by itself. A socket is owed by the container in which it is seen, or by the only one with an unreadable
//! process that could hold it. If several could hold it, each client owes it while all the others run, neither
//! unhealthy nor crashing.

use std::collections::BTreeSet;
use std::{fs, io};

use super::{
    Entry, InnerPorts, Port, Protocol, entries, is_in, own_entries, processes, read_table,
    sockets_of,
};
use crate::sys::process::identity::Identity;

/// A socket that others can reach.
pub struct Socket(Entry);

impl Socket {
    pub fn inode(&self) -> u64 {
        self.0.inode
    }

    pub fn port(&self) -> (u16, Protocol) {
        (self.0.port.number, self.0.port.protocol)
    }

    /// Its port with its address.
    pub fn host_port(&self) -> Port {
        self.0.port
    }
}

/// The TCP sockets of renew's own network that listen on one of these ports.
pub fn host_sockets(numbers: &BTreeSet<u16>) -> Vec<Socket> {
    let wanted = own_entries(Protocol::Tcp).filter(|entry| numbers.contains(&entry.port.number));
    wanted.map(Socket).collect()
}

/// The sockets in the network of a container. `None` if renew cannot see its first process, which has
/// this `pid`.
pub fn sockets(container: &str, pid: i32) -> Option<Vec<Socket>> {
    sockets_for(container, pid, &[Protocol::Tcp, Protocol::Udp])
}

fn sockets_for(container: &str, pid: i32, protocols: &[Protocol]) -> Option<Vec<Socket>> {
    let mut open = Vec::new();
    for &protocol in protocols {
        let [ipv4, ipv6] = protocol.tables().map(|name| table_in_use(container, pid, name));
        open.extend(entries(&(ipv4? + &ipv6.unwrap_or_default()), protocol));
    }
    open.retain(|entry| entry.port.address.is_none_or(|it| !it.to_canonical().is_loopback()));
    Some(open.into_iter().map(Socket).collect())
}

/// A file of `/proc/net` as the first process of a container sees it, unless that `pid` is another's.
pub(super) fn table(container: &str, pid: i32, name: &str) -> Option<String> {
    let text = read_table(format!("/proc/{pid}/net/{name}").as_ref()).ok()?;
    is_in(pid.try_into().ok()?, container).then_some(text)
}

/// A [`table`] of sockets, or no text if the kernel counts none of that kind in use. To print a table of
/// TCP it walks the connections of the whole host, which takes milliseconds even if there are none.
fn table_in_use(container: &str, pid: i32, name: &str) -> Option<String> {
    let (counters, unused) = match name {
        "tcp" => ("sockstat", "TCP: inuse 0 "),
        "tcp6" => ("sockstat6", "TCP6: inuse 0\n"),
        _ => return table(container, pid, name),
    };
    match table(container, pid, counters) {
        Some(counts) if counts.contains(unused) => Some(String::new()),
        Some(_) | None => table(container, pid, name),
    }
}

/// The ports of those [`sockets`].
pub fn listening(container: &str, pid: i32) -> Option<InnerPorts> {
    Some(sockets(container, pid)?.iter().map(Socket::port).collect())
}

/// Those of them that are UDP ports, which are quicker to read.
pub fn listening_on_udp(container: &str, pid: i32) -> Option<InnerPorts> {
    Some(sockets_for(container, pid, &[Protocol::Udp])?.iter().map(Socket::port).collect())
}

/// The numbers of those that are TCP ports.
pub fn tcp_ports(container: &str, pid: i32) -> Option<BTreeSet<u16>> {
    let open = listening(container, pid)?.into_iter().filter(|(_, it)| *it == Protocol::Tcp);
    Some(open.map(|(number, _)| number).collect())
}

/// Returns true if a container is seen to listen on any TCP port.
pub fn listens(container: &str, pid: i32) -> bool {
    tcp_ports(container, pid).is_some_and(|open| !open.is_empty())
}

/// Whether a container holds a socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Holds {
    No,
    Perhaps,
    Yes,
}

/// The sockets that the processes of one container have open.
#[derive(Default)]
pub struct OpenSockets {
    inodes: BTreeSet<u64>,
    /// The users of the processes into which renew cannot look.
    unseen_users: BTreeSet<u32>,
}

impl OpenSockets {
    /// Without `CAP_SYS_PTRACE`, the kernel shows the files of a process only to its own user, and only
    /// if it has no capability that the reader lacks (ptrace(2)). So renew looks again as that user.
    /// That leaves the processes of root, and those that have changed their user by themselves.
    pub fn of(container: &str) -> OpenSockets {
        let mut open = OpenSockets::default();
        for process in processes().filter(|id| is_in(*id, container)) {
            let Some(user) = user_of(process) else { continue };
            match sockets_of(process).or_else(|_| user.work(|| sockets_of(process))) {
                Ok(inodes) => open.inodes.extend(inodes),
                Err(cause) if cause.kind() == io::ErrorKind::NotFound => {}
                Err(_) => open.unseen_users.extend([user.uid]),
            }
        }
        open
    }

    /// Any process may have opened a socket as root, before it changed its user.
    pub fn holds(&self, Socket(socket): &Socket) -> Holds {
        if self.inodes.contains(&socket.inode) {
            Holds::Yes
        } else if self.unseen_users.iter().any(|user| [*user, 0].contains(&socket.uid)) {
            Holds::Perhaps
        } else {
            Holds::No
        }
    }
}

/// The effective user and group of a process; `None` if it has ended.
fn user_of(process: u32) -> Option<Identity> {
    let status = fs::read(format!("/proc/{process}/status")).ok()?;
    let status = String::from_utf8_lossy(&status);
    let effective = |field: &str| {
        let ids = status.lines().find_map(|line| line.strip_prefix(field))?;
        ids.split_whitespace().nth(1)?.parse().ok()
    };
    Some(Identity { uid: effective("Uid:")?, gid: effective("Gid:")? })
}
