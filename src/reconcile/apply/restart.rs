//! Restarts containers during the verification of a change, where they would otherwise make it look
//! bad. Examples are a `web` that crashed while `db` was down and sits out the engine's restart
//! delay, and a proxy that still has the address of a replaced container.
//!
//! A restart keeps the container, and so loses no data.

use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};

use super::launch::Launcher;
use crate::verify::Watch;
use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::docker::compose::Launch;
use renew_clients::docker::engine::{Container, Engine, State};
use renew_clients::wait::Resumable;

/// The longest wait for the stop of a container whose grace period renew does not know. The engine goes
/// on with the restart after it.
const READER_PATIENCE: Duration = Duration::from_mins(2);

/// Takes one `poll` of a watch, and then cuts restart delays short. A crashed container is started
/// at once if its neighbours are ready or its time has run out, because the cause of its crashes
/// may be gone by then.
///
/// # Errors
/// As `poll`.
pub fn watching(
    clients: &Clients<'_>,
    watch: &mut Watch,
    poll: impl FnOnce(&mut Watch) -> Resumable<()>,
) -> Resumable<()> {
    let result = poll(watch);
    for id in watch.take_overdue(clients)? {
        if let Err(error) = clients.engine()?.restart(&id, Duration::ZERO) {
            log::debug!("cannot start a container ahead of its restart: {error}");
        }
    }
    result
}

/// Restarts a `container` if it has run since before another container was replaced, so that it
/// looks up the address of that container again. Returns false if it has been restarted or stopped
/// meanwhile.
///
/// # Errors
/// Fails if the engine refuses or does not answer.
pub fn dependent(
    launcher: &Launcher<'_>,
    container: &Container,
    other_replaced_at: Option<DateTime<Utc>>,
    grace: Duration,
) -> Result<bool, Problem> {
    let engine = launcher.clients.engine()?;
    // A listing gives the time of a creation in whole seconds.
    let limit = other_replaced_at.map(|at| at + TimeDelta::seconds(1));
    let seen = engine.inspect(&container.id)?;
    let is_stale = seen.is_some_and(|seen| seen.state == State::Running && seen.started_at < limit);
    if is_stale {
        launcher.launch(container, Launch::Restart(grace))?;
    }
    Ok(is_stale)
}

/// Restarts a container of another stack, so that it mounts the folder that a restore has put in place.
///
/// # Errors
/// Fails if the engine refuses or does not answer.
pub fn reader(engine: &Engine, container: &Container) -> Result<(), Problem> {
    Ok(engine.restart_with_own_grace(&container.id, READER_PATIENCE)?)
}
