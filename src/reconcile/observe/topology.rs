//! Forgets recorded networks and volumes whose old definition no longer matters.

use crate::decide::plan::{DangerKind, Desired, DesiredStack, changed_topology};
use crate::docker::engine::{Container, State};
use crate::problem::Problem;
use crate::reconcile::clients::Clients;
use crate::state::Record;

/// Takes out of the record what does not stand in the way of a change of its definition: what is not
/// there any more, since compose will make it as it is declared, and volumes whose old definition a
/// person accepted to keep.
///
/// # Errors
/// When the engine does not answer.
pub fn forget(
    host: &Clients<'_>,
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
                        || !host.engine()?.has_volume(real)?
                }
                // Of one that got another name, the old one may still be in use.
                _ => {
                    !anybody_runs_on(&danger.topology, stack, containers)
                        && host.engine()?.network(real)?.is_none()
                }
            };
            if gone && let Some(project) = record.projects.get_mut(&stack.project) {
                project.topology.remove(&danger.topology);
            }
        }
    }
    Ok(())
}

fn anybody_runs_on(network: &str, stack: &DesiredStack, containers: &[Container]) -> bool {
    containers.iter().filter(|c| c.project == stack.project && c.state != State::Exited).any(|c| {
        let service = stack.services.get(&c.compose_service);
        service.is_some_and(|service| service.networks.contains(network))
    })
}
