//! Brings the quarantine up to date with the changes that went ahead beside a failed image. Does no I/O.

use crate::decide::data::Keys;
use crate::decide::in_force::Decision;
use crate::decide::plan::ServiceKey;
use crate::state::{Quarantine, Record, ServiceRecord};

/// Keeps such an image quarantined under the `new` definition. A companion that has had its change no
/// longer waits for its culprit.
pub fn carry_over(decision: &Decision, old: &Record, new: &mut Record) {
    let failed: Keys = decision.failures().map(|(key, _)| key.clone()).collect();
    let mut changed = Vec::new();
    for (key, now) in new.services() {
        if !failed.is_empty() && old.service(&key).is_none_or(|past| !past.runs_as(now)) {
            changed.push((key, now.clone()));
        }
    }
    for (key, now) in changed {
        let Some(services) = new.quarantine.get_mut(&key.project) else { continue };
        let Some(entries) = services.get_mut(&key.service) else { continue };
        entries.retain(|entry| {
            let has_culprit = entry.with.as_ref().is_some_and(|with| failed.contains(with));
            !(has_culprit && entry.holds() && entry.target.runs_as(&now))
        });
        if entries.is_empty() {
            services.remove(&key.service);
        } else if keeps_image(decision, &key)
            && let Some(entry) = redefined(entries, now)
        {
            new.quarantine(&key, entry);
        }
    }
    new.quarantine.retain(|_, services| !services.is_empty());
}

fn keeps_image(decision: &Decision, key: &ServiceKey) -> bool {
    decision.withheld_images().any(|(other, why)| other == key && why.is_failure())
}

/// The last failure of a moved tag, as if it had come with the definition of the `release`.
fn redefined(entries: &[Quarantine], release: ServiceRecord) -> Option<Quarantine> {
    let mut of_tag = entries.iter().filter(|entry| entry.target.image == release.image);
    let failed = of_tag.rfind(|entry| entry.target.image_id != release.image_id)?;
    let ServiceRecord { image_id, image_digests, containers, labels, .. } = failed.target.clone();
    let target = ServiceRecord { image_id, image_digests, containers, labels, ..release };
    Some(Quarantine { target, forward: None, ..failed.clone() })
}
