//! Reports to systemd: readiness, a status line and watchdog pings (`sd_notify(3)`).

use std::time::Duration;

use crate::config::Config;
use crate::sys::notify::SystemdNotifier;

/// The connection to systemd. It sends nothing if systemd did not start the daemon.
pub struct Systemd {
    notifier: SystemdNotifier,
    /// The status line that was sent last.
    status: String,
    /// The time of the last watchdog ping, on the monotonic clock.
    pinged_at: Option<Duration>,
}

impl Systemd {
    /// Finds systemd through the environment.
    pub fn find() -> Systemd {
        Systemd { notifier: SystemdNotifier::find(), status: String::new(), pinged_at: None }
    }

    /// Reports that the daemon has started.
    pub fn ready(&self) {
        self.notifier.send("READY=1");
    }

    /// Reports that the shutdown has begun.
    pub fn stopping(&self) {
        self.notifier.send("STOPPING=1");
    }

    /// Reports that the shutdown is complete.
    pub fn stopped(&self) {
        self.notifier.send("STOPPING=1\nSTATUS=stopped");
    }

    /// Sends the status line if it has changed. `failing` names the services that have a problem.
    pub fn set_status(&mut self, config: &Config, failing: &[&str], file_rejected: bool) {
        let mut status = match failing.len() {
            0 => format!("{}, all well", count_services(config)),
            bad => format!("{bad} of {} in trouble: {}", config.here().count(), failing.join(", ")),
        };
        if file_rejected {
            status.push_str("; renew.json does not load");
        }
        if status != self.status {
            self.notifier.send(&format!("STATUS={status}"));
            self.status = status;
        }
    }

    /// The time until the next ping is due; `None` without a watchdog.
    pub fn ping_due_in(&self, now: Duration) -> Option<Duration> {
        let interval = self.notifier.watchdog()?;
        let elapsed = self.pinged_at.map_or(interval, |at| now.saturating_sub(at));
        Some(interval.saturating_sub(elapsed))
    }

    /// Pings the watchdog.
    pub fn ping(&mut self, now: Duration) {
        self.notifier.send("WATCHDOG=1");
        self.pinged_at = Some(now);
    }
}

/// The number of services of this host, as in `3 services`.
pub fn count_services(config: &Config) -> String {
    match config.here().count() {
        1 => "1 service".to_owned(),
        count => format!("{count} services"),
    }
}
