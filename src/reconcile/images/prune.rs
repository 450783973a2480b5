//! Removes images that renew pulled or built and that nothing needs any more, so that updates do
//! not fill the disk. With `prune_images`, this happens after the pulls or builds of a run, and
//! after a change.
//!
//! The record (the service's state file) lists the images that renew itself has brought to the
//! host. An image that somebody else pulled is never removed, and no removal uses force.
//!
//! Two kinds of things are removed here. `remove_unneeded` removes retainers, which are never
//! started containers that keep an old image safe from `docker image prune`. `prune` removes the
//! images themselves. An image that has a retainer counts as in use, so the retainers go first.

use std::collections::BTreeSet;

use super::retain::remove_unneeded;
use super::second_tags::SecondTags;
use super::{UnavailableImages, images_to_pull};
use crate::context::Context;
use crate::observe::Observation;
use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{
    BUILD_MARKS, Engine, EngineError, Image, ImageId, WAITING_TAGS,
};
use renew_clients::docker::reference::{Reference, listed};
use renew_core::config::Service;
use renew_core::decide::plan::Action;
use renew_core::state::{Images, Record};

/// The ids of the local images before a pull, which shows the ones that the pull added.
pub struct ImagesBeforePull(Option<BTreeSet<ImageId>>);

impl ImagesBeforePull {
    /// Lists the images. If pruning is off or the request fails, no pull counts as renew's own.
    pub fn list(clients: &Clients<'_>, service: &Service) -> ImagesBeforePull {
        let asked = service.prune_images.then(|| clients.engine().ok()?.image_ids().ok());
        ImagesBeforePull(asked.flatten())
    }

    /// Records the images that the pulls of `actions` added.
    pub fn record_pulled(
        &self,
        images: &mut Images,
        actions: &[Action],
        failed: &UnavailableImages,
        after: &Observation,
    ) {
        for name in images_to_pull(actions) {
            let fact = after.observed.images.get(name).filter(|_| !failed.contains_key(name));
            let Some(id) = fact.and_then(|fact| fact.local_id.as_ref()) else { continue };
            self.record_one(images, name, id);
        }
    }

    /// Records an image that renew has fetched under a name, unless somebody else had it before.
    pub fn record_one(&self, images: &mut Images, name: &str, id: &str) {
        let Some(before) = &self.0 else { return };
        if !before.contains(&ImageId(id.to_owned())) || images.pulled.contains_key(id) {
            images.pulled.entry(id.to_owned()).or_default().extend(listed(name));
        }
    }
}

/// Tidies the images at the end of a run. If `web` has gone from image 1 to image 2, image 1 is
/// recorded as a previous image, for a rollback. The images that thereby drop off that list are
/// removed.
pub fn supersede(
    cx: &Context<'_>,
    service: &Service,
    old_record: &Record,
    n_earlier_releases: usize,
    new_record: &mut Record,
    observation: &Observation,
) {
    // Decide how many previous images each compose service keeps. There can be more earlier
    // releases than `keep_releases` asks for. A built image has to stay as long as its release
    // does, whereas a pulled one can be had again by its digest.
    let has_builds = !new_record.images.built.is_empty();
    let n_previous =
        if has_builds { n_earlier_releases } else { service.keep_releases.saturating_sub(1) };
    // This only updates the record's lists of previous images, and removes nothing from the engine.
    let has_replaced_image =
        new_record.images.supersede(&old_record.projects, &new_record.projects, n_previous);
    // Remove the retainers that have no purpose any more. Their images stay.
    remove_unneeded(cx, new_record, observation);
    // In the containerd store, each image that a release needs has a second tag (`renew-kept:…`).
    // That tag has to go before `prune` may remove the image.
    if !new_record.needed_images().eq(old_record.needed_images()) {
        SecondTags::of(cx.clients, cx.config, service.name.as_str()).update(service, new_record);
    }
    if has_replaced_image {
        prune(cx, service, new_record, observation);
    }
}

/// Removes the images that renew has brought and no longer needs, from the engine and the record. A
/// failed removal is not an error; it is retried after the next change.
pub fn prune(cx: &Context<'_>, service: &Service, record: &mut Record, observation: &Observation) {
    // The images that the compose files name stay, even if no release has them yet.
    let declared = observation.observed.images.values().filter_map(|fact| fact.local_id.as_deref());
    let superseded = superseded(record, declared);
    if superseded.is_empty() || !service.prune_images {
        return;
    }
    match remove_all(cx, service, &record.images, superseded) {
        Ok(gone) => record.images.pulled.retain(|id, _| !gone.contains(id)),
        Err(problem) => log::debug!("cannot remove old images: {problem}"),
    }
}

/// The images that renew pulled and that no release uses and no declared reference names.
fn superseded<'i>(record: &'i Record, declared: impl Iterator<Item = &'i str>) -> BTreeSet<String> {
    let needed: BTreeSet<&str> = record.needed_images().chain(declared).collect();
    record.images.pulled.keys().filter(|id| !needed.contains(id.as_str())).cloned().collect()
}

/// The images that containers or other services need.
struct Needed {
    /// Images of containers of any kind.
    in_use: BTreeSet<ImageId>,
    /// Images that other services of the configuration run or keep.
    ids: BTreeSet<String>,
    /// The references that those services declare.
    names: BTreeSet<String>,
}

