//! Keeps `renew compose` from deploying a change that renew holds back, by taking the pending
//! changes out of the resolved stack (the *model*) before compose gets it.
//!
//! Suppose that the *release* (the version that is deployed) has `db` on `postgres:17`. The working
//! tree has `postgres:18`, which waits for approval, and a variable that a person has added as a
//! hotfix. Compose then gets `postgres:17` with that variable. This is a three-way merge: each
//! value that is still the *waiting* one becomes the *released* one, and every other value stays as
//! it was *typed*. An image reference that nobody has edited gets the image of the release,
//! wherever its tag points.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::observe::images::local_image::{fixed_name, local_id};
use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_core::config::{Mode, Service};
use renew_core::decide::plan::ServiceKey;
use renew_core::state::{Record, ServiceRecord};
use renew_stacks::model::merge::merge;
use renew_stacks::model::views::ServiceView;
use renew_stacks::model::{Model, edit};
use renew_stacks::stack::recorded::overlay;

/// The release of a service, with what is needed to keep a person's compose command on it.
pub struct HeldBack<'r> {
    record: &'r Record,
    /// The compose services that keep the image of the release, each with a name for it.
    images: BTreeMap<ServiceKey, String>,
    /// The compose services that already have another image than the release, each with its
    /// reference. That image may have migrated their data, so only an edit takes them back.
    moved_on: BTreeMap<ServiceKey, String>,
}

impl<'r> HeldBack<'r> {
    /// Asks the engine which images the containers have, and which images the tags point to.
    pub fn find(
        clients: &Clients<'_>,
        service: &Service,
        record: &'r Record,
    ) -> Result<Self, Problem> {
        let service = service.with_settings(&record.settings.latest);
        let mut held = HeldBack { record, images: BTreeMap::new(), moved_on: BTreeMap::new() };
        for (key, released) in
            record.services().filter(|(_, released)| !released.image_id.is_empty())
        {
            // If the same tag has moved and the containers have the newer image already, that image
            // is kept instead of the one of the release.
            let mut version = released.clone();
            if let Some(newer) = newer_version(clients, record, &key, released)? {
                held.moved_on.insert(key.clone(), newer.image.clone());
                if newer.image == released.image {
                    version = newer;
                }
            }
            let is_pending = record.pending.of(&key).is_some_and(|change| change.has_new_image);
            // A person builds this image (no registry has it), or updates these containers. The
            // image is then held only while a new one is pending.
            let is_left_to_person = record.images.pullable(released).is_none()
                || service.for_compose_service(&key.service).mode == Mode::Observe;
            if (is_pending || !is_left_to_person) && !version.image_id.is_empty() {
                held.images.insert(key, name_of_image(clients, record, &version)?);
            }
        }
        Ok(held)
    }

    /// Returns true if the containers have the images of the release, and no change is under way.
    pub fn is_on_release(&self) -> bool {
        self.moved_on.is_empty() && self.record.attempts.is_empty()
    }

    /// Returns true if a change is pending, or a tag is not on the image of the release.
    pub fn has_any(&self) -> bool {
        !self.record.pending.changes.is_empty() || !self.replacements().is_empty()
    }

    /// Rewrites a model. Returns the names of the compose services that get another version by
    /// that.
    pub fn keep_to_release(&self, model: &mut Value) -> BTreeSet<String> {
        let mut changed = BTreeSet::new();
        let as_typed = model.clone();
        let typed_model = Model::new(&as_typed);
        let replacements = self.replacements();
        let mut moved_tag_replacements = replacements.clone();
        moved_tag_replacements
            .retain(|reference, _| self.record.image_pairs().any(|(it, _)| it == reference));
        for (name, service) in typed_model.services() {
            let key = ServiceKey::new(typed_model.project(), name);
            let typed = ServiceRecord {
                image: typed_model.image(name, service),
                definition: typed_model.definition(service),
                replicas: service.replicas(),
                ..ServiceRecord::default()
            };
            // Take out the pending change. Then pin the image to that of the release, unless a
            // person has typed another reference. A new compose service is pinned if it uses a
            // held-back reference.
            let mut merged = self.without_pending(&key, &typed);
            let image = match self.record.service(&key) {
                Some(past) if merged.image == past.image => self.images.get(&key),
                Some(_) => None,
                None => replacements.get(&merged.image),
            };
            if let Some(image) = image {
                merged.image.clone_from(image);
            }
            // A hook or an image mount may name a held-back image too. A compose service that was
            // released with the new reference there keeps it, so for it only moved tags are
            // replaced.
            let is_released = merged == typed && self.record.service(&key).is_some();
            let helper_replacements =
                if is_released { &moved_tag_replacements } else { &replacements };
            edit::replace_helper_images(&mut merged.definition, helper_replacements);
            // A `pull_policy` such as `always` would replace the pinned image, so it is overridden.
            let would_fetch = image.is_some() && service.fetches_at_start();
            if merged != typed || would_fetch {
                overlay(model, name, &merged, &merged.image);
                // Compose pulls whatever the scale, and no registry has an image that was built
                // here.
                if merged.replicas > 0 && !service.has_build() && !service.is_never_pulled() {
                    edit::pull_if_missing(model, name);
                } else {
                    edit::never_pull(model, name);
                }
            }
            if merged != typed || would_fetch && self.record.pending.of(&key).is_some() {
                changed.insert(name.clone());
            }
        }
        changed
    }

