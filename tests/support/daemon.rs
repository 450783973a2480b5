//! Progress of a sandbox's daemon, read from its control socket.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use serde_json::Value;

use super::{Sandbox, wait_for};

impl Sandbox {
    /// Waits until the daemon has finished `count` more runs of every service. The first of them may
    /// have begun before this call.
    pub fn wait_for_runs(&self, count: usize) {
        let mut last = wait_for("the daemon's status", 300, || self.last_runs());
        for _ in 0..count {
            last = wait_for("another run of every service", 300, || {
                let now = self.last_runs()?;
                now.iter().zip(&last).all(|(now, last)| now != last).then_some(now)
            });
        }
    }

    /// The id of each service's last finished run.
    pub fn last_runs(&self) -> Option<Vec<Value>> {
        let services = self.daemon_services()?;
        Some(services.iter().map(|service| service["last"]["run"].clone()).collect())
    }

    /// What the daemon says of each service, once it answers and knows any.
    pub fn daemon_services(&self) -> Option<Vec<Value>> {
        let mut socket = UnixStream::connect(self.state().join("renew.sock")).ok()?;
        socket.set_read_timeout(Some(Duration::from_secs(60))).ok()?;
        socket.write_all(b"GET /status HTTP/1.1\r\nHost: renew\r\n\r\n").ok()?;
        let mut answer = String::new();
        socket.read_to_string(&mut answer).ok()?;
        let status: Value = serde_json::from_str(answer.split_once("\r\n\r\n")?.1).ok()?;
        status["daemon"]["services"].as_array().filter(|all| !all.is_empty()).cloned()
    }
}
