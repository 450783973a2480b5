//! Writes the ids of the images that a compose service mounts as volumes into its definition. The
//! compose file has only their names, so a new image under the same name would go unnoticed. With
//! the id in the definition it is drift, and is recorded, rolled back and quarantined like any
//! other change. This runs when the stacks are resolved, and with each observation.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Map;

use crate::run::scope::RunScope;
use crate::run::targets::Target;
use renew_base::maps::IntoMap;
use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::ImageId;
use renew_clients::docker::reference::Reference;
use renew_core::decide::plan::{ImageFact, ServiceKey};
use renew_core::state::{Record, ServiceRecord};
use renew_stacks::model::edit;
use renew_stacks::stack::builds::Sources;
use renew_stacks::stack::{Stack, Stacks};

impl Target {
    /// Notes which of the `references` that a dry run would pull are mounted as volumes. Returns
    /// true if any are noted. The dry run then has to plan again, since a new id changes a
    /// definition.
    pub fn foresee_pulls(&mut self, references: &BTreeSet<&String>) -> bool {
        for model in self.stacks.list.iter().map(Stack::model) {
            let mounted =
                model.services().flat_map(|(_, it)| model.mounted_images(it).into_values());
            self.to_be_pulled.extend(mounted.filter(|image| references.contains(image)));
        }
        !self.to_be_pulled.is_empty()
    }
}

/// Writes the ids of mounted images into the models of `stacks` (the output of
/// `docker compose config`), and returns true if an id has changed.
///
/// Before the first observation there are no observed images. Until then, an image that renew
/// builds counts as the local image of that name.
pub fn enter(
    scope: RunScope<'_>,
    stacks: &mut Stacks,
    record: &Record,
    observed_images: &BTreeMap<String, ImageFact>,
    to_be_pulled: &BTreeSet<String>,
) -> Result<bool, Problem> {
    let mut changed = Vec::new();
    for (index, stack) in stacks.list.iter().enumerate() {
        for (name, service) in stack.model().services() {
            let mounted = stack.model().mounted_images(service);
            let key = ServiceKey::new(stack.project(), name);
            // Containers that this run has made keep their ids, wherever a name has moved since.
            // That does not apply in an inner run, such as a rollback.
            let is_made = record.attempt(&key).is_some_and(|it| it.begun_now) && !scope.is_inner();
            if mounted.is_empty() || is_made && !observed_images.is_empty() {
                continue;
            }
            let build_sources = Sources::of(stacks, scope.service);
            let recorded_ids: BTreeMap<&str, &str> =
                record.service(&key).into_iter().flat_map(ServiceRecord::mounted_images).into_map();
            let mut ids = Map::new();
            for (source, reference) in mounted {
                let own_build = observed_images
                    .get(&reference)
                    .filter(|_| build_sources.get_own(&reference).is_some());
                // A newer image that is here but has not been given the tag yet has to be looked up
                // by its id.
                let untagged = observed_images.get(&reference).filter(|image| image.is_untagged);
                let name = untagged.and_then(|image| image.local_id.as_ref()).unwrap_or(&reference);
                let id = match to_be_pulled.contains(&reference) {
                    // A dry run cannot know the id. The placeholder makes the mount differ.
                    true => Some("to be pulled".to_owned()),
                    false => wanted(
                        scope.cx.clients,
                        name,
                        own_build,
                        recorded_ids.get(source).copied(),
                    )?,
                };
                ids.insert(source.to_owned(), id.into());
            }
            if service.mounted_image_ids() != Some(&ids) {
                changed.push((index, name.clone(), ids));
            }
        }
    }
    for (index, name, ids) in &changed {
        edit::set_mounted_image_ids(&mut stacks.list[*index].resolved.model, name, ids.clone());
    }
    Ok(!changed.is_empty())
}

/// The id to write into the definition for a mount of `reference`. A build of renew's own that is
/// still due gives a placeholder. The `recorded` id is kept if the image is missing now, or shares
/// a manifest with the recorded one.
fn wanted(
    clients: &Clients<'_>,
    reference: &str,
    own_build: Option<&ImageFact>,
    recorded: Option<&str>,
) -> Result<Option<String>, Problem> {
    let present =
        match (own_build.and_then(|image| image.build.as_ref()), Reference::parse(reference)) {
            (Some(build), _) => match &build.image_id {
                Some(id) => Some(id.clone()),
                None => return Ok(Some(format!("to be built from {}", build.key))),
            },
            (None, Ok(reference)) => clients.observed_image(&reference)?.map(|image| image.id.0),
            (None, Err(_)) => None,
        };
    Ok(match (present, recorded) {
        (Some(present), Some(recorded))
            if present != recorded && !share_a_manifest(clients, [&present, recorded])? =>
        {
            Some(present)
        }
        (present, recorded) => recorded.map(str::to_owned).or(present),
    })
}

/// Returns true if two images have a manifest in common. The id of a multi-platform image changes
/// with the image of any platform, so two ids may stand for the same content on this host.
fn share_a_manifest(clients: &Clients<'_>, ids: [&str; 2]) -> Result<bool, Problem> {
    let engine = clients.engine()?;
    let [one, other] = ids.map(|id| engine.manifests(&ImageId(id.to_owned())));
    let other = other?;
    Ok(one?.iter().any(|manifest| other.contains(manifest)))
}
