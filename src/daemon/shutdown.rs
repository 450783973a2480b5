//! The phases of the daemon's shutdown and their deadlines.

use std::time::Duration;

use renew_base::sys::threads::stop::Stop;

/// Time that a change in progress gets to finish after a stop.
pub const DRAIN: Duration = Duration::from_secs(75);
/// Time that cancelled runs get to end. Their children get TERM, 10 s and KILL.
pub const CANCELLED: Duration = Duration::from_secs(25);

/// A shutdown in progress.
#[derive(Debug, Clone, Copy)]
pub struct Shutdown {
    phase: ShutdownPhase,
    /// The end of the phase, on the monotonic clock.
    pub deadline: Duration,
}

/// A phase of the shutdown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ShutdownPhase {
    /// Changes in progress may finish.
    Draining,
    /// All runs are cancelled.
    Cancelled,
}

impl Shutdown {
    /// The state that follows `current` on a request to stop.
    pub fn after(current: Option<Shutdown>, now: Duration) -> Shutdown {
        let Some(current) = current else {
            return Shutdown { phase: ShutdownPhase::Draining, deadline: now + DRAIN };
        };
        match current.phase {
            ShutdownPhase::Draining => {
                Shutdown { phase: ShutdownPhase::Cancelled, deadline: now + CANCELLED }
            }
            ShutdownPhase::Cancelled => current,
        }
    }

    /// Asks a run to stop or cancels it, depending on the phase.
    pub fn apply_to(self, stop: &Stop) {
        match self.phase {
            ShutdownPhase::Draining => drop(stop.ask()),
            ShutdownPhase::Cancelled => stop.cancel().set(),
        }
    }

    /// The phase, if its deadline has passed.
    pub fn overdue(self, now: Duration) -> Option<ShutdownPhase> {
        (self.deadline <= now).then_some(self.phase)
    }
}

/// The way in which the daemon makes room for another version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Succession {
    /// It exits, and its supervisor starts the launcher.
    Exit,
    /// It executes the launcher. Only for a return: nothing would restart a new version that crashes.
    Relaunch,
}
