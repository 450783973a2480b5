//! The part of `renew accept` that ends the waits which an upgrade of renew has begun. Changes no
//! container.

use crate::observe::Observation;
use crate::run::targets::Target;
use renew_core::decide::plan::{Refusal, RefusalKind, ServiceKey, spared_orphans};
use renew_core::state::Record;
use renew_core::state::record::upgrade::Spared;

/// Lets the next run remove the orphans and replace the stale containers that the upgrade has spared.
/// Returns them in the form of refusals.
pub fn release(target: &Target, observation: &Observation, record: &mut Record) -> Vec<Refusal> {
    let mut released = Vec::new();
    for key in spared_orphans(&target.desired, &observation.observed) {
        let left = record.orphans.get_mut(&key.project);
        if let Some(left) = left.and_then(|it| it.services.get_mut(&key.service)) {
            left.may_go = true;
            released.push(as_refusal(key, "git does not run it, so its container goes"));
        }
    }
    for Spared { key, .. } in observation.record.spared_by_upgrade.iter().flatten() {
        released.push(as_refusal(key.clone(), "it gets git's version of its image and files"));
    }
    if let Some(spared) = &mut record.spared_by_upgrade {
        spared.clear();
    }
    released
}

fn as_refusal(ServiceKey { project, service }: ServiceKey, description: &str) -> Refusal {
    let (topology, way_out, fingerprint) = Default::default();
    Refusal {
        kind: RefusalKind::LeftByUpgrade,
        project,
        services: [service].into(),
        description: description.to_owned(),
        topology,
        way_out,
        fingerprint,
    }
}
