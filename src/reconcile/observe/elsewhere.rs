//! Containers of another directory, such as the clone of another tool. The record keeps their
//! place, so that one which is removed can be healed as it was. Changes no container.

use std::path::Path;

use crate::docker::engine::Container;
use crate::state::Record;
use crate::sys::disk::fs::real;
use crate::sys::disk::host_path::is_gone;

/// The directory that a container belongs to, without links. One that renew healed belongs where
/// its predecessor did, whatever its label says: healing accepts no move.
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

/// A path of the host as records and facts have it.
pub fn without_links(path: &str) -> String {
    real(Path::new(path)).to_string_lossy().into_owned()
}
