//! Reports to systemd: readiness, a status line and watchdog pings (`sd_notify(3)`).

use std::time::Duration;

use super::watchdog::{self, Watchdog};
use renew_base::sys::notify::SystemdNotifier;
use renew_core::config::Config;

/// The pause before a stuck daemon is checked again. Without one the main loop would spin.
const RECHECK_AFTER: Duration = Duration::from_secs(1);

/// The connection to systemd. It sends nothing if systemd did not start the daemon.
pub struct Systemd {
    notifier: SystemdNotifier,
    /// Stands in for systemd's watchdog in a container.
    own_watchdog: Option<Watchdog>,
    /// The status line that was sent last.
    status: String,
    /// The time between two pings; `None` without a watchdog.
    interval: Option<Duration>,
    /// The time of the next ping, on the monotonic clock.
    ping_at: Duration,
}

impl Systemd {
    /// Finds systemd through the environment.
    pub fn find() -> Systemd {
        let notifier = SystemdNotifier::find();
        let own_watchdog = Watchdog::in_container();
        let interval = own_watchdog.as_ref().map(|_| watchdog::INTERVAL).or(notifier.watchdog());
        Systemd { notifier, own_watchdog, status: String::new(), interval, ping_at: Duration::ZERO }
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

    /// Sends the status line if it has changed.
    pub fn set_status(&mut self, config: &Config, failing_services: &[&str], file_rejected: bool) {
        let mut status = match failing_services.len() {
            0 => format!("{}, all well", count_services(config)),
            bad => format!(
                "{bad} of {} in trouble: {}",
                config.here().count(),
                failing_services.join(", ")
            ),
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
        self.interval.map(|_| self.ping_at.saturating_sub(now))
    }

    /// Pings the watchdog if that is due and the daemon `is_alive`.
    pub fn ping(&mut self, now: Duration, is_alive: impl FnOnce() -> bool) {
        let Some(interval) = self.interval.filter(|_| self.ping_at <= now) else { return };
        if is_alive() {
            self.notifier.send("WATCHDOG=1");
            self.own_watchdog.iter().for_each(Watchdog::ping);
            self.ping_at = now + interval;
        } else {
            self.ping_at = now + RECHECK_AFTER;
        }
    }
}

/// The number of services of this host, as in `3 services`.
pub fn count_services(config: &Config) -> String {
    match config.here().count() {
        1 => "1 service".to_owned(),
        count => format!("{count} services"),
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, RECHECK_AFTER, Systemd, SystemdNotifier};

    #[test]
    fn a_withheld_ping_lets_the_main_loop_sleep() {
        let (interval, now) = (Some(Duration::from_secs(30)), Duration::from_secs(100));
        let mut systemd = Systemd {
            notifier: SystemdNotifier::default(),
            own_watchdog: None,
            status: String::new(),
            interval,
            ping_at: now,
        };
        systemd.ping(now, || false);
        assert_eq!(systemd.ping_due_in(now), Some(RECHECK_AFTER));
        systemd.ping(now + RECHECK_AFTER, || true);
        assert_eq!(systemd.ping_due_in(now + RECHECK_AFTER), interval);
    }
}
