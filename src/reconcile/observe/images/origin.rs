//! Tells a pulled image from one that was built or loaded on this host.
//!
//! If somebody has built `shop:latest` here, it differs from the registry's image of that name, but
//! that is no moved tag, and a pull would replace their build. Docker's classic image store gives
//! only pulled images a registry digest. The containerd store gives one to all, so there the
//! record, the engine and at last the registry are asked. Such a digest is called *unverified*, and
//! only images of the containerd store have one.
//!
//! An image with such a digest counts as pulled only if renew itself has pulled it or seen it in
//! the registry, if the engine reports it as pulled (API 1.53), or if the registry has that digest.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use renew_clients::connections::{Clients, LookupFailure, LookupFailureKind};
use renew_clients::docker::digest::Digest;
use renew_clients::docker::engine::{Image, ImageOrigin};
use renew_clients::docker::reference::{Named, Reference};
use renew_core::decide::plan::{ImageFact, Registry};
use renew_core::state::{Images, Record};

/// The origin of a local image.
pub(in crate::observe) enum Origin {
    Registry,
    ThisHost,
    /// Only the registry could tell, and it does not.
    Unknown(LookupFailure),
}

/// Finds the origin of an `image` that is not the registry's `answer` for its `tag`. It is known
/// from the record or the engine, or else by whether the registry has the image's own digest.
pub(in crate::observe) fn of(
    clients: &Clients<'_>,
    tag: &Named,
    image: &Image,
    answer: &Result<Digest, LookupFailure>,
    age_max: Duration,
    known: &Images,
) -> Origin {
    let id = image.id.as_str();
    let Some(own) = image.unproven_digest().filter(|_| !known.is_pulled(id)) else {
        return Origin::Registry;
    };
    match by_engine(clients, image) {
        Some(ImageOrigin::Pulled) => return Origin::Registry,
        Some(ImageOrigin::Built) => return Origin::ThisHost,
        Some(ImageOrigin::Loaded | ImageOrigin::Partial) | None => {}
    }
    // Ask the registry for the image's own digest, unless it has already failed to answer for the
    // tag.
    match answer.clone().and_then(|_| clients.registry_digest(&tag.at(&own), Some(id), age_max)) {
        Ok(_) => Origin::Registry,
        Err(failure) => match failure.kind {
            LookupFailureKind::NotFound => Origin::ThisHost,
            // Docker Hub denies access to a short name that it lacks, although none of them is
            // private.
            LookupFailureKind::Denied if is_short(tag) => Origin::ThisHost,
            _ if looks_made_here(clients, tag, image) => Origin::ThisHost,
            _ => Origin::Unknown(failure),
        },
    }
}

/// Returns true if it is certain that an image does not come from the registry of its tag, so that
/// the registry need not be asked.
pub fn is_only_here(clients: &Clients<'_>, tag: &Named, image: &Image, known: &Images) -> bool {
    let id = image.id.as_str();
    // In the classic store, an image without a digest was made here, unless the record knows
    // better.
    if image.unproven_digest().is_none() {
        return image.repo_digests.is_empty() && !known.from_registry.contains(id);
    }
    // In the containerd store, a built image is certain to be local only under a short name. Under
    // any other name it may have been pushed since its build.
    is_short(tag)
        && !known.is_pulled(id)
        && (image.labels.contains_key("com.docker.compose.project")
            || known.is_built(id)
            || by_engine(clients, image) == Some(ImageOrigin::Built))
}

/// Returns true if the engine alone suggests that an image of the containerd store was built or
/// loaded.
pub fn looks_made_here(clients: &Clients<'_>, tag: &Named, image: &Image) -> bool {
    match by_engine(clients, image) {
        Some(ImageOrigin::Built | ImageOrigin::Loaded) => true,
        Some(ImageOrigin::Pulled | ImageOrigin::Partial) => false,
        // The engine names no origin, and sees no sign that parts of the image are missing. A
        // pulled image with a short name would lack parts: Docker Hub has it for many platforms,
        // and a pull takes one.
        None => is_short(tag),
    }
}

/// Returns true if the image of a container that renew has no record of was built or loaded here.
pub fn is_made_here(clients: &Clients<'_>, reference: &str, image: &Image) -> bool {
    let (parsed, known) = (Reference::parse(reference).ok(), Images::default());
    let tag = parsed.as_ref().filter(|it| it.is_moving()).and_then(Reference::named);
    let Some((tag, own)) = tag.zip(image.unproven_digest()) else {
        return image.repo_digests.is_empty();
    };
    is_only_here(clients, tag, image, &known)
        || matches!(of(clients, tag, image, &Ok(own), Duration::ZERO, &known), Origin::ThisHost)
}

/// Returns true for a name such as `nginx`, which only Docker itself can push.
fn is_short(tag: &Named) -> bool {
    tag.registry() == "docker.io" && tag.repository().starts_with("library/")
}

/// The origin of an image according to the engine. A failed request counts as `Partial`, which
/// means that the origin is unknown and the image may have been pulled.
fn by_engine(clients: &Clients<'_>, image: &Image) -> Option<ImageOrigin> {
    let origin = clients.engine().ok().and_then(|engine| engine.origin(&image.id).ok());
    origin.unwrap_or(Some(ImageOrigin::Partial))
}

/// Records which images a registry has confirmed as its own, since it may drop them once their tags
/// have moved on, and which images were made here. Forgets the images that are no longer needed.
pub(in crate::observe) fn note(record: &mut Record, images: &BTreeMap<String, ImageFact>) {
    let mut needed: BTreeSet<String> = record.needed_images().map(str::to_owned).collect();
    for fact in images.values() {
        let Some(id) = &fact.local_id else { continue };
        needed.insert(id.clone());
        // Both cases concern the containerd store, where the digest is the id. The comparison with
        // the registry has cleared the `digests` of an image that was made here.
        if matches!(fact.registry, Registry::Same | Registry::Newer)
            && fact.digests.iter().any(|digest| digest.ends_with(id))
        {
            record.images.from_registry.insert(id.clone());
        } else if !fact.containerd_tags.is_empty() && fact.digests.is_empty() {
            record.images.made_here.insert(id.clone());
        }
    }
    record.images.from_registry.retain(|id| needed.contains(id));
    record.images.made_here.retain(|id| needed.contains(id));
}
