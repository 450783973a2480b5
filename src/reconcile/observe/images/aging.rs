//! `image_min_age`: finds the compose services that keep their image until the new one is old
//! enough.
//!
//! With a minimum age of three days, `db` follows a moved `postgres:17` only once the tag has kept
//! the same digest for that long, so a release that is withdrawn in time never runs here. Each
//! observation notes in the record (the service's state file) since when renew has seen that
//! digest. This file asks no registry itself, and takes the digest from the `ImageFact`.
//!
//! `KeptUntil` says for how long a compose service keeps its image:
//!
//! - `Aged`: until the new image is old enough.
//! - `Pulled`: until this run has pulled the new image, which is old enough.
//! - `LaterRun`: for this run, which cannot ask the registry or cannot deploy the image.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};

use super::local_image::{is_here, suits};
use renew_base::problem::Problem;
use renew_clients::connections::{Clients, LookupFailureKind};
use renew_clients::docker::reference::Reference;
use renew_core::decide::plan::{
    ContainerFact, Desired, DesiredService, ImageFact, KeptImage, KeptUntil, Registry, ServiceKey,
};
use renew_core::decide::waves::reachable;
use renew_core::state::{Record, SeenTag, ServiceRecord};
use renew_stacks::stack::Stacks;
use renew_stacks::stack::builds::Sources;

/// The compose services with a minimum age, by the reference that it applies to.
pub(in crate::observe) struct Aging<'a>(BTreeMap<&'a str, Vec<User<'a>>>);

/// A compose service that runs an image, or is built from it.
struct User<'a> {
    key: ServiceKey,
    declared: &'a DesiredService,
}

impl<'a> Aging<'a> {
    pub fn of(desired: &'a Desired, sources: &Sources<'a>) -> Aging<'a> {
        let mut all: BTreeMap<&str, Vec<User<'_>>> = BTreeMap::new();
        let mut add = |reference, key: ServiceKey| {
            let declared = desired.service(&key).filter(|it| !it.policy.image_min_age.is_zero());
            if let Some(declared) = declared {
                all.entry(reference).or_default().push(User { key, declared });
            }
        };
        for stack in &desired.stacks {
            for (name, declared) in &stack.services {
                if declared.policy.fetch.follows() && !declared.build {
                    add(declared.image.as_str(), ServiceKey::new(&stack.project, name));
                }
            }
        }
        // The age also applies to the base images of renew's builds, unless renew builds those too.
        for (reference, source) in sources.own() {
            for (base, _) in sources.bases_of(reference).into_iter().filter(|it| it.1.is_none()) {
                add(base.as_str(), source.key.clone());
            }
        }
        all.retain(|reference, _| Reference::parse(reference).is_ok_and(|it| it.is_moving()));
        Aging(all)
    }

    /// The time at which the latest wait for a tag has ended. The registry has to be asked after
    /// that time, since an older answer would miss a release that was withdrawn at the last moment.
    pub fn wait_ended_at(
        &self,
        reference: &str,
        record: &Record,
        now: DateTime<Utc>,
    ) -> Option<DateTime<Utc>> {
        let seen = record.images.tags.get(reference).filter(|seen| seen.awaited_since.is_some())?;
        let users = self.0.get(reference)?.iter();
        users.map(|it| seen.aged_at(it.declared.policy.image_min_age)).filter(|at| *at <= now).max()
    }

    /// Updates what the `record` has seen of each tag, and enters into `images` which compose
    /// services keep their present image.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn apply(
        &self,
        clients: &Clients<'_>,
        containers: &[ContainerFact],
        stacks: &Stacks,
        record: &mut Record,
        images: &mut BTreeMap<String, ImageFact>,
    ) -> Result<(), Problem> {
        let (earlier_tags, now) = (std::mem::take(&mut record.images.tags), clients.clock.now());
        let mut due_updates = Vec::new();
        for (&reference, users) in &self.0 {
            let Some(fact) = images.get_mut(reference) else { continue };
            let is_deleted = || {
                clients
                    .lookup_failure(reference)
                    .is_some_and(|it| it.kind == LookupFailureKind::NotFound)
            };
            // Note since when the tag has had its digest. Without an answer from the registry the
            // earlier note stays, unless the registry says that the tag is gone.
            let mut seen = match &fact.announced_digest {
                Some(digest) => Some(SeenTag::after(earlier_tags.get(reference), digest, now)),
                None => earlier_tags.get(reference).filter(|_| !is_deleted()).cloned(),
            };
            // Decide for each user of the tag. A run that ignores maintenance windows also takes
            // images of any age.
            for user in users.iter().filter(|_| !clients.urgency.ignores_windows) {
                let Some(present) =
                    user.present_image(clients, reference, fact, containers, record)?
                else {
                    continue;
                };
                let kept = user.keeps(clients, record, fact, seen.as_ref(), present.clone());
                let has_update =
                    fact.registry == Registry::Newer || fact.local_id.as_ref() != Some(&present);
                if has_update
                    && user.declared.policy.recreate_on.image
                    && kept.as_ref().is_none_or(|it| it.until == KeptUntil::Pulled)
                {
                    due_updates.push((reference, &user.key, present));
                }
                if let Some(kept) = kept {
                    fact.keep(user.key.clone(), kept);
                }
            }
            // Note since when any compose service has been waiting for this tag.
            if let Some(seen) = seen.as_mut().filter(|_| fact.announced_digest.is_some()) {
                let waits = fact.kept.values().any(|kept| matches!(kept.until, KeptUntil::Aged(_)));
                seen.awaited_since = seen.awaited_since.or(Some(now)).filter(|_| waits);
            }
            record.images.tags.extend(seen.map(|seen| (reference.to_owned(), seen)));
        }
        // An update that is old enough itself still waits for those of its dependencies.
        for (reference, key, id) in due_updates {
            if let Some((at, fact)) =
                dependencies_aged_at(stacks, key, images).zip(images.get_mut(reference))
            {
                fact.keep(key.clone(), KeptImage { id, until: KeptUntil::Aged(at) });
                if let Some(seen) = record.images.tags.get_mut(reference) {
                    seen.awaited_since =
                        earlier_tags.get(reference).and_then(|it| it.awaited_since).or(Some(now));
                }
            }
        }
        Ok(())
    }
}

