//! Failures as all output shows them: a cause, a message, a resolution and a kind of trouble.
//! This module decides no exit code and prints nothing.

mod cause;
mod consequences;
pub mod foreign;

use std::fmt;
use std::ops::{Deref, DerefMut};
use std::path::Path;

pub use cause::{Blame, Cause, Owner, Retry};

use crate::secrets::hide;
use crate::text::normalize::normalize;
use crate::text::sanitize::shell_word;

/// A failure that a person can act on. It is boxed, since half of all results carry one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem(Box<Parts>);

/// The parts of a [`Problem`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Parts {
    /// The cause, which decides the consequences.
    pub cause: Cause,
    /// A description of the failed operation, its object and the error.
    pub message: String,
    /// Advice that fixes the problem.
    pub resolution: String,
    /// The broad kind of the failure.
    pub trouble: Trouble,
}

/// The kinds of trouble that callers tell apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trouble {
    /// Configuration, git, an env file, or a compose file that does not resolve.
    Setup,
    /// The engine or compose: pull, up, verify.
    Engine,
    /// A change is refused until a condition is met.
    Refused,
    /// A change is refused until others have had their turn. Nobody has to act.
    Pending,
    /// Somebody else works on the same service.
    Busy,
    /// The process was asked to stop.
    Interrupted,
}

impl Problem {
    /// Builds a problem, and removes volatile text from its message.
    pub fn new(
        trouble: Trouble,
        cause: Cause,
        message: impl Into<String>,
        resolution: impl Into<String>,
    ) -> Problem {
        let message = normalize(message.into());
        Problem(Box::new(Parts { cause, message, resolution: resolution.into(), trouble }))
    }

    /// Replaces the message.
    #[must_use]
    pub fn with_message(mut self, message: String) -> Problem {
        self.message = normalize(message);
        self
    }

    /// Replaces the resolution.
    #[must_use]
    pub fn with_resolution(mut self, resolution: String) -> Problem {
        self.resolution = resolution;
        self
    }

    /// Hides secrets in the message and the resolution.
    #[must_use]
    pub fn without_secrets(self) -> Problem {
        let (message, resolution) = (hide(&self.message), hide(&self.resolution));
        self.with_message(message).with_resolution(resolution)
    }

    /// The resolution for a view that quotes the output of `service`: without [`ask_for_output`] at its end.
    pub fn resolution_above_output(&self, service: &str) -> &str {
        let pointer = format!("; {}", ask_for_output(service));
        self.resolution.strip_suffix(&pointer).unwrap_or(&self.resolution)
    }

    /// Returns the parts by value.
    pub fn into_parts(self) -> Parts {
        *self.0
    }

    /// A [`Trouble::Setup`] problem.
    pub fn setup(
        cause: Cause,
        message: impl Into<String>,
        resolution: impl Into<String>,
    ) -> Problem {
        Problem::new(Trouble::Setup, cause, message, resolution)
    }

    /// A [`Trouble::Engine`] problem.
    pub fn engine(
        cause: Cause,
        message: impl Into<String>,
        resolution: impl Into<String>,
    ) -> Problem {
        Problem::new(Trouble::Engine, cause, message, resolution)
    }

    /// The problem of a program that a signal from elsewhere has ended.
    pub fn killed(program: &str, exit: impl fmt::Display) -> Problem {
        Problem::engine(Cause::Killed, format!("{program} {exit}"), foreign::hints::MORE_MEMORY)
    }

    /// The answer to a request to stop.
    pub fn interrupted() -> Problem {
        Problem::new(
            Trouble::Interrupted,
            Cause::Interrupted,
            "stopped on request before the end",
            "run it again: the next run continues the work",
        )
    }
}

impl Deref for Problem {
    type Target = Parts;

    fn deref(&self) -> &Parts {
        &self.0
    }
}

impl DerefMut for Problem {
    fn deref_mut(&mut self) -> &mut Parts {
        &mut self.0
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        if self.resolution.is_empty() {
            return Ok(());
        }
        write!(f, "; {}", self.resolution)
    }
}

impl std::error::Error for Problem {}

/// The resolution for variables that nothing sets.
pub const SET_VARIABLES: &str =
    "set them in `.env` or env_file: renew does not see the variables of a shell";

/// The resolution for a read-only disk.
pub const MEND_DISK: &str =
    "`journalctl -k` shows if the disk has failed; repair or replace it, and mount it writable";

/// The resolution that leads to the output of a container.
pub fn look_at_logs(container: &str) -> String {
    format!("look at `docker logs {container}`")
}

/// The same if the container of a `service` is gone.
pub fn ask_for_output(service: &str) -> String {
    format!("`renew why {service}` shows the last output of its container")
}

/// The resolution for a lack of space on the disk that holds `dir`.
pub fn free_space(dir: &Path) -> String {
    format!("free space on the disk that `df -h {}` shows", shell_word(dir))
}
