//! Brings the recorded hashes of networks and volumes up to date, so that the planner sees only
//! conflicts that still exist. Changes only the record that it is given.
//!
//! The record (the service's state file) has a map, `topology`, with a hash of the definition of
//! each top-level network and volume. Its keys read `network default` or `volume data`. If git
//! changes the options of `data`, the existing volume still has the old ones. The recorded hash
//! then differs from git's, and the planner refuses the change.
//!
//! Each observation first corrects that map in two steps:
//!
//! - It matches volumes by their names in the engine, since git may have changed their keys in the
//!   compose file. This step inserts, replaces and removes hashes.
//! - It removes a hash whose conflict is over, because the network or volume is gone, or an
//!   operator has accepted the old volume with `renew accept`.

use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, State};
use renew_core::decide::plan::{Desired, DesiredStack, RefusalKind, Resource, changed_topology};
use renew_core::state::Record;
use renew_stacks::model::Model;

/// Takes both steps. The second removes the hash of a redefined network or volume that no longer
/// exists (compose will create it as declared), and of a volume whose old definition an operator
/// has accepted.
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
        // Each refusal is about one network or volume whose hash differs from git's.
        // `refusal.topology` is its key in the map, such as `volume data`.
        for refusal in changed_topology(stack, &memory) {
            let Some(key) = &refusal.topology else { continue };
            let Some(engine_name) = stack.real_names.get(key) else { continue };
            let is_over = match refusal.kind {
                RefusalKind::Volume => {
                    record.accepted.contains(&refusal.fingerprint)
                        || !clients.engine()?.has_volume(engine_name)?
                }
                // A renamed network may still be in use under its old name.
                _ => {
                    !is_in_use(key, stack, containers)
                        && clients.engine()?.network(engine_name)?.is_none()
                }
            };
            if is_over && let Some(project) = record.projects.get_mut(&stack.project) {
                project.topology.remove(key);
            }
        }
    }
    Ok(())
}

/// Rewrites the recorded hashes so that each declared volume is compared with the release's volume
/// of the same name. The record knows volumes by their keys in the compose file, and the engine by
/// their names.
///
/// If git changes the key `data` to `files` and keeps the `name:`, then `volume files` gets the
/// hash of the release's `data`.
pub fn follow_volume_names(stack: &DesiredStack, record: &mut Record) {
    let Some(project) = record.projects.get_mut(&stack.project) else { return };
    let all = project.services.values().flat_map(|past| Model::new(&past.definition).volumes());
    let released = Vec::from_iter(all.filter(|(_, volume)| !volume.is_external()));
    for (hash_key, engine_name) in &stack.real_names {
        let Resource::Volume(declared_key) = hash_key else { continue };
        // Find the release's volume of this name. Of several, prefer the one with the same key.
        let namesakes =
            released.iter().copied().filter(|(_, volume)| volume.name() == Some(engine_name));
        let Some((old_key, volume)) = namesakes.max_by_key(|(old_key, _)| *old_key == declared_key)
        else {
            if released.iter().copied().any(|(old_key, _)| old_key == declared_key) {
                // The key names another volume than before. That is a case for the check of the
                // mounts, which refuses to leave data behind.
                project.topology.remove(hash_key);
            }
            continue;
        };
        // Enter the release's hash if the key has changed. Do so too if git declares the volume
        // exactly as the release does, whatever was refused in between.
        let hash = volume.sha256();
        if old_key != declared_key || stack.topology.get(hash_key) == Some(&hash) {
            project.topology.insert(hash_key.clone(), hash);
        }
    }
}

/// Returns true if a container that has not exited belongs to a compose service that declares the
/// network with this key, such as `network default`.
fn is_in_use(topology_key: &Resource, stack: &DesiredStack, containers: &[Container]) -> bool {
    containers.iter().filter(|c| c.project == stack.project && c.state != State::Exited).any(|c| {
        let service = stack.services.get(&c.compose_service);
        service.is_some_and(|service| service.networks.contains(topology_key))
    })
}
