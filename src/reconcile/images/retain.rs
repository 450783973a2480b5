//! Protects replaced images from pruning, so that a rollback finds them without a registry. When a
//! change replaces an image, renew creates a container from it that is never started, such as
//! `shop-web-kept-ID`. That container is called a retainer.
//!
//! `docker image prune -a` spares such an image. `docker container prune` and `docker system prune`
//! remove the retainer; a rollback then pulls a pruned image again by its digest.

use std::collections::{BTreeMap, BTreeSet};

use crate::context::Context;
use crate::observe::Observation;
use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{ContainerId, Engine, EngineError, Image, ImageId};
use renew_clients::docker::reference::Reference;
use renew_core::decide::plan::{Action, Step};
use renew_core::state::Record;

/// The names of retaining containers, by image id.
pub type Retainers = BTreeMap<String, String>;

/// The retainers for the present images of the compose services that get another image or are
/// removed.
pub fn outgoing<'a>(
    record: &Record,
    changes: impl Iterator<Item = &'a Action>,
    observation: &Observation,
) -> Retainers {
    let mut retainers = Retainers::new();
    for action in changes.filter(|action| action.makes() || action.step == Step::Remove) {
        let past = record.service(&action.key());
        let Some(id) = past.map(|past| &past.image_id).filter(|id| !id.is_empty()) else {
            continue;
        };
        // A container that is recreated from the same image, as for a new variable, protects that
        // image itself.
        let stays = action.makes()
            && action.image.declared.as_ref().is_some_and(|declared| {
                let fact = observation.observed.image_of(&action.key(), declared);
                fact.is_some_and(|fact| fact.local_id.as_ref() == Some(id))
            });
        if !stays {
            let (project, name) = (&action.project, &action.compose_service);
            let short = ImageId(id.clone()).short().to_owned();
            retainers.entry(id.clone()).or_insert_with(|| format!("{project}-{name}-kept-{short}"));
        }
    }
    retainers
}

/// Creates the retainers, and returns the ids of the images for which that failed. The change goes
/// on regardless; its rollback may then need the registry. The `known` images are not inspected
/// again.
pub fn create(engine: &Engine, retainers: &Retainers, known: &[Image]) -> Vec<String> {
    let mut unretained = Vec::new();
    for (id, name) in retainers {
        match try_create(engine, id, name, known) {
            Ok(true) => continue,
            Ok(false) => {}
            Err(error) => log::debug!("cannot keep image {id} from being pruned: {error}"),
        }
        unretained.push(id.clone());
    }
    unretained
}

/// Creates one retainer. Returns false if the image does not exist.
fn try_create(engine: &Engine, id: &str, name: &str, known: &[Image]) -> Result<bool, EngineError> {
    let Ok(reference) = Reference::parse(id) else { return Ok(false) };
    let image = match known.iter().find(|image| image.id.as_str() == id) {
        Some(image) => Some(image.clone()),
        None => engine.image(&reference)?,
    };
    let Some(image) = image else { return Ok(false) };
    match engine.retain_image(&image, name) {
        // A conflict means that an interrupted run created it.
        Ok(()) | Err(EngineError::Refused { status: 409, .. }) => Ok(true),
        Err(error) => Err(error),
    }
}

/// Removes the retainers of images that no rollback needs or that are in use again. A failed
/// removal is retried after the next run.
pub fn remove_unneeded(cx: &Context<'_>, record: &mut Record, observation: &Observation) {
    if record.images.retained.is_empty() {
        return;
    }
    let used = observation.containers.iter().map(|container| container.image_id.as_str()).collect();
    for (id, name) in superfluous(record, &used) {
        match remove(cx.clients, &name) {
            Ok(()) => drop(record.images.retained.remove(&id)),
            Err(problem) => log::debug!("cannot remove {name}: {problem}"),
        }
    }
}

/// Removes a retainer, unless it is gone already.
///
/// # Errors
/// Fails if the engine refuses or does not answer.
pub fn remove(clients: &Clients<'_>, name: &str) -> Result<(), Problem> {
    match clients.engine()?.remove(&ContainerId(name.to_owned())) {
        Err(EngineError::Refused { status: 404, .. }) => Ok(()),
        removed => Ok(removed?),
    }
}

/// The retainers of images that no kept release has, or that the service's own containers use.
fn superfluous(record: &Record, used: &BTreeSet<&str>) -> Retainers {
    let needed: BTreeSet<&str> = record.needed_images().collect();
    let mut retainers = record.images.retained.clone();
    retainers.retain(|id, _| !needed.contains(id.as_str()) || used.contains(id.as_str()));
    retainers
}

#[cfg(test)]
mod tests {
    use super::superfluous;
    use crate::images::record_with_images;

    #[test]
    fn an_unused_image_of_a_kept_release_is_retained() {
        for (retained, current, before, used, expected) in [
            // Before the change, after a good one, after one that was undone.
            ("1", "1", "", "2", ""),
            ("1", "2", "1", "2", ""),
            ("1", "1", "", "1", "1"),
            // Not kept any more, and two at once.
            ("1", "3", "2", "3", "1"),
            ("1 2", "3", "2 1", "3", ""),
            ("2", "3", "2", "3 2", "2"),
        ] {
            let mut record = record_with_images(current, before);
            let named = |id: &str| (id.to_owned(), format!("shop-web-kept-{id}"));
            record.images.retained = retained.split_whitespace().map(named).collect();
            let found = superfluous(&record, &used.split_whitespace().collect());
            let found: Vec<&str> = found.keys().map(String::as_str).collect();
            assert_eq!(found.join(" "), expected, "{retained}, {current}, {before}, {used}");
        }
    }
}
