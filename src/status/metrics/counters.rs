//! The counters that a daemon keeps in memory. They begin at zero with each start.

use std::collections::BTreeMap;
use std::time::Duration;

use chrono::{DateTime, Utc};

use super::exposition::Exposition;
use renew_core::config::Config;
use renew_core::decide::named::named_enum;
use renew_core::decide::outcome::Outcome;

named_enum! {
    /// The fate of a webhook delivery, or of another request that the listener refused.
    pub enum HookResult {
        /// It asked for a run.
        Accepted = "accepted",
        /// Its signature was missing or wrong.
        Forged = "forged",
        /// It was delivered before.
        Replayed = "replayed",
        /// Too many came before it.
        Limited = "limited",
        /// Its head or body was too long.
        Oversized = "oversized",
        /// It did not arrive in time.
        Slow = "slow",
        /// It was malformed, or named a foreign host.
        Invalid = "invalid",
        /// Its route or service does not exist.
        NotFound = "not_found",
        /// The daemon could not take it.
        Unavailable = "unavailable",
    }
}

/// The counters of one daemon process.
#[derive(Debug, Clone, Default)]
pub struct DaemonCounters {
    /// Number of heartbeat requests that failed.
    pub heartbeat_failures: u64,
    loaded_at: DateTime<Utc>,
    services: BTreeMap<String, ServiceRuns>,
    hooks: [u64; HookResult::ALL.len()],
    ticks: u64,
    lag: Duration,
}

#[derive(Debug, Clone, Default)]
struct ServiceRuns {
    by_result: [u64; Outcome::ALL.len()],
    duration: Duration,
}

impl DaemonCounters {
    /// Notes that `config` was loaded, and forgets the services that it no longer has.
    pub fn configure(&mut self, config: &Config, now: DateTime<Utc>) {
        self.loaded_at = now;
        let mut before = std::mem::take(&mut self.services);
        for service in config.here() {
            let runs = before.remove(service.name.as_str()).unwrap_or_default();
            self.services.insert(service.name.to_string(), runs);
        }
    }

    /// Counts a run that has ended.
    pub fn count_run(&mut self, service: &str, result: Outcome, duration: Duration) {
        if let Some(runs) = self.services.get_mut(service) {
            runs.by_result[result as usize] += 1;
            runs.duration += duration;
        }
    }

    /// Counts a request to the listener.
    pub fn count_hook(&mut self, result: HookResult) {
        self.hooks[result as usize] += 1;
    }

    /// Counts a tick that the main thread had handled `lag` after it was due.
    pub fn count_tick(&mut self, lag: Duration) {
        self.ticks += 1;
        self.lag += lag;
    }

    /// The counters as metrics. Each series exists from the start, so that `increase` sees its
    /// first step.
    pub fn text(&self) -> String {
        let mut out = Exposition::default();
        out.family("config_load_timestamp_seconds", "Time at which the configuration was loaded.")
            .sample(&[], self.loaded_at.timestamp());
        out.family("runs_total", "Runs of the daemon that have ended.");
        for (name, runs) in &self.services {
            for (result, count) in Outcome::ALL.iter().zip(runs.by_result) {
                out.sample(&[("service", name), ("result", result.name())], count);
            }
        }
        out.summary("run_duration_seconds", "Duration of the daemon's runs.");
        for (name, runs) in &self.services {
            let count = runs.by_result.iter().sum();
            out.observations(&[("service", name)], runs.duration.as_secs_f64(), count);
        }
        out.summary(
            "scheduler_lag_seconds",
            "Time from when a run was due until the scheduler had handled it.",
        )
        .observations(&[], self.lag.as_secs_f64(), self.ticks);
        out.family("webhook_requests_total", "Deliveries, and other refused requests.");
        for (result, count) in HookResult::ALL.iter().zip(self.hooks) {
            out.sample(&[("result", result.name())], count);
        }
        out.family("heartbeat_failures_total", "Requests to heartbeat.url that failed.")
            .sample(&[], self.heartbeat_failures);
        out.text
    }
}
