//! Hides moved tags from the planner if the run does not pull or deploy their new images. If the
//! pull of a newer `web:latest` fails, the observation is edited to show the present image, so that
//! a new setting for `web` can still be deployed. Changes no container.

use std::collections::{BTreeMap, BTreeSet};

use crate::observe::Observation;
use crate::observe::images::aging::present_image;
use crate::observe::images::local_image::is_here;
use crate::run::scope::RunScope;
use renew_base::problem::Problem;
use renew_core::decide::plan::{Desired, ImageFact, KeptImage, KeptUntil, Registry, ServiceKey};
use renew_core::state::Record;

/// Edits the observation so that the compose services of the `unpulled` references keep their
/// present images, although the registry has newer ones.
///
/// A rollback does so for all references. It happens because the failed version is in quarantine
/// (barred from another try), and a newer image would count as a new version and lift that.
pub fn keep_images(
    scope: RunScope<'_>,
    desired: &Desired,
    unpulled: &BTreeSet<String>,
    observation: &mut Observation,
) -> Result<(), Problem> {
    let Observation { observed, record, .. } = observation;
    for stack in &desired.stacks {
        for (name, declared) in &stack.services {
            let key = ServiceKey::new(&stack.project, name);
            // Only a compose service that was deployed before, and whose reference has a local
            // image, has something to keep.
            if (scope.is_rollback() || unpulled.contains(&declared.image))
                && let Some(fact) = observed.images.get_mut(&declared.image)
                && fact.seen_by(&key).registry == Registry::Newer
                && let Some(recorded) = record.service(&key)
                && let Some(tagged) = fact.local_id.clone()
            {
                let (clients, containers) = (scope.cx.clients, &observed.containers);
                // Usually that is the image on record. Failing that, take the one under the tag.
                let present = present_image(clients, &key, declared, recorded, fact, containers)?;
                let id = present.unwrap_or(tagged);
                fact.keep(key, KeptImage { id, until: KeptUntil::LaterRun });
            }
        }
    }
    Ok(())
}

/// Edits the observed `images` so that each of the `keys` keeps the image of its release, the last
/// verified version. Its other changes from git can then go ahead on that image. A compose service
/// whose old image is no longer on the host is skipped.
pub fn keep_released<'k>(
    scope: RunScope<'_>,
    record: &Record,
    keys: impl IntoIterator<Item = &'k ServiceKey>,
    images: &mut BTreeMap<String, ImageFact>,
) -> Result<(), Problem> {
    for key in keys {
        if let Some(recorded) = record.service(key)
            && let Some(fact) = images.get_mut(&recorded.image)
            && is_here(scope.cx.clients, &recorded.image_id)?
        {
            let kept = KeptImage { id: recorded.image_id.clone(), until: KeptUntil::LaterRun };
            fact.keep(key.clone(), kept);
        }
    }
    Ok(())
}
