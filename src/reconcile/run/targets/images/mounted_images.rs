//! Writes the ids of the images that a compose service mounts as volumes into its definition. The
//! compose file has only their names, so a new image under the same name would go unnoticed. With
//! the id in the definition it is drift, and is recorded, rolled back and quarantined like any
//! other change. This runs when the stacks are resolved, and with each observation.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use crate::clients::Clients;
use crate::decide::plan::{ImageFact, ServiceKey};
use crate::docker::engine::ImageId;
use crate::docker::reference::Reference;
use crate::maps::IntoMap;
use crate::problem::Problem;
use crate::reconcile::run::scope::RunScope;
use crate::reconcile::run::targets::Target;
use crate::stacks::stack::builds::Sources;
use crate::stacks::stack::{Stack, Stacks};
use crate::state::{Record, ServiceRecord};

impl Target {
    /// Lets a dry run count the mounted images among these references as pulled. Returns true if there
    /// are any, so that it has to plan again.
    pub fn foresee_pulls(&mut self, references: &BTreeSet<&String>) -> bool {
        for model in self.stacks.list.iter().map(Stack::model) {
            let mounted =
                model.services().flat_map(|(_, it)| model.mounted_images(it).into_values());
            self.to_be_pulled.extend(mounted.filter(|image| references.contains(image)));
        }
        !self.to_be_pulled.is_empty()
    }
}

/// Enters the ids into the models of `stacks`, and returns true if one has changed. Until the
/// `images` are observed, an image that renew builds counts as the local image of that name.
pub fn enter(
    scope: RunScope<'_>,
    stacks: &mut Stacks,
    record: &Record,
    images: &BTreeMap<String, ImageFact>,
    to_be_pulled: &BTreeSet<String>,
) -> Result<bool, Problem> {
    let mut changed = Vec::new();
    for (index, stack) in stacks.list.iter().enumerate() {
        for (name, service) in stack.model().services() {
            let mounted = stack.model().mounted_images(service);
            let key = ServiceKey::new(stack.project(), name);
            // Containers that this run has made keep their ids, wherever a name has moved since.
            let is_made = record.attempt(&key).is_some_and(|it| it.begun_now) && !scope.is_inner();
            if mounted.is_empty() || is_made && !images.is_empty() {
                continue;
            }
            let sources = Sources::of(stacks, scope.service);
            let had: BTreeMap<&str, &str> =
                record.service(&key).into_iter().flat_map(ServiceRecord::mounted_images).into_map();
            let mut ids = Map::new();
            for (source, reference) in mounted {
                let built =
                    images.get(&reference).filter(|_| sources.get_own(&reference).is_some());
                let waiting = images.get(&reference).filter(|image| image.is_untagged);
                let name = waiting.and_then(|image| image.local_id.as_ref()).unwrap_or(&reference);
                let id = match to_be_pulled.contains(&reference) {
                    true => Some("to be pulled".to_owned()),
                    false => wanted(scope.cx.clients, name, built, had.get(source).copied())?,
                };
                ids.insert(source.to_owned(), id.into());
            }
            if service[ServiceRecord::MOUNTED_IMAGES].as_object() != Some(&ids) {
                changed.push((index, name.clone(), Value::Object(ids)));
            }
        }
    }
    for (index, name, ids) in &changed {
        stacks.list[*index].resolved.model["services"][name][ServiceRecord::MOUNTED_IMAGES] =
            ids.clone();
    }
    Ok(!changed.is_empty())
}

/// The id that a mount of `reference` is to have. The id stays as it `was` if the present image is
/// missing, or shares a manifest with the old one.
fn wanted(
    clients: &Clients<'_>,
    reference: &str,
    built: Option<&ImageFact>,
    was: Option<&str>,
) -> Result<Option<String>, Problem> {
    let now = match (built.and_then(|image| image.build.as_ref()), Reference::parse(reference)) {
        (Some(build), _) => match &build.image_id {
            Some(id) => Some(id.clone()),
            None => return Ok(Some(format!("to be built from {}", build.key))),
        },
        (None, Ok(reference)) => clients.observed_image(&reference)?.map(|image| image.id.0),
        (None, Err(_)) => None,
    };
    Ok(match (now, was) {
        (Some(now), Some(was)) if now != was && !share_a_manifest(clients, [&now, was])? => {
            Some(now)
        }
        (now, was) => was.map(str::to_owned).or(now),
    })
}

fn share_a_manifest(clients: &Clients<'_>, ids: [&str; 2]) -> Result<bool, Problem> {
    let engine = clients.engine()?;
    let [one, other] = ids.map(|id| engine.manifests(&ImageId(id.to_owned())));
    let other = other?;
    Ok(one?.iter().any(|manifest| other.contains(manifest)))
}