    /// Returns a compose service of the working tree without its pending change.
    fn without_pending(&self, key: &ServiceKey, typed: &ServiceRecord) -> ServiceRecord {
        let mut merged = typed.clone();
        let Some(waiting) = self.record.pending.of(key).and_then(|it| it.in_tree.as_ref()) else {
            return merged;
        };
        // The containers have the waiting image already, and must not go back.
        if self.moved_on.get(key) == Some(&waiting.image) {
            return merged;
        }
        // The release has no container of a new compose service.
        let absent = ServiceRecord { replicas: 0, ..typed.clone() };
        let released = self.record.service(key).unwrap_or(&absent);
        merged.definition = merge(&typed.definition, &waiting.definition, &released.definition);
        if typed.image == waiting.image {
            merged.image.clone_from(&released.image);
        }
        if typed.replicas == waiting.replicas {
            merged.replicas = released.replicas;
        }
        merged
    }

    /// Maps each reference that may lead to a held-back image to a name for the image of the
    /// release.
    fn replacements(&self) -> BTreeMap<String, String> {
        let mut all = BTreeMap::new();
        for (key, past) in self.record.services() {
            let Some(name) = self.images.get(&key) else { continue };
            let change = self.record.pending.of(&key);
            if *name != past.image || change.is_some() {
                all.insert(past.image.clone(), name.clone());
            }
            // The waiting references are replaced too, unless the containers have them already.
            let in_tree = change.and_then(|it| Some(it.in_tree.as_ref()?.image.clone()));
            let in_git = change.and_then(|it| it.target.as_ref()?.image.clone());
            for reference in in_tree.into_iter().chain(in_git) {
                if self.moved_on.get(&key) != Some(&reference) {
                    all.insert(reference, name.clone());
                }
            }
        }
        all
    }

    /// Gives a model the compose services back that the working tree has lost while their removal
    /// waits, so that `--remove-orphans` spares them.
    pub fn add_leaving(&self, model: &mut Value) {
        let project = Model::new(model).project().to_owned();
        let changes = self.record.pending.changes.iter();
        // A pending change whose target has no image is a removal. A finished one-shot is not put
        // back.
        let leaving = changes.filter(|it| it.target.as_ref().is_some_and(|it| it.image.is_none()));
        for key in leaving.map(|change| &change.key).filter(|key| key.project == project) {
            let Some(past) = self.record.service(key).filter(|past| !past.completed) else {
                continue;
            };
            // Compose refuses two with one container name, as after a rename.
            let container = ServiceView::recorded(past).container_name();
            let is_there = Model::new(model).services().any(|(name, other)| {
                *name == key.service || container.is_some() && other.container_name() == container
            });
            if !is_there {
                overlay(model, &key.service, past, self.images.get(key).unwrap_or(&past.image));
            }
        }
    }
}

/// The version with another image that a compose service has got since its release. Returns `None`
/// if that version is in quarantine or the service is held on a rollback, since renew then undoes
/// it.
fn newer_version(
    clients: &Clients<'_>,
    record: &Record,
    key: &ServiceKey,
    past: &ServiceRecord,
) -> Result<Option<ServiceRecord>, Problem> {
    let containers = clients.engine()?.containers(&key.project)?;
    let own = Vec::from_iter(containers.iter().filter(|it| it.belongs_to(key)));
    let unreleased =
        own.iter().find(|it| it.image_id.0 != past.image_id && !past.containers.contains(&it.id.0));
    // The version is that of a container which is not of the release. If there is no container at
    // all, it is the goal of an unfinished change (an attempt).
    let version = match (unreleased, record.attempt(key)) {
        (Some(container), _) => {
            // The engine lists an id once the reference names another image.
            let is_unnamed = container.image_ref.starts_with("sha256:");
            let image = if is_unnamed { &past.image } else { &container.image_ref };
            ServiceRecord {
                image: image.clone(),
                image_id: container.image_id.0.clone(),
                ..ServiceRecord::default()
            }
        }
        (None, Some(attempt)) if own.is_empty() && attempt.goal.image_id != past.image_id => {
            attempt.goal.clone()
        }
        (None, _) => return Ok(None),
    };
    // A quarantine no longer `holds` once its version is deployed again because the old one failed.
    let failures = record.quarantine.get(&key.project).and_then(|all| all.get(&key.service));
    let has_failed = failures
        .into_iter()
        .flatten()
        .any(|it| it.holds() && it.target.image_id == version.image_id);
    Ok((!has_failed && record.hold.is_none()).then_some(version))
}

/// A name for the image of a release: its reference, unless that has moved.
fn name_of_image(
    clients: &Clients<'_>,
    record: &Record,
    past: &ServiceRecord,
) -> Result<String, Problem> {
    if local_id(clients, &past.image)?.is_some_and(|tagged| tagged.0 == past.image_id) {
        return Ok(past.image.clone());
    }
    fixed_name(clients, &record.images, past)
}
