//! Collects the planner's facts about each image reference that a service uses.
//!
//! `nginx:1` can mean a new image without any commit. So each run finds the local image of a
//! reference, asks the registry whether the tag has moved, and checks that the image is made for
//! the wanted platform. Docker's two image stores, the classic one and containerd's, treat ids and
//! digests differently, which accounts for most special cases here. Nothing is pulled.
//!
//! The result is one `ImageFact` per reference. An *index* is the registry's list of the images of
//! one tag, one for each platform.

pub mod aging;
pub mod builds;
pub mod local_image;
pub mod origin;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chrono::{DateTime, Utc};

use aging::Aging;
use local_image::{claims_of, is_here, parse, platform_of, suits};
use origin::Origin;
use renew_base::maps::IntoMap;
use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::docker::digest::Digest;
use renew_clients::docker::engine::{Container, Image, ImageId};
use renew_clients::docker::reference::{Named, Reference};
use renew_core::config::{ImageCheck, Service};
use renew_core::decide::plan::{
    Desired, Fetch, ImageFact, KeptImage, KeptUntil, Registry, ServiceKey,
};
use renew_core::decide::version::VersionChange;
use renew_core::state::Record;
use renew_stacks::model::build::Supplier;
use renew_stacks::stack::{Stack, Stacks};

/// The context for collecting the image facts of one service.
pub(super) struct ImageScan<'a> {
    pub clients: &'a Clients<'a>,
    pub service: &'a Service,
    pub stacks: &'a Stacks,
    pub aging: &'a Aging<'a>,
    pub containers: &'a [Container],
}

impl ImageScan<'_> {
    /// The local and the registry state of every image that `desired` declares, and of the `bases`,
    /// the base images of its builds.
    pub fn facts(
        &self,
        desired: &Desired,
        bases: &BTreeMap<&str, ImageCheck>,
        record: &Record,
    ) -> Result<BTreeMap<String, ImageFact>, Problem> {
        let ImageScan { clients, service, stacks, aging, containers } = *self;
        // List the references, each with whether its registry is due to be asked.
        let mut wanted: BTreeMap<&str, bool> = BTreeMap::new();
        let now = clients.clock.now();
        for declared in desired.stacks.iter().flat_map(|stack| stack.services.values()) {
            let due = match declared.policy.fetch {
                Fetch::Follow => true,
                Fetch::Every(period) => record.images.is_due(&declared.image, period, now),
                Fetch::Missing | Fetch::Never => false,
            };
            *wanted.entry(&declared.image).or_default() |= due && !declared.build;
        }
        // Add the base images. If a compose service runs one itself, its policy above decides.
        for (name, check) in bases {
            wanted.entry(name).or_insert(*check == ImageCheck::Registry);
        }
        // An invalid reference counts as a missing image. The action that needs it reports it.
        let parsed = wanted.keys().filter_map(|name| Some((*name, Reference::parse(name).ok()?)));
        let parsed: BTreeMap<&str, Reference> = parsed.into_map();
        let local = local_images(clients, parsed.values().cloned().collect())?;
        let mut facts = BTreeMap::new();
        for (name, is_due) in wanted {
            let reference = parsed.get(name);
            let image = reference.and_then(|r| local.get(r)).and_then(Option::as_ref);
            // Describe the local image. One that renew has pulled and not tagged yet comes first.
            let waiting = waiting_image(clients, desired, record, name, image)?;
            let image = waiting.as_ref().or(image);
            let users = || containers_declaring(name, desired, containers);
            let mut fact = ImageFact { is_untagged: waiting.is_some(), ..ImageFact::default() };
            if let Some(image) = image {
                fact.local_id = Some(image.id.0.clone());
                fact.aliases = aliases(clients, image, users())?;
                fact.digests = digests_of(image, record);
                // Only an image of the containerd store has such a digest, which is also its id.
                if image.unproven_digest().is_some() {
                    fact.containerd_tags = image.repo_tags.iter().cloned().collect();
                }
            }
            // Compare a tag with its registry. A missing image is pulled anyway, so its digest
            // matters only if it could be quarantined, is a base image, or needs an approval.
            let is_worth_asking = is_due
                && (image.is_some()
                    || !record.quarantine.is_empty()
                    || bases.contains_key(name)
                    || service.asks_approval()
                    || !record.approvals.inherited.is_empty());
            if let Some(named) =
                reference.filter(|it| is_worth_asking && it.is_moving()).and_then(Reference::named)
            {
                // While the update waits for a lease slot (its turn among several hosts), the image
                // may fail on another host and be replaced. So no cached answer is used.
                let may_await_lease = service.lease.is_some()
                    && users().any(|it| image.is_some_and(|image| image.id != it.image_id));
                let mut age_max =
                    if may_await_lease { Duration::ZERO } else { service.image_check_every };
                age_max = age_max.min(age_of_sources(stacks, name, now));
                // Once the wait for `image_min_age` has ended, only an answer from after that
                // counts.
                if let Some(at) = aging.wait_ended_at(name, record, now) {
                    age_max = age_max.min((now - at).to_std().unwrap_or_default());
                    clients.fallback.not_before.borrow_mut().insert(named.clone(), at);
                }
                compare_with_registry(clients, named, image, age_max, record, &mut fact);
            }
            // An earlier pull did not deliver this digest, as happens behind a lagging cache. The
            // tag counts as unmoved until the back-off ends.
            if let (Some(local_id), Some(registry_digest), Registry::Newer) =
                (&fact.local_id, &fact.announced_digest, &fact.registry)
                && record.images.is_undelivered(name, registry_digest, local_id, now)
            {
                fact.registry = Registry::Same;
            }
            fact.versions = versions(clients, name, &fact, users());
            facts.insert(name.to_owned(), fact);
        }
        Ok(facts)
    }
}

