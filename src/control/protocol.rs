//! The commands and replies of the control socket, independent of HTTP.

use chrono::{DateTime, Utc};

use crate::problem::Problem;

/// A command to the daemon.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ControlCommand {
    /// Report whether the daemon is making progress.
    Health,
    /// Report the status of all services.
    Status,
    /// Load the configuration now.
    Reload,
    /// Run this service now.
    Sync(String),
}

/// The sender of a command, as the kernel reports it (`SO_PEERCRED`, unix(7)).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Caller {
    /// The user.
    pub uid: u32,
}

/// The reply to a command.
#[derive(Debug, Clone)]
pub enum Reply {
    /// The health of the daemon.
    Health {
        /// The start of the present state.
        since: DateTime<Utc>,
        /// The reason if the daemon is unhealthy.
        why: Option<String>,
    },
    /// A JSON document.
    Document(String),
    /// A run will begin.
    Accepted {
        /// The service.
        service: String,
        /// The id of the run.
        run: String,
    },
    /// The configuration was loaded.
    Loaded {
        /// The number of its services for this host.
        services: usize,
    },
    /// The command was not carried out.
    Refused(Refused, Vec<Problem>),
}

/// The reason for refusing a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refused {
    /// The service does not exist.
    Unknown,
    /// The configuration file does not load.
    Invalid,
    /// The daemon is busy or stopping.
    Unavailable,
}

/// Answers commands. Called from several threads at once.
pub type ControlHandler = dyn Fn(ControlCommand, Caller) -> Reply + Send + Sync;