/// The time at which the last new image among a compose service's dependencies is old enough. Until
/// then its own new image would run beside a version that the registry never offered with it.
fn dependencies_aged_at(
    stacks: &Stacks,
    key: &ServiceKey,
    images: &BTreeMap<String, ImageFact>,
) -> Option<DateTime<Utc>> {
    let needed = reachable(&key.service, stacks.depends_on().get(&key.project)?);
    let kept = images
        .values()
        .flat_map(|fact| &fact.kept)
        .filter(|(other, _)| other.project == key.project && needed.contains(&other.service));
    kept.filter_map(|(_, kept)| if let KeptUntil::Aged(at) = kept.until { Some(at) } else { None })
        .max()
}

impl User<'_> {
    /// The id of the image that this compose service has for a reference, and could keep. There is
    /// none if git has changed the reference or the platform, or if the local image comes from no
    /// registry.
    fn present_image(
        &self,
        clients: &Clients<'_>,
        reference: &str,
        fact: &ImageFact,
        containers: &[ContainerFact],
        record: &Record,
    ) -> Result<Option<String>, Problem> {
        // A compose service that is new gets no younger image than the other users of its tag.
        let of_tag =
            || record.services().map(|(_, past)| past).find(|past| past.image == reference);
        let past = record.service(&self.key).or_else(of_tag).filter(|_| !fact.digests.is_empty());
        let Some(past) = past else { return Ok(None) };
        // For a build, the reference is a base image. The local one can be kept if the release was
        // built from that reference too.
        if self.declared.build {
            let built = record.images.build_of(&past.image, &past.image_id);
            let is_same_base = built.is_some_and(|built| built.bases.contains_key(reference));
            return Ok(fact.local_id.clone().filter(|_| is_same_base));
        }
        present_image(clients, &self.key, self.declared, past, fact, containers)
    }

    /// Decides if this compose service keeps its `present` image, and until when.
    fn keeps(
        &self,
        clients: &Clients<'_>,
        record: &Record,
        fact: &ImageFact,
        seen: Option<&SeenTag>,
        present: String,
    ) -> Option<KeptImage> {
        let policy = &self.declared.policy;
        // "Pinned" means that the local tag already names another image than the present one.
        let is_pinned = fact.local_id.as_ref() != Some(&present);
        let has_update = is_pinned || fact.registry == Registry::Newer;
        let until = match seen.filter(|_| !matches!(fact.registry, Registry::Unknown(_))) {
            // Nothing is known of the tag, or the registry has not answered.
            None => KeptUntil::LaterRun,
            Some(seen) => {
                let aged_at = seen.aged_at(policy.image_min_age);
                // Healing goes by old answers of the registry, so it ends no wait.
                let is_young = clients.clock.now() < aged_at
                    || clients.is_healing() && seen.awaited_since.is_some();
                // A withdrawal may move the tag back to the image of the release, which needs no
                // wait.
                let past = record.service(&self.key);
                let is_young =
                    is_young && !past.is_some_and(|it| it.image_digests.contains(&seen.digest));
                match &fact.registry {
                    Registry::Same | Registry::Newer if is_young && policy.recreate_on.image => {
                        KeptUntil::Aged(aged_at)
                    }
                    _ if is_young => KeptUntil::LaterRun,
                    // The image is old enough. Nothing is kept if the local tag names either that
                    // image or the present one. A third image under the tag must not be deployed.
                    _ if fact.digests.contains(&seen.digest) || !is_pinned => return None,
                    _ => KeptUntil::Pulled,
                }
            }
        };
        has_update.then_some(KeptImage { id: present, until })
    }
}

/// The image that a compose service has for its reference. That is the recorded one, with these
/// exceptions, in which it is the one under the local tag: a container runs the tagged image, or
/// the recorded one is gone or for another platform. `None` if the reference is new, or has no
/// local image for the platform.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn present_image(
    clients: &Clients<'_>,
    key: &ServiceKey,
    declared: &DesiredService,
    past: &ServiceRecord,
    fact: &ImageFact,
    containers: &[ContainerFact],
) -> Result<Option<String>, Problem> {
    let is_new = past.image != declared.image || fact.lacks.contains(&declared.policy.platform);
    let Some(tagged) = fact.local_id.as_ref().filter(|_| !is_new) else { return Ok(None) };
    let running = containers.iter().filter(|it| it.belongs_to(key)).map(|it| &it.image_id);
    let has_tagged =
        running.chain([&past.image_id]).any(|id| id == tagged || fact.aliases.contains(id));
    let has_recorded = !has_tagged
        && is_here(clients, &past.image_id)?
        && suits(clients, &past.image_id, declared.policy.platform.as_deref(), Some(past))?;
    Ok(Some(if has_recorded { &past.image_id } else { tagged }.clone()))
}