/// The time since a commit has last touched a stack that has the sources of an image which CI builds.
/// An older answer of the registry may name the image of the commit before.
fn age_of_sources(stacks: &Stacks, image: &str, now: DateTime<Utc>) -> Duration {
    let has_sources = |stack: &&Stack| {
        let mut pulled = stack.suppliers.iter().filter(|(_, it)| **it == Supplier::Registry);
        pulled.any(|(name, _)| {
            stack.model().service(name).is_some_and(|it| it.image() == Some(image))
        })
    };
    let resolved_at = stacks.list.iter().filter(has_sources).map(|it| it.resolved.made_at).max();
    resolved_at.map_or(Duration::MAX, |at| (now - at).to_std().unwrap_or_default())
}

/// The image that renew has pulled for a reference under a private name, while the tag still names
/// the older, `tagged` image. It stands for the reference only while some compose service follows
/// that tag.
fn waiting_image(
    clients: &Clients<'_>,
    desired: &Desired,
    record: &Record,
    reference: &str,
    tagged: Option<&Image>,
) -> Result<Option<Image>, Problem> {
    let Some(pulled) = record.images.pulled_tags.get(reference) else { return Ok(None) };
    let mut users = desired.services().filter(|(_, user)| user.image == reference);
    if users.any(|(_, user)| user.policy.fetch.follows() && !user.build)
        && tagged.is_some_and(|tagged| pulled.waits_behind(tagged.id.as_str()))
    {
        return clients.observed_image(&parse(&pulled.id)?);
    }
    Ok(None)
}

/// The change of version from each image of the `containers` to the local image, by the old image's
/// id. Empty if a pull is about to replace the local image.
fn versions<'c>(
    clients: &Clients<'_>,
    reference: &str,
    fact: &ImageFact,
    containers: impl Iterator<Item = &'c Container>,
) -> BTreeMap<String, VersionChange> {
    let Some(new) = fact.local_id.as_ref().filter(|_| fact.registry != Registry::Newer) else {
        return BTreeMap::new();
    };
    let old: BTreeSet<&String> = containers
        .map(|it| &it.image_id.0)
        .filter(|id| *id != new && !fact.aliases.contains(*id))
        .collect();
    let claims = |id| claims_of(clients, reference, id);
    old.into_iter().filter_map(|id| Some((id.clone(), claims(new).after(claims(id))?))).into_map()
}

