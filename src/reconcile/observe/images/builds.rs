//! Compares built images with their sources, so that the planner knows which builds are due.
//!
//! The record (the service's state file) notes for each build its *recipe* (the `build:` section,
//! the contexts and the Dockerfile) and its base images. A commit to `web/Dockerfile` or a moved
//! base tag makes the image of `web` due, and a revert finds the earlier image again. Nothing is
//! built here.
//!
//! `own` marks what renew builds itself: `sources.own()` lists those images, and `bases_of` gives
//! each base image with an `own` reference if renew builds that base too.

use std::collections::{BTreeMap, BTreeSet};

use renew_base::key_text::KeyText;
use renew_base::maps::IntoMap;
use renew_base::problem::Problem;
use renew_base::sys::sha256::sha256;
use renew_clients::connections::Clients;
use renew_clients::docker::reference::Reference;
use renew_core::config::{ImageCheck, Service};
use renew_core::decide::plan::{BuildFact, Builder, Changes, Desired, ImageFact, Registry};
use renew_core::state::{BaseImages, BuiltImage, Recipe, Record};
use renew_stacks::stack::builds::{Source, Sources};

/// The base images that renew pulls for its builds, each with the place to look for a newer one.
pub(in crate::observe) fn bases<'s>(
    service: &Service,
    sources: &Sources<'s>,
) -> BTreeMap<&'s str, ImageCheck> {
    let mut all = BTreeMap::new();
    for (reference, source) in sources.own() {
        let check = service.for_compose_service(&source.key.service).image_check;
        for (base, _) in sources.bases_of(reference).into_iter().filter(|(_, own)| own.is_none()) {
            let known = all.entry(base.as_str()).or_insert(check);
            if check == ImageCheck::Registry {
                *known = check;
            }
        }
    }
    all
}

/// Adds its [`BuildFact`] to each of the `images` that has a source.
///
/// # Errors
/// Fails if the engine does not answer.
pub(in crate::observe) fn compare(
    clients: &Clients<'_>,
    sources: &Sources<'_>,
    record: &Record,
    images: &mut BTreeMap<String, ImageFact>,
) -> Result<(), Problem> {
    let by_reference: BTreeMap<_, _> = sources.all().into_map();
    for reference in sources.in_order(by_reference.keys().copied()) {
        let (Some(source), Some(image)) = (by_reference.get(reference), images.get(reference))
        else {
            continue;
        };
        let build = match source.builder {
            Builder::Operator => built_by_hand(source.recipe, record, reference, image),
            Builder::Renew => {
                let bases = wanted_bases(sources, reference, images);
                Some(built_by_renew(clients, source, &bases, record, reference, image)?)
            }
        };
        images.entry(reference.clone()).or_default().build = build;
    }
    Ok(())
}

/// Lets each reference that renew builds stand for the image that fits the wanted sources, once
/// that image is built. The engine's tag moves only when the image is deployed.
pub(in crate::observe) fn stage(
    sources: &Sources<'_>,
    desired: &Desired,
    images: &mut BTreeMap<String, ImageFact>,
) {
    for (reference, _) in sources.own() {
        let mut users = desired.stacks.iter().flat_map(|stack| stack.services.values());
        // The tag stays if renew only reports on all the compose services that use it.
        let may_move =
            users.any(|user| user.image == *reference && user.policy.changes != Changes::Observed);
        let Some(image) = images.get_mut(reference) else { continue };
        let ready = image.build.as_ref().filter(|build| !build.is_due);
        let id = ready.and_then(|build| build.image_id.clone());
        if id.is_some() && id != image.local_id && may_move {
            let build = image.build.take();
            *image = ImageFact { local_id: id, is_untagged: true, build, ..ImageFact::default() };
        }
    }
}

/// The id and the digests of a base image on this host. If it is missing, the registry's digest.
pub fn names_here(base: &ImageFact) -> BTreeSet<String> {
    match (&base.build, &base.local_id) {
        (Some(BuildFact { image_id: Some(id), .. }), _) => BTreeSet::from([id.clone()]),
        (_, Some(id)) => base.digests.iter().chain([id]).cloned().collect(),
        (_, None) => base.announced_digest.iter().cloned().collect(),
    }
}

/// The base images with which an image would be built now.
fn wanted_bases(
    sources: &Sources<'_>,
    of: &str,
    images: &BTreeMap<String, ImageFact>,
) -> BaseImages {
    let mut bases = BaseImages::new();
    for (name, own) in sources.bases_of(of) {
        let base = images.get(own.unwrap_or(name)).zip(sources.get_own(of));
        // `seen_by` allows for an older base that this compose service keeps (`image_min_age`).
        let Some(base) = base.map(|(base, source)| base.seen_by(&source.key)) else { continue };
        let names = match (base.build.as_ref().filter(|_| own.is_some()), &base.registry) {
            // renew has yet to build this base, so the hash of its sources stands in for its id.
            (Some(build), _) if build.image_id.is_none() => BTreeSet::from([build.key.clone()]),
            // The tag of the base has moved, so the build would get the registry's digest.
            (None, Registry::Newer) => base.announced_digest.iter().cloned().collect(),
            _ => names_here(&base),
        };
        bases.insert(name.clone(), names);
    }
    bases
}

