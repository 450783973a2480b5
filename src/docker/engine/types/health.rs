//! Health checks as the engine tells of them. Plain values: what a check printed is not among them.

use std::time::Duration;

/// The state of a health check. What the check printed is not kept: it may hold secrets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContainerHealth {
    /// The verdict.
    pub status: HealthStatus,
    /// Failures in a row.
    pub failing_streak: u64,
}

/// The verdict of a health check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HealthStatus {
    /// Not yet known.
    Starting,
    /// Good.
    Healthy,
    /// Bad.
    Unhealthy,
    /// Something newer than this code.
    Unknown(String),
}

/// When a health check is made and what it takes; docker's defaults filled in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Healthcheck {
    /// Between two checks.
    pub interval: Duration,
    /// For one check.
    pub timeout: Duration,
    /// Failures in a row that make it unhealthy.
    pub retries: u32,
    /// Failures this soon after the start do not count.
    pub start_period: Duration,
}
