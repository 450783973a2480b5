//! Restarts that verification asks for. They keep the containers, and so lose no data.

use std::time::Duration;

use crate::docker::engine::{Container, State};
use crate::problem::Problem;
use crate::reconcile::clients::Clients;
use crate::reconcile::verify::Watch;
use crate::reconcile::wait::Resumable;

/// Takes one `look` of a watch. Then starts the containers whose time ran out while the engine
/// delayed their restart: the cause of their crashes may be gone by now.
///
/// # Errors
/// As `look`.
pub fn watching(
    clients: &Clients<'_>,
    watch: &mut Watch,
    look: impl FnOnce(&mut Watch) -> Resumable<()>,
) -> Resumable<()> {
    let result = look(watch);
    for id in watch.take_overdue() {
        if let Err(error) = clients.engine()?.restart(&id, Duration::ZERO) {
            log::debug!("cannot give a container its last try: {error}");
        }
    }
    result
}

/// Restarts a dependent, so that it looks up the addresses of others again. Returns false if it
/// does not run any more: a restart would end a stop on purpose.
///
/// # Errors
/// Fails if the engine refuses or does not answer.
pub fn dependent(
    clients: &Clients<'_>,
    which: &Container,
    grace: Duration,
) -> Result<bool, Problem> {
    let engine = clients.engine()?;
    let runs = engine.inspect(&which.id)?.is_some_and(|seen| seen.state == State::Running);
    if runs {
        engine.restart(&which.id, grace)?;
    }
    Ok(runs)
}
