//! Detects outages of the engine. Changes nothing.
//!
//! An engine that shuts down stops containers and refuses requests, and one that comes up starts
//! all containers at once. So a failure counts against a change only if the engine stayed up.

use chrono::{DateTime, TimeDelta, Utc};

use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::sys::net::http::OpenConnection;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Engine, first_event_time};

/// How long after the engine's start containers may fail through no fault of their own. The engine
/// ignores `depends_on`, so `web` may come up before its `db`.
pub const SETTLING: TimeDelta = TimeDelta::minutes(2);

/// Notices if the engine stops during a change.
pub struct OutageWatch {
    /// Breaks when the engine exits. `None` if it could not be opened, which proves no outage.
    connection: Option<OpenConnection>,
}

impl OutageWatch {
    /// Starts watching the engine.
    ///
    /// # Errors
    /// Fails if the engine cannot be reached.
    pub fn start(clients: &Clients<'_>) -> Result<OutageWatch, Problem> {
        let connection = clients.engine()?.watch_liveness();
        Ok(OutageWatch { connection: connection.inspect_err(|error| log::debug!("{error}")).ok() })
    }

    /// Returns a problem if the engine has stopped since the watch began, or is stopping.
    ///
    /// A stopping engine first refuses new connections, then stops the containers, and closes open
    /// connections last (moby `cmd/dockerd/daemon.go`), so a new connection is tried first. If
    /// systemd owns the socket, the next engine accepts it, and only the old connection breaks.
    pub fn outage(&self, clients: &Clients<'_>) -> Option<Problem> {
        match clients.connect_engine() {
            // renew itself was interrupted, which says nothing about the engine.
            Err(problem) if problem.trouble == Trouble::Interrupted => None,
            Err(problem) => Some(problem),
            Ok(_) if self.connection.as_ref().is_none_or(OpenConnection::is_alive) => None,
            // An engine answers, but the old connection has broken: it was restarted.
            Ok(_) => Some(Problem::engine(
                Cause::EngineInterrupted,
                "the docker engine was stopped during the change, so the change does not count as \
                 failed",
                "the next run continues the change",
            )),
        }
    }
}

/// Returns true if the problem is that the engine did not answer.
pub fn is_unreachable(problem: &Problem) -> bool {
    matches!(problem.cause, Cause::Engine | Cause::EngineNotRunning)
}

/// Returns true if the engine has been up since `at`, or restarted without stopping containers.
///
/// The engine's start time is read from its networks. If no network shows it, the proof is an older
/// event (events are lost in a restart) or a container that has run since then (containers stop
/// with the engine, except under `live-restore`). Without proof the answer is false.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn is_up_since(
    engine: &Engine,
    at: DateTime<Utc>,
    now: DateTime<Utc>,
) -> Result<bool, Problem> {
    if let Some(began) = engine.started_at()? {
        return Ok(began <= at);
    }
    // The start time is unknown. Look for a container that has been running since `at`.
    for container in engine.running_containers()? {
        if container.created.is_some_and(|created| created > at) {
            continue;
        }
        let inspected = engine.inspect(&container.id)?;
        if inspected.and_then(|inspected| inspected.started_at).is_some_and(|started| started <= at)
        {
            return Ok(true);
        }
    }
    // Otherwise the oldest event that the engine remembers has to be that old.
    Ok(first_event_time(engine, now)?.is_some_and(|first| first <= at))
}
