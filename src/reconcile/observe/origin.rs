//! Tells a pulled image from one that was built or loaded here. The classic store gives only the
//! former a registry digest; the containerd store gives one to both.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::decide::plan::{ImageFact, Registry};
use crate::docker::digest::Digest;
use crate::docker::engine::{Image, ImageOrigin};
use crate::docker::reference::Named;
use crate::reconcile::clients::{Clients, LookupFailure, LookupFailureKind};
use crate::state::{Images, Record};

/// The origin of a local image.
pub(super) enum Origin {
    Registry,
    ThisHost,
    /// Only the registry could tell, and it does not.
    Unknown(LookupFailure),
}

/// Finds the origin of an `image` that is not the registry's `answer` for its `tag`. It is known
/// from the record or the engine, or else by whether the registry has the image's own digest.
pub(super) fn of(
    clients: &Clients<'_>,
    (tag, image): (&Named, &Image),
    answer: &Result<Digest, LookupFailure>,
    age_max: Duration,
    known: &Images,
) -> Origin {
    let id = image.id.as_str();
    let is_built = known.built.values().flatten().any(|built| built.id == id);
    let is_pulled = known.from_registry.contains(id) || known.pulled.contains_key(id) && !is_built;
    let Some(own) = image.unproven_digest().filter(|_| !is_pulled) else { return Origin::Registry };
    match clients.engine().ok().and_then(|engine| engine.origin(&image.id).ok()?) {
        Some(ImageOrigin::Pulled) => return Origin::Registry,
        Some(ImageOrigin::Built) => return Origin::ThisHost,
        None => {}
    }
    // Docker Hub denies access to a short name that it lacks, although none of them is private.
    let is_short = tag.registry() == "docker.io" && tag.repository().starts_with("library/");
    match answer.clone().and_then(|_| clients.registry_digest(&tag.at(&own), Some(id), age_max)) {
        Ok(_) => Origin::Registry,
        Err(failure) => match failure.kind {
            LookupFailureKind::NotFound => Origin::ThisHost,
            LookupFailureKind::Denied if is_short => Origin::ThisHost,
            _ => Origin::Unknown(failure),
        },
    }
}

/// Records the images that a registry has vouched for, since it may drop them once their tags have
/// moved on. Forgets those that are no longer needed.
pub(super) fn note(record: &mut Record, images: &BTreeMap<String, ImageFact>) {
    let mut needed: BTreeSet<String> = record.needed_images().map(str::to_owned).collect();
    for fact in images.values() {
        let Some(id) = &fact.local_id else { continue };
        needed.insert(id.clone());
        if matches!(fact.registry, Registry::Same | Registry::Newer)
            && fact.digests.iter().any(|digest| digest.ends_with(id))
        {
            record.images.from_registry.insert(id.clone());
        }
    }
    record.images.from_registry.retain(|id| needed.contains(id));
}