/// The registry digests of an image. If two platforms of an index are pulled, the classic store
/// gives the digest only to the first. The digests of the second come from the record.
fn digests_of(image: &Image, record: &Record) -> BTreeSet<String> {
    if !image.repo_digests.is_empty() || !record.images.from_registry.contains(image.id.as_str()) {
        return image.repo_digests.iter().cloned().collect();
    }
    let users = record.services().filter(|(_, past)| past.image_id == image.id.0);
    users.flat_map(|(_, past)| past.image_digests.iter().cloned()).collect()
}

fn local_images(
    clients: &Clients<'_>,
    references: Vec<Reference>,
) -> Result<BTreeMap<Reference, Option<Image>>, Problem> {
    // A listing makes the engine go through all its images, which pays only for several at once. It
    // is also skipped if this run uses a poll of the engine that several runs share.
    if references.len() > 1 && clients.round.engine_poll().is_none() {
        return Ok(clients.engine()?.images(&references)?);
    }
    references.into_iter().map(|it| clients.observed_image(&it).map(|image| (it, image))).collect()
}

/// The containers of the compose services that declare an image.
fn containers_declaring<'c>(
    image: &'c str,
    desired: &'c Desired,
    containers: &'c [Container],
) -> impl Iterator<Item = &'c Container> {
    containers.iter().filter(move |container| {
        let stacks = desired.stacks.iter().filter(|stack| stack.project == container.project);
        let mut services =
            stacks.filter_map(|stack| stack.services.get(&container.compose_service));
        services.any(|service| service.image == image)
    })
}

/// Other ids under which the `containers` run the same image. In the containerd store the id is
/// that of the index, so it changes even if only another platform got a new image. Makes no request
/// if all ids equal that of `image`.
fn aliases<'c>(
    clients: &Clients<'_>,
    image: &Image,
    containers: impl Iterator<Item = &'c Container>,
) -> Result<BTreeSet<String>, Problem> {
    let others: Vec<(&Container, &Digest)> = containers
        .filter(|container| container.image_id != image.id)
        .filter_map(|container| Some((container, container.image_manifest_digest.as_ref()?)))
        .filter(|(container, _)| !has_other_layers(clients, container, image))
        .collect();
    if others.is_empty() {
        return Ok(BTreeSet::new());
    }
    let (engine, mut same) = (clients.engine()?, BTreeSet::new());
    let manifests = engine.manifests(&image.id)?;
    for (container, digest) in others {
        if manifests.contains(digest) || engine.have_same_content(&image.id, &container.image_id)? {
            same.insert(container.image_id.0.clone());
        }
    }
    Ok(same)
}

/// Returns true if the layers show that a container does not run `image`. This uses only the image
/// inspections that a change needs anyway.
fn has_other_layers(clients: &Clients<'_>, container: &Container, image: &Image) -> bool {
    let inspect = |id: &ImageId| clients.known_image(id.as_str()).ok().flatten();
    let Some((old, new)) = inspect(&container.image_id).zip(inspect(&image.id)) else {
        return false;
    };
    // An inspection shows one platform of an index, which need not be that of the container.
    let is_comparable = old.architecture == new.architecture;
    is_comparable && !old.layers.is_empty() && !new.layers.is_empty() && old.layers != new.layers
}

