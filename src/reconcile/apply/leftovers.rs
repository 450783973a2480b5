//! What a compose that was killed in the middle of a recreate leaves: a container with a temporary
//! name. Compose itself then fails, or runs it under that name for ever; so it is put right before.

use std::time::Duration;

use crate::docker::engine::{Container, Engine, EngineError, State};
use crate::docker::temporary_name::{is_temporary, real_name};
use crate::problem::Problem;
use crate::reconcile::clients::Clients;

/// How long containers that are being made or removed are waited for.
const PATIENCE: Duration = Duration::from_secs(30);

/// Clears the leftovers of one project, once the engine has done what it was last asked for: a compose
/// that gives up leaves it in the middle of making and removing.
///
/// # Errors
/// When the engine refuses or does not answer.
pub fn sweep(host: &Clients<'_>, project: &str) -> Result<(), Problem> {
    let start = host.clock.monotonic();
    loop {
        let containers = host.engine()?.containers(project)?;
        let out_of_time = host.clock.monotonic() - start >= PATIENCE || host.cancel.is_set();
        let removing = containers.iter().any(|container| container.state == State::Removing);
        if out_of_time || !removing {
            let all_known = clear(host.engine()?, &containers)?;
            if all_known || out_of_time {
                return Ok(());
            }
        }
        host.clock.sleep(Duration::from_millis(100));
    }
}

/// Clears the leftovers among these. False if the engine does not know one that it has just listed: it
/// is not made to its end yet, or not quite gone.
fn clear(engine: &Engine, containers: &[Container]) -> Result<bool, Problem> {
    let mut all_known = true;
    let mut known = |done: Result<(), EngineError>| match done {
        Err(EngineError::Refused { status: 404, .. }) => {
            all_known = false;
            Ok(())
        }
        other => other,
    };
    for leftover in containers.iter().filter(|c| is_temporary(&c.name)) {
        let same = |c: &&Container| {
            c.id != leftover.id
                && c.compose_service == leftover.compose_service
                && c.number == leftover.number
        };
        match (containers.iter().find(same), real_name(&leftover.name)) {
            (Some(_), _) if leftover.state != State::Running => {
                log::info!("removing {}, left by a compose that did not end well", leftover.name);
                known(engine.remove_by_force(&leftover.id))?;
            }
            (Some(old), Some(name)) => {
                log::info!("{} replaces {}: finishing what compose began", leftover.name, old.name);
                known(engine.remove_by_force(&old.id))?;
                known(engine.rename(&leftover.id, name))?;
            }
            // Somebody else has its name now: it gave it up, and is about to be replaced.
            (None, Some(name)) if containers.iter().any(|other| other.name == name) => {}
            (None, Some(name)) => match engine.rename(&leftover.id, name) {
                Ok(()) => log::info!("{} is called {name} again", leftover.name),
                // The same, and whoever has it is of another project.
                Err(EngineError::Refused { status: 409, .. }) => {}
                failed => known(failed)?,
            },
            (_, None) => {}
        }
    }
    Ok(all_known)
}
