//! Decides if a new container may have served while no run watched it. Then people may have written
//! to it, and its data must not go back by itself. In doubt it has.

use std::time::Duration;

/// A container that ends within this time has served nobody.
const BRIEF: Duration = Duration::from_secs(2);
/// The time from the creation of a container to its first start, on a busy host.
const FIRST_START: Duration = Duration::from_secs(5);
/// The engine's pause before the first restart, which doubles, and the longest (moby `restartmanager`).
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// The life of a container that has been started.
pub struct Life {
    /// The time from its creation to its last start.
    pub before: Duration,
    /// The time from that start to its end, or to now.
    pub last_run: Duration,
    /// Its restarts by the engine.
    pub restarts: u64,
    /// The results of its health check.
    pub checks: Checks,
}

/// The part of a container's health that the engine remembers.
#[derive(Clone, Copy)]
pub enum Checks {
    /// It has no health check, or may have passed one that is forgotten.
    Unknown,
    /// It has passed one.
    Passed,
    /// It has passed none since its last start.
    FailedSinceStart,
    /// It has never passed one.
    AlwaysFailed,
}

impl Life {
    /// Returns false only if the container is known to have failed from the start.
    pub fn may_have_served(&self) -> bool {
        let doubled = std::iter::successors(Some(PAUSE_MIN), |it| Some((*it * 2).min(PAUSE_MAX)));
        let pauses = doubled.take(usize::try_from(self.restarts).unwrap_or_default());
        let crashes: Duration = pauses.map(|pause| pause + self.last_run.max(BRIEF)).sum();
        let ran_longer_before = self.before > FIRST_START + crashes;
        match self.checks {
            Checks::Passed => true,
            Checks::AlwaysFailed => false,
            Checks::FailedSinceStart => ran_longer_before,
            Checks::Unknown => ran_longer_before || self.last_run > BRIEF,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Checks, Life};

    #[test]
    fn only_a_failure_from_the_start_has_not_served() {
        for (before, last_run, restarts, checks, expected) in [
            (0, 1, 0, Checks::Unknown, false),
            (0, 3, 0, Checks::Unknown, true),
            (0, 1, 0, Checks::Passed, true),
            (0, 600, 0, Checks::FailedSinceStart, false),
            // A crash loop from the start, and one after an hour.
            (108, 1, 10, Checks::Unknown, false),
            (3708, 1, 10, Checks::Unknown, true),
            (3708, 1, 10, Checks::FailedSinceStart, true),
            // A reboot has started it again.
            (3600, 1, 0, Checks::Unknown, true),
            (3600, 1, 0, Checks::AlwaysFailed, false),
        ] {
            let [before, last_run] = [before, last_run].map(Duration::from_secs);
            let life = Life { before, last_run, restarts, checks };
            assert_eq!(life.may_have_served(), expected, "{before:?} {last_run:?} {restarts}");
        }
    }
}
