//! Counts the TCP connections in the network of a container, also after the container has ended.

use std::fs::File;
use std::io::{self, Seek};

use super::is_in;

/// The TCP connections of a network namespace since it was made.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Connections {
    /// Those that a listener in it has got. A call that was refused is none.
    pub accepted: i64,
    /// Those that it has made or is making. One over loopback counts as accepted too.
    pub opened: i64,
}

/// The open file `/proc/PID/net/snmp` of a container. It keeps the network namespace alive, and so
/// can be read after the last process has gone.
pub struct ConnectionCounter(File);

impl ConnectionCounter {
    /// Returns `None` if renew cannot see the container's first process, which has this `pid`.
    pub fn open(container: &str, pid: i32) -> Option<ConnectionCounter> {
        let file = File::open(format!("/proc/{pid}/net/snmp")).ok()?;
        is_in(pid.try_into().ok()?, container).then_some(ConnectionCounter(file))
    }

    pub fn read(&mut self) -> Option<Connections> {
        self.0.rewind().ok()?;
        connections_in(&io::read_to_string(&self.0).ok()?)
    }
}

/// Reads the counters of RFC 4022, which have one line of names and one of values.
fn connections_in(counters: &str) -> Option<Connections> {
    let mut lines = counters.lines().filter(|line| line.starts_with("Tcp:"));
    let (names, values) = (lines.next()?, lines.next()?);
    let counter = |wanted: &str| -> Option<i64> {
        let column = names.split(' ').position(|name| name == wanted)?;
        values.split(' ').nth(column)?.parse().ok()
    };
    Some(Connections {
        accepted: counter("PassiveOpens")?,
        opened: counter("ActiveOpens")? - counter("AttemptFails")?,
    })
}

#[cfg(test)]
mod tests {
    use super::{Connections, connections_in};

    #[test]
    fn a_failed_attempt_is_no_connection() {
        let counters = "Ip: Forwarding\nIp: 1\n\
            Tcp: MaxConn ActiveOpens PassiveOpens AttemptFails\nTcp: -1 5 7 2\n";
        assert_eq!(connections_in(counters), Some(Connections { accepted: 7, opened: 3 }));
        assert_eq!(connections_in("Tcp: MaxConn\nTcp: -1\n"), None);
    }
}
