//! The commands and replies of the control socket, independent of HTTP.

use chrono::{DateTime, Utc};
use serde::Deserialize;

use renew_base::problem::Problem;
use renew_core::events::JOB;
use renew_core::state::AsShown;

/// A command to the daemon.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ControlCommand {
    /// Report whether the daemon is making progress.
    Health,
    /// Report the status of all services.
    Status,
    /// Report the metrics.
    Metrics,
    /// Report the events after this sequence number, or else the newest ones.
    Events(Option<u64>),
    /// Load the configuration now.
    Reload,
    /// Apply a command to this service, and run it now.
    Service(String, ServiceCommand),
}

/// A command for one service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ServiceCommand {
    /// Nothing but the run.
    Sync,
    /// Begin a pause.
    Pause(PauseTerms),
    /// End the pause.
    Resume,
    /// Change the record of the service before the run.
    Order(ServiceOrder),
}

impl ServiceCommand {
    /// The name of the command, and its arguments in words.
    pub fn words(&self) -> (&'static str, Vec<String>) {
        match self {
            Self::Sync => ("sync", Vec::new()),
            Self::Resume => ("resume", Vec::new()),
            Self::Pause(PauseTerms { duration, reason }) => {
                let duration = duration.iter().map(|duration| format!("for {duration}"));
                ("pause", duration.chain(reason.clone()).collect())
            }
            Self::Order(ServiceOrder::Retry) => ("retry", Vec::new()),
            Self::Order(ServiceOrder::Follow) => ("follow", Vec::new()),
            Self::Order(ServiceOrder::Rollback(to)) => {
                ("rollback", Vec::from_iter(to.map(|id| format!("to release {id}"))))
            }
            Self::Order(ServiceOrder::RollbackWithData(id)) => {
                ("rollback", vec![format!("to release {id}, with its data")])
            }
            Self::Order(ServiceOrder::Accept) => ("accept", Vec::new()),
            Self::Order(ServiceOrder::Approve(id)) => ("approve", vec![id.clone()]),
            Self::Order(ServiceOrder::Start) => ("start", Vec::new()),
            Self::Order(ServiceOrder::Job(name)) => (JOB, vec![name.clone()]),
        }
    }
}

/// The arguments of a pause.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PauseTerms {
    /// Its length, like `2h`; without one it lasts until it is ended.
    #[serde(rename = "for")]
    pub duration: Option<String>,
    /// The operator's note.
    pub reason: Option<String>,
}

/// A command that needs the lock of its service. The socket has routes for some, and a page has
/// buttons for all.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ServiceOrder {
    /// Try again what has failed.
    Retry,
    /// End the hold of a rollback.
    Follow,
    /// Hold the service on this release, by default the previous one.
    Rollback(Option<u64>),
    /// Hold it on this release, and restore the snapshot of that.
    RollbackWithData(u64),
    /// Allow the changes that are refused.
    Accept,
    /// Approve the change with this id.
    Approve(String),
    /// End the stops on purpose.
    Start,
    /// Start the job of this name.
    Job(String),
}

/// The sender of a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Caller {
    /// A user on the socket, as the kernel reports it (`SO_PEERCRED`, unix(7)).
    User(u32),
    /// Somebody who has logged in.
    Page(Press),
}

/// The press of a button.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Press {
    /// The name of the person.
    pub by: String,
    /// What the page has shown.
    pub seen: AsShown,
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
    /// Metrics in the text format of Prometheus.
    Metrics(String),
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
    /// The configuration file does not load, or an argument is wrong.
    Invalid,
    /// Another order waits for the service.
    Conflict,
    /// The daemon is busy or stopping.
    Unavailable,
}

impl Refused {
    /// The reply that refuses a command because of one problem.
    pub fn because(self, problem: Problem) -> Reply {
        Reply::Refused(self, vec![problem])
    }
}

/// Answers commands. Called from several threads at once.
pub type ControlHandler = dyn Fn(ControlCommand, Caller) -> Reply + Send + Sync;
