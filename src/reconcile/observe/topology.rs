//! Forgets recorded networks and volumes whose old definition no longer matters.
//!
//! The record (the service's state file) has a hash of each top-level network and volume, its
//! *topology*. If git changes the options of the volume `data`, the existing volume still has the
//! old ones, and the hashes tell the planner of that conflict. Once the volume is removed, or an
//! operator has run `renew accept`, the conflict is over. So each observation first drops such
//! entries.

use crate::clients::Clients;
use crate::decide::plan::{DangerKind, Desired, DesiredStack, changed_topology};
use crate::docker::engine::{Container, State};
use crate::problem::Problem;
use crate::state::Record;
use crate::sys::sha256::sha256;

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
    for stack in &desired.stacks {
        follow_volume_names(stack, record);
    }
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

/// Matches the recorded volumes to the declared ones by name. The record knows volumes by their
/// keys in the compose file, and the engine by their names. Afterwards each declared volume is
/// compared with the release's volume of the same name, whatever its key was and whatever was
/// refused since.
pub fn follow_volume_names(stack: &DesiredStack, record: &mut Record) {
    let Some(project) = record.projects.get_mut(&stack.project) else { return };
    let released =
        project.services.values().filter_map(|past| past.definition["volumes"].as_object());
    let released = released.flatten().filter(|(_, volume)| volume["external"] != true);
    for (entry, real) in &stack.real_names {
        let Some(key) = entry.strip_prefix("volume ") else { continue };
        let namesakes = released.clone().filter(|(_, volume)| volume["name"] == **real);
        let Some((old_key, volume)) = namesakes.max_by_key(|(old_key, _)| *old_key == key) else {
            if released.clone().any(|(old_key, _)| old_key == key) {
                // The key names another volume than before. That is a case for the check of the
                // mounts, which refuses to leave data behind.
                project.topology.remove(entry);
            }
            continue;
        };
        let hash = sha256(&volume.to_string());
        if old_key != key || stack.topology.get(entry) == Some(&hash) {
            project.topology.insert(entry.clone(), hash);
        }
    }
}

fn is_in_use(network: &str, stack: &DesiredStack, containers: &[Container]) -> bool {
    containers.iter().filter(|c| c.project == stack.project && c.state != State::Exited).any(|c| {
        let service = stack.services.get(&c.compose_service);
        service.is_some_and(|service| service.networks.contains(network))
    })
}
