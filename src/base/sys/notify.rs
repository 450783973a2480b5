//! Reports readiness, status and liveness to systemd (sd_notify(3)). Does nothing outside systemd.

use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

use super::env;

/// The notification socket of systemd, if there is one.
#[derive(Debug, Default)]
pub struct SystemdNotifier {
    to: Option<(UnixDatagram, SocketAddr)>,
}

impl SystemdNotifier {
    /// Reads `NOTIFY_SOCKET`: a path, or an abstract name after `@`.
    pub fn find() -> SystemdNotifier {
        let address = env::text("NOTIFY_SOCKET").and_then(|name| match name.strip_prefix('@') {
            Some(name) => SocketAddr::from_abstract_name(name).ok(),
            None => SocketAddr::from_pathname(name).ok(),
        });
        SystemdNotifier {
            to: address.and_then(|address| Some((UnixDatagram::unbound().ok()?, address))),
        }
    }

    /// Sends lines such as `READY=1`. A failure is only logged.
    pub fn send(&self, state: &str) {
        if let Some((socket, address)) = &self.to
            && let Err(cause) = socket.send_to_addr(state.as_bytes(), address)
        {
            log::debug!("cannot notify systemd: {cause}");
        }
    }

    /// Returns the interval for watchdog pings: half of systemd's timeout (sd_watchdog_enabled(3)).
    pub fn watchdog(&self) -> Option<Duration> {
        self.to.as_ref()?;
        let of_us =
            env::text("WATCHDOG_PID").is_none_or(|pid| pid == std::process::id().to_string());
        let micros: u64 = env::text("WATCHDOG_USEC").filter(|_| of_us)?.parse().ok()?;
        Some(Duration::from_micros(micros / 2)).filter(|half| !half.is_zero())
    }
}
