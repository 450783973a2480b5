//! Manages the names of the images that renew builds. Such an image has up to three kinds:
//!
//! - A private name (`renew-build:…`) from the build on, so that the public names stay on the
//!   running image.
//! - The public names, which are its `image` and `build.tags`, from the moment at which containers
//!   are to run it.
//! - A mark (`renew-source:…`), which tells what it was built from even after the state is lost.
//!   The mark ends with the lineage: a hash of the sources, including those of the base images that
//!   renew builds.
//!
//! After a run, `tidy` forgets the builds that nothing needs any more.

use std::collections::BTreeSet;

use super::build::take_build_lock;
use crate::context::Context;
use crate::observe::Observation;
use crate::observe::images::builds::names_here;
use crate::observe::images::local_image::{local_id, parse};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::sha256::sha256;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{BUILD_MARKS, EngineError};
use renew_clients::docker::reference::{Named, Reference, listed};
use renew_core::config::{Mode, Service};
use renew_core::state::{Images, Record};
use renew_stacks::stack::builds::Sources;

/// The private name under which a service builds the image of a reference. It is the same for each
/// build, so that killed builds do not add up.
pub fn private_name(cx: &Context<'_>, service: &Service, reference: &str) -> String {
    let hash =
        sha256(&format!("{} {} {reference}", cx.config.state_name().display(), service.name));
    format!("renew-build:{hash:.16}")
}

/// Gives an image a name.
///
/// # Errors
/// Fails if the name has no tag, or the engine refuses.
pub fn tag(clients: &Clients<'_>, id: &str, name: &str) -> Result<(), Problem> {
    Ok(clients.engine()?.tag_image(id, &as_tag(name)?)?)
}

/// Reads a name that a built image is to get.
///
/// # Errors
/// Fails if it is no name of an image, or has a digest.
pub fn as_tag(name: &str) -> Result<Named, Problem> {
    let parsed = Reference::parse(name).ok();
    let named = parsed.as_ref().and_then(Reference::named).filter(|named| named.digest().is_none());
    named.cloned().ok_or_else(|| {
        let message = format!("a built image cannot have the name {name}");
        let resolution = "write NAME or NAME:TAG in `image` and `build.tags`, or set the variable that is missing in it";
        Problem::setup(Cause::ImageReference, message, resolution)
    })
}

/// Gives a recorded image its public names: the `tags` that it was built with, and its reference.
///
/// # Errors
/// As [`tag`].
pub fn name_publicly(
    clients: &Clients<'_>,
    images: &Images,
    reference: &str,
    id: &str,
) -> Result<(), Problem> {
    let built = images.build_of(reference, id);
    mark(clients, reference, id, built.map_or("", |built| &built.lineage))?;
    let tags = built.into_iter().flat_map(|built| &built.tags);
    // The reference comes last, because the next run takes it as the sign that all names have
    // moved.
    tags.map(String::as_str).chain([reference]).try_for_each(|name| tag(clients, id, name))
}

/// The lineage in the mark of an image whose sources match no commit that renew knows of.
const OUTDATED: &str = "outdated";

/// Returns the part before SOURCEHASH of the mark `renew-source:NAMEHASH-SOURCEHASH`. The mark
/// outlives the state. It is a tag because a label would make the image differ from one built by
/// hand.
fn mark_prefix(reference: &str) -> String {
    format!("{BUILD_MARKS}:{:.12}-", sha256(&listed(reference).unwrap_or_default()))
}

/// Reads the lineage from the mark that an image has for a `reference`. `None` without such a mark.
pub fn marked_lineage(
    clients: &Clients<'_>,
    reference: &str,
    image_id: &str,
) -> Result<Option<String>, Problem> {
    let (prefix, image) = (mark_prefix(reference), clients.engine()?.image(&parse(image_id)?)?);
    let mut tags = image.iter().flat_map(|image| &image.repo_tags);
    Ok(tags.find_map(|tag| Some(tag.strip_prefix(&prefix)?.to_owned())))
}

/// Moves the mark of a reference to the image `id`, and removes its old marks. The engine deletes
/// an image with its last tag. So each old mark moves to `id` before it is removed, and the old
/// image stays.
fn mark(clients: &Clients<'_>, reference: &str, id: &str, lineage: &str) -> Result<(), Problem> {
    let prefix = mark_prefix(reference);
    let wanted = prefix.clone() + if lineage.is_empty() { OUTDATED } else { lineage };
    tag(clients, id, &wanted)?;
    let marked = clients.engine()?.images_matching(&[format!("{prefix}*")].into())?;
    let names = marked.iter().flat_map(|image| &image.repo_tags);
    let mut old = names.filter(|name| name.starts_with(&prefix) && **name != wanted);
    old.try_for_each(|name| tag(clients, id, name).and_then(|()| untag(clients, name)))
}