/// Enters into `fact` how a moving tag compares with its registry, and the digest that it has
/// there. An image that was built or loaded here follows no registry, and has no digests.
fn compare_with_registry(
    clients: &Clients<'_>,
    tag: &Named,
    image: Option<&Image>,
    age_max: Duration,
    record: &Record,
    fact: &mut ImageFact,
) {
    // A missing image has just been pulled. The registry can wait until its containers run.
    if clients.take_just_pulled(tag) {
        return;
    }
    if image.is_some_and(|image| origin::is_only_here(clients, tag, image, &record.images)) {
        fact.digests.clear();
        return;
    }
    let answer = clients.registry_digest(tag, fact.local_id.as_deref(), age_max);
    let registry_digest =
        answer.as_ref().ok().map(|digest| format!("{}@{digest}", tag.familiar_name()));
    // The classic store gives no digest to the second platform of an index that has just been
    // pulled, so the registry's digest is used if this host has it.
    if image.is_some() && fact.digests.is_empty() {
        fact.digests
            .extend(registry_digest.clone().filter(|it| is_here(clients, it).unwrap_or(false)));
    }
    let is_same = registry_digest.as_ref().is_some_and(|it| name_digest(&mut fact.digests, it));
    // A local image that differs means a moved tag only if it came from the registry too.
    let origin = match image.filter(|_| !is_same) {
        Some(image) => origin::of(clients, tag, image, &answer, age_max, &record.images),
        None => Origin::Registry,
    };
    match (origin, answer) {
        (Origin::ThisHost, _) => fact.digests.clear(),
        (Origin::Unknown(failure), _) | (Origin::Registry, Err(failure)) => {
            fact.registry = Registry::Unknown(failure.why);
        }
        (Origin::Registry, Ok(_)) => {
            fact.registry = if is_same { Registry::Same } else { Registry::Newer };
            fact.announced_digest = registry_digest;
        }
    }
}

/// Returns true if an image with these `digests` has the `named` one. The containerd store may list a
/// digest without its name, which it then gets.
fn name_digest(digests: &mut BTreeSet<String>, named: &str) -> bool {
    let bare = |it: &str| it.rsplit('@').next().map(str::to_owned);
    let has_it = digests.iter().any(|it| bare(it) == bare(named));
    digests.extend(has_it.then(|| named.to_owned()));
    has_it
}

/// Notes where a local image is not made for the platform that a compose service wants. Makes no
/// request for a compose service that has already run that image with the same `platform`.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn find_lacking_platforms(
    clients: &Clients<'_>,
    desired: &Desired,
    record: &Record,
    images: &mut BTreeMap<String, ImageFact>,
) -> Result<(), Problem> {
    for stack in &desired.stacks {
        for (name, declared) in stack.services.iter().filter(|(_, it)| !it.build) {
            let Some(fact) = images.get_mut(&declared.image) else { continue };
            let Some(id) = fact.local_id.clone() else { continue };
            let key = ServiceKey::new(&stack.project, name);
            let (platform, released) = (declared.policy.platform.as_deref(), record.service(&key));
            // If the release has the same platform, its image is known to suit.
            if let Some(released) = released.filter(|released| platform_of(released) == platform) {
                if released.image_id == id {
                    continue;
                }
                // The same index under another id: somebody has pulled it for another platform. The
                // compose service keeps the image of its release until renew has pulled the tag.
                if !released.image_digests.is_disjoint(&fact.digests)
                    && is_here(clients, &released.image_id)?
                {
                    let kept =
                        KeptImage { id: released.image_id.clone(), until: KeptUntil::Pulled };
                    fact.keep(key, kept);
                    continue;
                }
            }
            // A failed change of the platform may have left its image under the tag. Passing that
            // version to `suits` gets the image checked even if git names no platform.
            let failed = record.last_quarantine(&key).map(|entry| &entry.target);
            let failed = failed.filter(|it| it.image_id == id && platform_of(it).is_some());
            if !suits(clients, &id, platform, failed.or(released))? {
                fact.lacks.insert(declared.policy.platform.clone());
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_digest_counts_whatever_name_the_engine_lists_with_it() {
        for (listed, is_same) in [
            ("web@sha256:ab", true),
            ("sha256:ab", true),
            ("<none>@sha256:ab", true),
            ("web@sha256:cd", false),
        ] {
            let mut digests = BTreeSet::from([listed.to_owned()]);
            assert_eq!(name_digest(&mut digests, "web@sha256:ab"), is_same, "{listed}");
            assert_eq!(digests.contains("web@sha256:ab"), is_same, "{listed}");
        }
    }
}
