//! Forgets recorded networks and volumes whose old definition no longer matters.

use crate::decide::plan::{DangerKind, Desired, DesiredStack, changed_topology};
use crate::docker::engine::{Container, State};
use crate::problem::Problem;
use crate::reconcile::clients::Clients;
use crate::state::Record;

/// Removes redefined networks and volumes from the record if they no longer exist (compose will
/// create them as declared), and volumes whose old definition an operator accepted.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn forget(
    clients: &Clients<'_>,
    desired: &Desired,
    containers: &[Container],
    record: &mut Record,
) -> Result<(), Problem> {
    let memory = record.memory();
    for stack in &desired.stacks {
        for danger in changed_topology(stack, &memory) {
            let Some(real) = stack.real_names.get(&danger.topology) else { continue };
            let gone = match danger.kind {
                DangerKind::Volume => {
                    record.accepted.contains(&danger.fingerprint)
                        || !clients.engine()?.has_volume(real)?
                }
                // A renamed network may still be in use under its old name.
                _ => {
                    !is_in_use(&danger.topology, stack, containers)
                        && clients.engine()?.network(real)?.is_none()
                }
            };
            if gone && let Some(project) = record.projects.get_mut(&stack.project) {
                project.topology.remove(&danger.topology);
            }
        }
    }
    Ok(())
}

fn is_in_use(network: &str, stack: &DesiredStack, containers: &[Container]) -> bool {
    containers.iter().filter(|c| c.project == stack.project && c.state != State::Exited).any(|c| {
        let service = stack.services.get(&c.compose_service);
        service.is_some_and(|service| service.networks.contains(network))
    })
}
