//! The state and settings of health checks, without their output.

use std::time::Duration;

/// The verdict of a health check. Its output is left out, because it may hold secrets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HealthStatus {
    /// Not yet known.
    Starting,
    /// Good.
    Healthy,
    /// Bad.
    Unhealthy,
    /// A value that this version of renew does not know.
    Unknown(String),
}

/// The settings of a health check, with docker's defaults filled in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Healthcheck {
    /// The time between two checks.
    pub interval: Duration,
    /// The time limit of one check.
    pub timeout: Duration,
    /// Failures in a row that make it unhealthy.
    pub retries: u32,
    /// Failures this soon after the start do not count.
    pub start_period: Duration,
    /// The words of its command. Like variables, they may hold secrets.
    pub command: Vec<String>,
}
