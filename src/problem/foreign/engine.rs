//! Error messages of the docker engine, and the status text in its list of containers.

use chrono::TimeDelta;

/// A fact in the status text of a container, such as `Up 5 seconds (health: starting)`.
/// Durations are those of `HumanDuration` in docker/go-units.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StatusText {
    /// The health check fails.
    Unhealthy,
    /// The health check has no result yet.
    HealthStarting,
    /// The container has run for less than a minute.
    UpUnderOneMinute,
    /// The container has run for less than two minutes.
    UpUnderTwoMinutes,
}

impl StatusText {
    /// Returns true if `status` states this fact.
    pub fn is_in(self, status: &str) -> bool {
        let is_up = status.starts_with("Up ");
        match self {
            Self::Unhealthy => status.contains("unhealthy"),
            Self::HealthStarting => status.contains("health: starting"),
            Self::UpUnderOneMinute => is_up && status.contains(" second"),
            Self::UpUnderTwoMinutes => {
                is_up && (status.contains(" second") || status.contains("About a minute"))
            }
        }
    }
}

/// The time for which a container has run at least, by its `status`. Of hours and days it counts one hour.
pub(crate) fn least_uptime(status: &str) -> TimeDelta {
    let number = |word: &str| word.parse::<u8>().map_or(0, i64::from);
    match Vec::from_iter(status.split(' '))[..] {
        ["Up", count, "seconds", ..] => TimeDelta::seconds(number(count)),
        ["Up", "About", "a", "minute", ..] => TimeDelta::minutes(1),
        ["Up", count, "minutes", ..] => TimeDelta::minutes(number(count)),
        ["Up", "About", "an", "hour", ..]
        | ["Up", _, "hours" | "days" | "weeks" | "months" | "years", ..] => TimeDelta::hours(1),
        _ => TimeDelta::zero(),
    }
}

/// Returns true if the `status` of a container states that its health check passes.
pub(crate) fn shows_health(status: &str) -> bool {
    status.contains("(healthy)")
}

/// Returns true if the `status` of a container states that it has exited with 0.
pub(crate) fn shows_success(status: &str) -> bool {
    status.starts_with("Exited (0)")
}

/// Returns the container name that the engine reports as already in use.
pub fn taken_name(message: &str) -> Option<&str> {
    let (before, _) = message.split_once("is already in use by container")?;
    Some(before.split('"').rev().nth(1).unwrap_or_default().trim_start_matches('/'))
}

/// Returns true if a container did not start because its network was removed.
pub fn is_network_gone(message: &str) -> bool {
    message.contains("network") && message.contains("not found")
}
