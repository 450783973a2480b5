//! The words for what a failing container does, in the present and in the past.
//!
//! A failure is stored as a sentence in the present. The status page tells it in the past once a
//! rollback has undone it, so both tenses stand here, where they cannot drift apart.

use std::fmt;

/// What a failing container does. It is printed in the present, to follow the name of its compose
/// service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Symptom {
    Restarts,
    FailsItsCheck,
    DoesNotListen,
    CannotStart,
}

impl Symptom {
    pub const ALL: [Symptom; 4] =
        [Symptom::Restarts, Symptom::FailsItsCheck, Symptom::DoesNotListen, Symptom::CannotStart];

    /// The words for a container that is gone by now.
    pub fn in_the_past(self) -> &'static str {
        match self {
            Symptom::Restarts => "kept restarting",
            Symptom::FailsItsCheck => "ran and failed its health check",
            Symptom::DoesNotListen => "ran and did not listen",
            Symptom::CannotStart => "could not be started",
        }
    }
}

impl fmt::Display for Symptom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Symptom::Restarts => "restarts over and over",
            Symptom::FailsItsCheck => "runs and its health check fails",
            Symptom::DoesNotListen => "runs and does not listen",
            Symptom::CannotStart => "cannot be started",
        })
    }
}
