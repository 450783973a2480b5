//! Finds the built images of the current release that keep their public names, or get them back,
//! because all their compose services wait. Changes nothing.

use std::collections::BTreeSet;

use crate::decide::plan::{Builder, Changes, Desired, ServiceKey, Wait, Waits};
use crate::docker::reference::Reference;
use crate::problem::Problem;
use crate::reconcile::observe::builds::HeldImages;
use crate::reconcile::run::scope::RunScope;
use crate::state::Record;

/// Finds those that are still on this host.
pub fn find(
    scope: RunScope<'_>,
    desired: &Desired,
    record: &Record,
    waits: &Waits,
    dependencies_of: &dyn Fn(&ServiceKey) -> BTreeSet<ServiceKey>,
) -> Result<HeldImages, Problem> {
    let (mut held, mut following) = (HeldImages::new(), BTreeSet::new());
    for stack in &desired.stacks {
        for (name, declared) in &stack.services {
            let key = ServiceKey::new(&stack.project, name);
            if declared.policy.builder != Builder::Renew
                || declared.policy.changes == Changes::Observed
            {
                continue;
            }
            if waits.get(&key).is_none() {
                // If `migrate` has failed, `web` never got their new image, so the tag may go back.
                let is_stopped_by = |other: &ServiceKey| {
                    let ids = [other, &key].map(|it| record.service(it).map(|past| &past.image_id));
                    waits.get(other).is_some_and(Wait::follows_failure) && ids[0] == ids[1]
                };
                let has_say =
                    declared.replicas > 0 && !dependencies_of(&key).iter().any(is_stopped_by);
                following.extend(has_say.then_some(&declared.image));
            } else if let Some(past) = record.service(&key).filter(|it| it.image == declared.image)
                && let Ok(id) = Reference::parse(&past.image_id)
                && scope.cx.clients.observed_image(&id)?.is_some()
            {
                held.entry(past.image.clone()).or_insert_with(|| past.image_id.clone());
            }
        }
    }
    held.retain(|reference, _| !following.contains(reference));
    Ok(held)
}

/// Has a fallback heal from the `held` images, whatever their sources are now.
pub fn exempt(held: &HeldImages, fallback: &mut Desired) {
    let all = fallback.stacks.iter_mut().flat_map(|stack| stack.services.values_mut());
    for declared in all.filter(|declared| held.contains_key(&declared.image)) {
        declared.policy.builder = Builder::Operator;
    }
}
