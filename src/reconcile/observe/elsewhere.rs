//! Containers of another directory, such as the clone of another tool. The record keeps their
//! place, so that one which is removed can be healed as it was. Changes no container.

use std::collections::BTreeSet;
use std::path::Path;

use super::Observation;
use crate::decide::plan::{ContainerState, Definition, ServiceKey};
use crate::docker::engine::Container;
use crate::reconcile::model::mounts::clean;
use crate::state::{Record, ServiceRecord};
use crate::sys::fs::{is_gone, real};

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

/// Records the place of a compose service's containers, if it is none of our `directories`.
/// Without a known container the record stays as it is.
pub fn note(
    record: &mut ServiceRecord,
    key: &ServiceKey,
    observation: &Observation,
    directories: &BTreeSet<String>,
) {
    let mut present = observation.facts_of(key).filter(|it| it.state != ContainerState::Absent);
    let Some(fact) = present.find(|fact| fact.definition == Definition::Known) else { return };
    record.elsewhere = fact.working_dir.clone().filter(|dir| !directories.contains(dir));
    let container = observation.containers_of(key).find(|container| container.id.0 == fact.id);
    let mounts = container.filter(|_| record.elsewhere.is_some()).into_iter();
    let binds = mounts.flat_map(|container| &container.mounts).filter(|it| it.kind == "bind");
    record.binds_elsewhere =
        binds.map(|bind| (clean(&bind.destination), without_links(&bind.source))).collect();
}

fn without_links(path: &str) -> String {
    real(Path::new(path)).to_string_lossy().into_owned()
}
