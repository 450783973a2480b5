//! Tracks containers that were created from another directory, such as the clone of another tool.
//!
//! A `web` that was started in `/opt/old` has its relative mounts there, not in renew's working
//! tree. The record (the service's state file) keeps that directory and those mounts, so that a
//! removed container can be recreated as it was. Changes no container.

use std::path::Path;

use crate::docker::engine::Container;
use crate::state::Record;
use crate::sys::disk::fs::real;
use crate::sys::disk::host_path::is_gone;

/// The directory that a container belongs to, with symbolic links resolved. A container that renew
/// has recreated to heal it belongs where its predecessor did, whatever its label says, because
/// healing does not count as accepting a move.
pub fn directory_of(container: &Container, record: &Record) -> Option<String> {
    let known = record.service(&container.key());
    let known = known.filter(|known| known.containers.contains(&container.id.0));
    let recorded = known.and_then(|known| known.elsewhere.clone());
    recorded.or_else(|| container.working_dir.as_deref().map(without_links))
}

/// Drops the recorded host paths that are gone: nothing is left behind there.
pub fn forget_vanished(record: &mut Record) {
    for past in record.projects.values_mut().flat_map(|project| project.services.values_mut()) {
        past.binds_elsewhere.retain(|_, source| !is_gone(Path::new(source)));
    }
}

/// Resolves the symbolic links in a host path. Records and the planner's facts use this form.
pub fn without_links(path: &str) -> String {
    real(Path::new(path)).to_string_lossy().into_owned()
}
