//! Cleans up after a compose that was killed while it recreated a container. This runs before each
//! `up`.
//!
//! Compose creates the replacement under a temporary name, removes the old container, and then
//! renames the new one. A kill in between leaves a container with the temporary name. The next
//! compose fails on it, or runs it under that name for ever.

use std::time::Duration;

use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, Engine, EngineError, State};
use renew_clients::docker::temporary_name::real_name;

/// The longest wait for containers that the engine is creating or removing.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// Clears the leftovers of one project. First waits for the engine, which may still be creating
/// and removing containers for a compose that gave up. Returns the containers that it found.
///
/// # Errors
/// When the engine refuses or does not answer.
pub(super) fn sweep(clients: &Clients<'_>, project: &str) -> Result<Vec<Container>, Problem> {
    let start = clients.clock.monotonic();
    loop {
        let containers = clients.engine()?.containers(project)?;
        let out_of_time = clients.clock.monotonic() - start >= WAIT_MAX || clients.cancel.is_set();
        let removing = containers.iter().any(|container| container.state == State::Removing);
        if out_of_time || !removing {
            let all_known = clear(clients.engine()?, &containers)?;
            if all_known || out_of_time {
                return Ok(containers);
            }
        }
        clients.clock.sleep(Duration::from_millis(100));
    }
}

/// Clears the leftovers among `containers`. Returns false if the engine does not find a container
/// that it has just listed, because it is still being created or removed.
fn clear(engine: &Engine, containers: &[Container]) -> Result<bool, Problem> {
    let mut all_known = true;
    let mut tolerate_missing = |result: Result<(), EngineError>| match result {
        Err(EngineError::Refused { status: 404, .. }) => {
            all_known = false;
            Ok(())
        }
        other => other,
    };
    for leftover in containers {
        // Only a container with a temporary name is a leftover.
        let Some(name) = real_name(&leftover.name) else { continue };
        let original = containers.iter().find(|c| {
            c.id != leftover.id
                && c.compose_service == leftover.compose_service
                && c.number == leftover.number
        });
        match original {
            // The old container is still there, and its replacement does not run. The old one
            // stays.
            Some(_) if leftover.state != State::Running => {
                log::info!("removing {}, left by a compose that did not finish", leftover.name);
                tolerate_missing(engine.remove_by_force(&leftover.id))?;
            }
            Some(old) => {
                log::info!("{} replaces {}: finishing what compose began", leftover.name, old.name);
                tolerate_missing(engine.remove_by_force(&old.id))?;
                tolerate_missing(engine.rename(&leftover.id, name))?;
            }
            // renew itself has given the container this name, to free the real one for another
            // container. It is about to be replaced.
            None if containers.iter().any(|other| other.name == name) => {}
            // The old container is gone, so only the rename is missing.
            None => match engine.rename(&leftover.id, name) {
                Ok(()) => log::info!("{} is called {name} again", leftover.name),
                // The name was handed over to a container of another project.
                Err(EngineError::Refused { status: 409, .. }) => {}
                failed => tolerate_missing(failed)?,
            },
        }
    }
    Ok(all_known)
}
