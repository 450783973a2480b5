//! Whether the engine may testify against a change. One that goes down ends containers, and refuses what
//! is asked, whoever is right; and one that comes up starts all at once. So what it tells counts only if
//! it was there all the time. Changes nothing.

use chrono::{DateTime, TimeDelta, Utc};

use crate::docker::engine::{Engine, first_event_time};
use crate::problem::{Cause, Problem, Trouble};
use crate::reconcile::clients::Clients;
use crate::sys::http::OpenConnection;

/// How long after the start of an engine containers may fail for want of each other: it heeds no order.
pub const SETTLING: TimeDelta = TimeDelta::minutes(2);

/// The engine while something is changed.
pub struct OutageWatch {
    /// It breaks when the engine ends. Nothing where it could not be had: then it proves nothing.
    line: Option<OpenConnection>,
}

impl OutageWatch {
    /// Looks at the engine from now on.
    ///
    /// # Errors
    /// When it cannot be reached.
    pub fn start(host: &Clients<'_>) -> Result<OutageWatch, Problem> {
        let line = host.engine()?.watch_liveness();
        Ok(OutageWatch { line: line.inspect_err(|error| log::debug!("{error}")).ok() })
    }

    /// Why nothing counts that was seen since, if the engine has gone meanwhile, or is about to. An
    /// engine that is told to end first takes no more calls, then ends the containers, and hangs up last
    /// (moby `cmd/dockerd/daemon.go`): hence the new call, and hence it comes first. Where systemd holds
    /// the socket, the next engine answers it.
    #[must_use]
    pub fn outage(&self, host: &Clients<'_>) -> Option<Problem> {
        match host.connect_engine() {
            Err(problem) if problem.trouble == Trouble::Interrupted => None,
            Err(problem) => Some(problem),
            Ok(_) if self.line.as_ref().is_none_or(OpenConnection::is_alive) => None,
            Ok(_) => Some(Problem::engine(
                Cause::EngineInterrupted,
                "the docker engine was stopped while something was changed, so nothing that was seen \
                 counts against it",
                "the next run goes on with it",
            )),
        }
    }
}

/// Whether a problem is that the engine could not be asked.
#[must_use]
pub fn is_unreachable(problem: &Problem) -> bool {
    matches!(problem.cause, Cause::Engine | Cause::EngineNotRunning)
}

/// Whether the engine has been there since an instant, or whatever ended it let the containers run. One
/// without a network that tells so is known by its events, which it forgets when it ends, and by the
/// containers, which end with it unless it is to leave them alone (`live-restore`). What cannot be shown is
/// not so.
///
/// # Errors
/// When the engine does not answer.
pub fn is_up_since(
    engine: &Engine,
    at: DateTime<Utc>,
    now: DateTime<Utc>,
) -> Result<bool, Problem> {
    if let Some(began) = engine.started_at()? {
        return Ok(began <= at);
    }
    let is_older = |created: Option<DateTime<Utc>>| created.is_none_or(|created| created <= at);
    for container in engine.running_containers()?.iter().filter(|one| is_older(one.created)) {
        let seen = engine.inspect(&container.id)?;
        if seen.and_then(|seen| seen.started_at).is_some_and(|started| started <= at) {
            return Ok(true);
        }
    }
    Ok(first_event_time(engine, now)?.is_some_and(|first| first <= at))
}
