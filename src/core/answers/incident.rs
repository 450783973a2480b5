//! The ways in which a container fails to run as it should.

use chrono::{DateTime, Utc};

use crate::state::LeftDown;

/// A compose service that does not run as it should, or did not for a while.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Incident {
    /// The name of the compose service.
    pub compose_service: String,
    /// The kind of incident.
    pub what: IncidentKind,
    /// The time of the incident, if known.
    pub at: Option<DateTime<Utc>>,
}

/// The ways in which a container can fail to run normally.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IncidentKind {
    /// The container exited by itself.
    Exited {
        /// Its exit code.
        code: i64,
        /// True if the kernel killed it for lack of memory.
        oom: bool,
        /// The number of times that docker has restarted it.
        restarts: u64,
        /// True if it runs again.
        runs: bool,
    },
    /// A person or a program stopped the container.
    Stopped,
    /// The container was frozen by `docker pause`.
    Paused,
    /// The container's health check fails.
    Unhealthy,
    /// The compose service has no container any more.
    Gone,
    /// A tool has stopped the container, and starts it again.
    Suspended(LeftDown),
    /// renew has stopped it for a snapshot or a restore.
    StoppedForData,
}

impl IncidentKind {
    /// Describes an incident, as in `exit 137, OOM`.
    pub fn describe(&self) -> String {
        match *self {
            // The engine sets the exit code to 0 at each start.
            IncidentKind::Exited { code: 0, oom: false, restarts: restarts @ 1.., runs: true } => {
                format!("runs again after {restarts} restarts by docker")
            }
            IncidentKind::Exited { code, oom, restarts, runs } => {
                let mut what = format!("exit {code}");
                if oom {
                    what.push_str(", OOM");
                }
                if restarts > 0 {
                    let now = if runs { "runs again" } else { "is being started again" };
                    what.push_str(&format!(", {now} after {restarts} restarts by docker"));
                }
                what
            }
            IncidentKind::Stopped => "stopped by a person or a program".to_owned(),
            IncidentKind::Suspended(ref entry) => entry.describe(),
            IncidentKind::StoppedForData => {
                "stopped by renew for a snapshot or its restore".to_owned()
            }
            IncidentKind::Paused => "frozen by `docker pause`".to_owned(),
            IncidentKind::Unhealthy => "its health check fails".to_owned(),
            IncidentKind::Gone => "its container is gone".to_owned(),
        }
    }
}