/// For an image that the operator builds: compares its recorded sources with the `recipe`. Base
/// images are the operator's care.
fn built_by_hand(
    recipe: &Recipe,
    record: &Record,
    reference: &str,
    image: &ImageFact,
) -> Option<BuildFact> {
    let built = record.images.build_of(reference, image.local_id.as_ref()?)?;
    let changes = changes(recipe, &BaseImages::new(), built);
    Some(BuildFact { is_due: !changes.is_empty(), changes, ..BuildFact::default() })
}

/// For an image that renew builds: says whether a build is due, and what has changed since the
/// image of the release.
fn built_by_renew(
    clients: &Clients<'_>,
    source: &Source<'_>,
    bases: &BaseImages,
    record: &Record,
    reference: &str,
    image: &ImageFact,
) -> Result<BuildFact, Problem> {
    // Find the latest recorded build from these very sources, and whether its image is still here.
    let mut all = record.images.built.get(reference).into_iter().flatten();
    let found = all.rfind(|built| changes(source.recipe, bases, built).is_empty());
    // If a rival compose service has another recipe for the same name, the build always counts as
    // due.
    let image_id = found.filter(|_| source.rival.is_none()).map(|built| built.id.clone());
    let is_here = match image_id.as_deref().map(Reference::parse) {
        Some(Ok(id)) => image_id == image.local_id || clients.observed_image(&id)?.is_some(),
        Some(Err(_)) | None => false,
    };
    // Name the changes since the image of the release. Of several compose services with this image,
    // the one with the oldest build counts.
    let users =
        record.services().filter(|(key, past)| past.image == reference || *key == source.key);
    let running = users.filter_map(|(_, past)| record.images.build_of(&past.image, &past.image_id));
    let running = running.min_by_key(|built| built.at);
    let names: Vec<&String> = bases.values().flatten().collect();
    let changes = running.map(|built| changes(source.recipe, bases, built)).unwrap_or_default();
    let has_same_recipe =
        running.is_some_and(|built| source.recipe.changes_since(&built.parts).is_empty());
    Ok(BuildFact {
        key: sha256(&format!("{} {}", source.recipe.parts.key_text(), names.key_text())),
        image_id,
        is_due: !is_here,
        only_bases_changed: has_same_recipe && !changes.is_empty(),
        lacks: None,
        changes,
    })
}

/// Names the sources that differ from those of a `built` image. A base image counts only if it is
/// known on both sides, so that neither a prune nor a silent registry starts a build.
fn changes(recipe: &Recipe, bases: &BaseImages, built: &BuiltImage) -> Vec<String> {
    let mut changes = Vec::from_iter(recipe.changes_since(&built.parts));
    for (name, now) in bases.iter().filter(|(_, now)| !now.is_empty()) {
        if built.bases.get(name).is_some_and(|then| then.is_disjoint(now)) {
            changes.push(format!("the base image {name}"));
        }
    }
    changes
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use chrono::DateTime;

    use super::{BaseImages, Recipe, changes};

    fn pairs(text: &str) -> BTreeMap<String, String> {
        let pairs = text.split_whitespace().filter_map(|pair| pair.split_once('='));
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    fn bases(text: &str) -> BaseImages {
        let names = |list: String| list.split_terminator(',').map(str::to_owned).collect();
        pairs(text).into_iter().map(|(base, list)| (base, names(list))).collect()
    }

    #[test]
    fn the_sources_that_changed_are_named() {
        let (parts, known) = (pairs("context=c dockerfile=d args=a"), bases("os=id,digest"));
        let built =
            Recipe { parts, ..Recipe::default() }.built("id".into(), known, DateTime::UNIX_EPOCH);
        for (parts, now, expected) in [
            ("context=c dockerfile=d args=a", "os=id,digest", ""),
            ("context=c dockerfile=d args=a", "os=digest", ""),
            ("context=c dockerfile=d args=a", "os= unknown=id", ""),
            ("context=c dockerfile=d args=a", "os=newer", "the base image os"),
            ("context=2 dockerfile=2 args=a", "", "web/ web/Dockerfile"),
            ("context=c dockerfile=d target=t", "", "build.args build.target"),
        ] {
            let paths = pairs("context=web dockerfile=web/Dockerfile");
            let recipe = Recipe { parts: pairs(parts), paths, ..Recipe::default() };
            assert_eq!(changes(&recipe, &bases(now), &built).join(" "), expected, "{parts} {now}");
        }
    }
}