/// Marks the images that have no mark because somebody else, or an earlier version of renew, gave
/// them their names.
pub fn mark_adopted(
    clients: &Clients<'_>,
    service: &Service,
    sources: &Sources<'_>,
    record: &mut Record,
    after: &Observation,
) {
    for (reference, source) in sources.own() {
        // An image that still waits for its public name gets its mark together with that name.
        let Some(image) = after.observed.images.get(reference).filter(|it| !it.is_untagged) else {
            continue;
        };
        let mut all = record.images.built.get_mut(reference).into_iter().flatten();
        let unmarked = all
            .find(|built| Some(&built.id) == image.local_id.as_ref() && built.lineage.is_empty());
        let may_act = service.for_compose_service(&source.key.service).mode == Mode::Apply;
        let Some(built) = unmarked.filter(|_| may_act) else { continue };
        // `build.image_id` is the image that belongs to the present sources.
        let is_current = image.build.as_ref().is_some_and(|build| build.image_id == image.local_id);
        let lineage = if is_current { sources.lineage(reference) } else { OUTDATED.to_owned() };
        match mark(clients, reference, &built.id, &lineage) {
            Ok(()) => built.lineage = lineage,
            Err(problem) => log::debug!("{problem}"),
        }
    }
}

/// Gives a built image its public names in place of the private one.
///
/// # Errors
/// As [`tag`].
pub fn publish(
    cx: &Context<'_>,
    service: &Service,
    images: &Images,
    reference: &str,
    id: &str,
) -> Result<(), Problem> {
    name_publicly(cx.clients, images, reference, id)?;
    let private = private_name(cx, service, reference);
    if local_id(cx.clients, &private)?.is_some_and(|named| named.0 == id) {
        untag(cx.clients, &private)?;
    }
    Ok(())
}

/// Brings the builds of a record up to date after a run. A name that cannot be removed is tried
/// again after the next run.
pub fn tidy(cx: &Context<'_>, sources: &Sources<'_>, record: &mut Record, after: &Observation) {
    let images = &after.observed.images;
    // First complete the entry of each image that belongs to the present sources.
    for (reference, _) in sources.own() {
        let id = images.get(reference).and_then(|image| image.build.as_ref()?.image_id.as_ref());
        let mut all = record.images.built.get_mut(reference).into_iter().flatten();
        let Some(built) = all.find(|built| Some(&built.id) == id) else { continue };
        // The base images of a build by somebody else are unknown. The present ones are recorded,
        // so that a later change of a base image is noticed.
        for (name, own) in sources.bases_of(reference) {
            let names = images.get(own.unwrap_or(name)).map(names_here).unwrap_or_default();
            if !names.is_empty() {
                built.bases.entry(name.clone()).or_insert(names);
            }
        }
    }
    // Then forget the builds that nothing needs. A build stays if it belongs to the present
    // sources, a release has it, it is in quarantine, or a declared reference names it.
    let of_present_sources =
        images.values().filter_map(|image| image.build.as_ref()?.image_id.as_deref());
    let of_present_sources: BTreeSet<&str> = of_present_sources.collect();
    let quarantined = record.quarantine.values().flat_map(|all| all.values().flatten());
    let quarantined: BTreeSet<&str> =
        quarantined.map(|entry| entry.target.image_id.as_str()).collect();
    let mut needed: BTreeSet<String> =
        record.needed_images().chain(quarantined.iter().copied()).map(str::to_owned).collect();
    needed.extend(images.values().filter_map(|image| image.local_id.clone()));
    record.images.built.retain(|_, all| {
        all.retain(|built| {
            needed.contains(&built.id) || of_present_sources.contains(built.id.as_str())
        });
        !all.is_empty()
    });
    // Last, remove the private names. One stays if it is the only name of an image that is still to
    // be deployed.
    if !record.images.private.is_empty() {
        // The build of a killed run could still make its image, so it is ended first.
        let _build_lock = take_build_lock(cx);
        record.images.private.retain(|name| {
            let released = release(cx.clients, name, &(&of_present_sources - &quarantined));
            !released.inspect_err(|problem| log::debug!("{problem}")).unwrap_or(false)
        });
    }
}

/// Removes a private name, unless it alone keeps one of the `wanted` images. Returns true if it is
/// gone.
fn release(clients: &Clients<'_>, private: &str, wanted: &BTreeSet<&str>) -> Result<bool, Problem> {
    let Some(image) = clients.engine()?.image(&parse(private)?)? else { return Ok(true) };
    if wanted.contains(image.id.as_str()) && image.repo_tags.len() <= 1 {
        return Ok(false);
    }
    untag(clients, private).map(|()| true)
}

/// Removes a name of an image, unless it is gone already.
pub(super) fn untag(clients: &Clients<'_>, name: &str) -> Result<(), Problem> {
    match clients.engine()?.remove_image(name) {
        Err(EngineError::Refused { status: 404, .. }) => Ok(()),
        removed => Ok(removed?),
    }
}
