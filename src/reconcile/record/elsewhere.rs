//! Records where containers of another directory came from, and what they mount.

use std::collections::BTreeSet;

use crate::decide::plan::{ContainerState, Definition, ServiceKey};
use crate::reconcile::model::mounts::clean;
use crate::reconcile::observe::Observation;
use crate::reconcile::observe::elsewhere::without_links;
use crate::state::ServiceRecord;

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