impl Needed {
    fn collect(
        cx: &Context<'_>,
        service: &Service,
        among: &BTreeSet<String>,
    ) -> Result<Needed, Problem> {
        let (mut ids, mut names) = (BTreeSet::new(), BTreeSet::new());
        for other in cx.config.services.iter().filter(|other| other.name != service.name) {
            let record = cx.state.record(other.name.as_str())?;
            ids.extend(record.needed_images().map(str::to_owned));
            // An image that the other service has pulled for a coming change does not have its tag
            // yet.
            let waiting = record.images.pulled_tags.values().filter(|pulled| !pulled.is_moved);
            ids.extend(waiting.map(|pulled| pulled.id.clone()));
            names.extend(record.image_pairs().filter_map(|(name, _)| listed(name)));
        }
        let engine = cx.clients.engine()?;
        // Podman compares the filter with the names of images too, and wants ids in another form.
        let users = match cx.clients.info() {
            Some(info) if !info.is_podman => engine.made_from(among)?,
            _ => engine.every_container()?,
        };
        Ok(Needed { in_use: users.into_iter().map(|it| it.image_id).collect(), ids, names })
    }

    /// Returns true if an image may be removed: nobody needs it, and all its tags are renew's.
    /// Those are the names that it was `pulled_as`, and `renew-source:…` and `renew-waiting:…`.
    fn allows(&self, image: &Image, pulled_as: &BTreeSet<String>) -> bool {
        // The containerd store lists the digest by which an image was pulled as a tag.
        let is_ours = |tag: &String| match tag.split_once('@') {
            Some((name, _)) if pulled_as.iter().any(|it| it.starts_with(&format!("{name}:"))) => {
                true
            }
            _ => {
                pulled_as.contains(tag)
                    || matches!(tag.split(':').next(), Some(BUILD_MARKS | WAITING_TAGS))
            }
        };
        !self.in_use.contains(&image.id)
            && !self.ids.contains(image.id.as_str())
            && image.repo_tags.iter().all(|tag| is_ours(tag) && !self.names.contains(tag))
    }
}

/// Removes the superseded images that nobody needs. Returns the ids of those that are gone.
fn remove_all(
    cx: &Context<'_>,
    service: &Service,
    images: &Images,
    superseded: BTreeSet<String>,
) -> Result<BTreeSet<String>, Problem> {
    let needed = Needed::collect(cx, service, &superseded)?;
    let engine = cx.clients.engine()?;
    let mut gone = BTreeSet::new();
    for id in superseded {
        let (Some(pulled_as), Ok(reference)) = (images.pulled.get(&id), Reference::parse(&id))
        else {
            continue;
        };
        match engine.image(&reference)? {
            // Somebody else has removed it, so only the record still has it.
            None => drop(gone.insert(id)),
            Some(image) if needed.allows(&image, pulled_as) => {
                if try_remove(engine, &image)? {
                    log::info!("{}: removed image {}", service.name.as_str(), image.id.short());
                    gone.insert(id);
                }
            }
            Some(_) => {}
        }
    }
    Ok(gone)
}

/// Removes an image and its tags. Returns false if it has come into use meanwhile.
fn try_remove(engine: &Engine, image: &Image) -> Result<bool, Problem> {
    let id = [image.id.as_str().to_owned()];
    // An image that was pulled by its digest still has that digest when its tags are gone. So it is
    // removed by its id at the end.
    for name in image.repo_tags.iter().chain(&id) {
        match engine.remove_image(name) {
            Ok(()) | Err(EngineError::Refused { status: 404, .. }) => {}
            Err(EngineError::Refused { status: 409, .. }) => return Ok(false),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::{Needed, superseded};
    use crate::images::record_with_images;
    use renew_clients::docker::engine::{Image, ImageId};

    fn set(words: &str) -> BTreeSet<String> {
        words.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn current_kept_and_declared_images_stay() {
        for (pulled, current, before, declared, expected) in [
            ("1 2 3 4", "4", "3", "4", "1 2"),
            ("2 3 4", "1", "", "4", "2 3"),
            ("1", "1", "", "", ""),
            ("1", "2", "", "", "1"),
            ("", "2", "1", "2", ""),
        ] {
            let mut record = record_with_images(current, before);
            record.images.pulled =
                set(pulled).into_iter().map(|id| (id, BTreeSet::default())).collect();
            let found = superseded(&record, declared.split_whitespace());
            assert_eq!(found, set(expected), "{pulled}, {current}, {before}, {declared}");
        }
    }

    #[test]
    fn images_that_others_need_are_not_pruned() {
        for (tags, in_use, others, names, may_go) in [
            ("", "", "", "", true),
            ("web:1", "", "", "", true),
            ("web:1 web:stable", "", "", "", true),
            ("web:1 backup:1", "", "", "", false),
            ("backup:1", "", "", "", false),
            ("", "other me", "", "", false),
            ("", "other", "me", "", false),
            ("web:1", "", "", "web:1", false),
            ("web:1", "", "", "web:2", true),
        ] {
            let needed = Needed {
                in_use: set(in_use).into_iter().map(ImageId).collect(),
                ids: set(others),
                names: set(names),
            };
            let image = Image {
                exposed_ports: BTreeSet::new(),
                versions: Vec::new(),
                id: ImageId("me".to_owned()),
                repo_tags: set(tags).into_iter().collect(),
                repo_digests: Vec::new(),
                size: 0,
                layers: Vec::new(),
                created: None,
                architecture: None,
                volumes: BTreeSet::new(),
                labels: BTreeMap::new(),
                healthcheck: None,
            };
            let pulled_as = set("web:1 web:stable");
            let found = needed.allows(&image, &pulled_as);
            assert_eq!(found, may_go, "{tags}, {in_use}, {others}, {names}");
        }
    }
}
