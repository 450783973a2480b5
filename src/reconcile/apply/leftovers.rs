//! What a compose that was killed in the middle of a recreate leaves: a container with a temporary
//! name. Compose itself then fails, or runs it under that name for ever; so it is put right before.

use std::time::Duration;

use crate::docker::engine::{Container, Engine, EngineError, State};
use crate::problem::Problem;
use crate::reconcile::Clients;

/// How long containers that are being made or removed are waited for.
const PATIENCE: Duration = Duration::from_secs(30);

/// Whether compose gave this name to a replacement before the old container was gone: twelve hex
/// digits of the old id, `_`, and the name it will have (docker/compose `recreateContainer`).
#[must_use]
pub fn is_temporary(name: &str) -> bool {
    real_name(name).is_some()
}

/// The name that compose would give to the replacement of a container. An old one that has it is out of
/// the way of whoever gets its name, and found by whoever clears up.
#[must_use]
pub fn temporary_name(old: &Container) -> String {
    let id: String = old.id.as_str().chars().take(12).collect();
    format!("{id}_{}", old.name)
}

fn real_name(name: &str) -> Option<&str> {
    let (prefix, rest) = name.split_once('_')?;
    let hex = |c: char| c.is_ascii_digit() || ('a'..='f').contains(&c);
    (prefix.len() == 12 && prefix.chars().all(hex) && !rest.is_empty()).then_some(rest)
}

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

#[cfg(test)]
mod tests {
    use super::real_name;

    #[test]
    fn temporary_names_are_told_from_real_ones() {
        let cases = [
            ("41912f6b2361_p-s-1", Some("p-s-1")),
            ("41912f6b236_p-s-1", None),
            ("41912F6B2361_p", None),
            ("p-s-1", None),
            ("41912f6b2361_", None),
        ];
        for (name, expected) in cases {
            assert_eq!(real_name(name), expected, "{name}");
        }
    }
}
