//! Finds recorded containers that have exited, were stopped or are gone. Changes nothing.

use chrono::{DateTime, Utc};

use super::condition::{left_down, suspended_by, was_stopped};
use crate::decide::plan::ServiceKey;
use crate::docker::engine::{Container, Inspected, RestartPolicy, State};
use crate::problem::Problem;
use crate::reconcile::clients::Clients;
use crate::state::{LeftDown, Record};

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

/// Inspects the containers of every compose service in the record.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn find_incidents(clients: &Clients<'_>, record: &Record) -> Result<Vec<Incident>, Problem> {
    let mut incidents = Vec::new();
    for (project, past) in &record.projects {
        let containers = clients.engine()?.containers(project)?;
        for (name, known) in &past.services {
            let own: Vec<&Container> =
                containers.iter().filter(|c| c.compose_service == *name).collect();
            let is_undone = record.data.is_undone(&ServiceKey::new(project, name), known);
            if own.is_empty() && known.replicas > 0 && !known.containers.is_empty() && !is_undone {
                incidents.push(Incident {
                    compose_service: name.clone(),
                    what: IncidentKind::Gone,
                    at: None,
                });
            }
            for container in own {
                if container.state == State::Exited
                    && record.data.stopped.contains(&container.key())
                {
                    let what = IncidentKind::StoppedForData;
                    incidents.push(Incident { compose_service: name.clone(), what, at: None });
                } else if let Some(inspected) = clients.engine()?.inspect(&container.id)? {
                    incidents.extend(incident(clients, record, name, &inspected)?);
                }
            }
        }
    }
    Ok(incidents)
}

fn incident(
    clients: &Clients<'_>,
    record: &Record,
    name: &str,
    inspected: &Inspected,
) -> Result<Option<Incident>, Problem> {
    if let Some(tool) = suspended_by(clients, inspected, &record.stopped)?
        && let Some(entry) = left_down(name, inspected, Some(tool))
    {
        let (at, what) = (Some(entry.since), IncidentKind::Suspended(entry));
        return Ok(Some(Incident { compose_service: name.to_owned(), what, at }));
    }
    let exited = IncidentKind::Exited {
        code: inspected.exit_code,
        oom: inspected.oom_killed,
        restarts: inspected.restart_count,
        runs: inspected.state == State::Running,
    };
    let (what, at) = match &inspected.state {
        State::Paused => (IncidentKind::Paused, None),
        State::Exited | State::Dead if was_stopped(clients, inspected, &record.stopped)? => {
            (IncidentKind::Stopped, inspected.finished_at)
        }
        State::Exited | State::Dead if is_done(inspected) => return Ok(None),
        State::Exited | State::Dead | State::Restarting => (exited, inspected.finished_at),
        State::Running if inspected.is_unhealthy() => (IncidentKind::Unhealthy, None),
        State::Running if inspected.restart_count > 0 => (exited, inspected.finished_at),
        _ => return Ok(None),
    };
    Ok(Some(Incident { compose_service: name.to_owned(), what, at }))
}

/// Returns true if an exited container is a one-shot that succeeded.
pub(super) fn is_done(inspected: &Inspected) -> bool {
    let lasting = matches!(
        inspected.restart_policy,
        RestartPolicy::Always | RestartPolicy::UnlessStopped | RestartPolicy::Unknown(_)
    );
    inspected.exit_code == 0 && !lasting
}
