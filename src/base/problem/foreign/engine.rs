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
pub fn least_uptime(status: &str) -> TimeDelta {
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
pub fn shows_health(status: &str) -> bool {
    status.contains("(healthy)")
}

/// The `status` of an unhealthy container as it would be if its check passed.
pub fn as_healthy(status: &str) -> String {
    status.replace("(unhealthy)", "(healthy)")
}

/// The same if its check had no result yet.
pub fn as_starting(status: &str) -> String {
    status.replace("(unhealthy)", "(health: starting)")
}

/// Returns true if the `output` of a health check comes from the runtime or a shell that cannot find its
/// program. A web server's "404 page not found" does not count.
pub fn lacks_program(output: &str) -> bool {
    output.lines().map(str::trim_end).any(|line| {
        let is_of_shell = line.split(':').next().is_some_and(|first| first.ends_with("sh"));
        let is_of_runtime = line.contains("OCI runtime") || line.starts_with("crun: ");
        let is_absent = line.to_lowercase().contains("no such file or directory");
        is_of_shell && (line.ends_with(": not found") || line.ends_with(": command not found"))
            || is_of_runtime && (line.contains("not found in $PATH") || is_absent)
    })
}

/// Returns true if the `status` of a container states that it has exited with 0.
pub fn shows_success(status: &str) -> bool {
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

#[cfg(test)]
mod tests {
    #[test]
    fn a_missing_program_is_told_from_a_missing_page() {
        for (output, expected) in [
            ("/bin/sh: 1: curl: not found\n", true),
            ("sh: curl: not found", true),
            ("/bin/bash: line 1: mysqladmin: command not found", true),
            (
                r#"OCI runtime exec failed: exec: "curl": executable file not found in $PATH: unknown"#,
                true,
            ),
            (
                r#"OCI runtime exec failed: exec: "/check": stat /check: no such file or directory"#,
                true,
            ),
            ("404 page not found", false),
            ("error: not found", false),
            ("cat: /ready: No such file or directory", false),
        ] {
            assert_eq!(super::lacks_program(output), expected, "{output}");
        }
    }
}
