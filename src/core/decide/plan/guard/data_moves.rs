//! Finds the refusals after which a person may copy data to a new place, and the compose services that
//! have the old place. A copy is only as fresh as their last run.

use std::collections::{BTreeMap, BTreeSet};

use super::refusal::RefusalKind;
use super::refusals::refusals;
use crate::decide::plan::key::ServiceKey;
use crate::decide::plan::memory::Memory;
use crate::decide::plan::mounts::{MountSource, moved};
use crate::decide::plan::types::{Desired, Observed};

/// Lists those compose services by the fingerprint of the refusal, accepted or not.
pub fn data_moves(
    desired: &Desired,
    memory: &Memory,
    observed: &Observed,
) -> BTreeMap<String, BTreeSet<ServiceKey>> {
    let mut moves: BTreeMap<String, BTreeSet<ServiceKey>> = BTreeMap::new();
    for refusal in refusals(desired, memory, observed) {
        for key in refusal.keys() {
            if matches!(refusal.kind, RefusalKind::MountMoved | RefusalKind::VolumeMoved)
                || refusal.kind == RefusalKind::ProjectLeft && leaves_data(&key, desired, observed)
            {
                moves.entry(refusal.fingerprint.clone()).or_default().insert(key);
            }
        }
    }
    moves
}

/// Returns false if a compose service of a renamed project is seen to keep all its mounts.
fn leaves_data(old: &ServiceKey, desired: &Desired, observed: &Observed) -> bool {
    let renamed = desired.renamed.iter().find(|renamed| renamed.leaves(old));
    let successor = renamed.and_then(|it| desired.service(&ServiceKey::new(&it.to, &old.service)));
    let containers = observed.present(old);
    let mut mounts = containers.iter().flat_map(|container| &container.mounts);
    containers.is_empty()
        || mounts.any(|mount| {
            // Only a container of the same project inherits anonymous volumes.
            matches!(mount.source, MountSource::Anonymous(_))
                || successor.is_none_or(|successor| moved(mount, &successor.mounts, None).is_some())
        })
}
