//! Tracks containers that were created from another directory, such as the clone of another tool.
//!
//! A `web` that was started in `/opt/old` has its relative mounts there, not in renew's working
//! tree. The record (the service's state file) keeps that directory and those mounts, so that a
//! removed container can be recreated as it was. Changes no container.

use std::path::Path;

use renew_base::sys::disk::fs::real;
use renew_base::sys::disk::host_path::is_gone;
use renew_clients::docker::engine::Container;
use renew_core::state::Record;

/// Returns the project directory that a container belongs to, with symbolic links resolved.
///
/// The directory in the record (`elsewhere`) comes before the container's own label. If renew has
/// recreated a lost `web` from `/opt/old`, the label names renew's working tree. But the container
/// still belongs to `/opt/old`, since nobody has accepted a move.
pub fn directory_of(container: &Container, record: &Record) -> Option<String> {
    let known = record.service(&container.key());
    // The entry of the compose service applies only to the containers that it lists.
    let known = known.filter(|known| known.containers.contains(&container.id.0));
    let recorded = known.and_then(|known| known.elsewhere.clone());
    recorded.or_else(|| container.working_dir.as_deref().map(without_links))
}

/// Removes from the record the bind mounts of such containers whose host path no longer exists. A
/// change cannot leave data behind at such a path, so the record need not protect it.
pub fn forget_vanished(record: &mut Record) {
    for past in record.projects.values_mut().flat_map(|project| project.services.values_mut()) {
        past.binds_elsewhere.retain(|_, source| !is_gone(Path::new(source)));
    }
}

/// Resolves the symbolic links in a host path. Records and the planner's facts use this form.
pub fn without_links(path: &str) -> String {
    real(Path::new(path)).to_string_lossy().into_owned()
}
