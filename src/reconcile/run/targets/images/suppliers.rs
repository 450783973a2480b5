//! Finds out who supplies an image that has both a name and a `build:` section, while the setting
//! `build` is unwritten. Changes no image.
//!
//! `image: shop` beside `build: .` is mostly built on the host, and `image: ghcr.io/team/shop` by CI.
//! The files do not tell, so the image that is here does:
//!
//! | the image | its name has no registry | its name has one |
//! |---|---|---|
//! | was built here | renew builds it | a person goes on building it |
//! | was pulled, or is missing | it is pulled | it is pulled |
//!
//! So a failed pull never leads to a build, which would deploy a commit that CI has rejected.

use crate::observe::images::origin::is_made_here;
use crate::run::scope::RunScope;
use renew_base::problem::Problem;
use renew_clients::docker::reference::{Named, Reference};
use renew_core::decide::plan::{Builder, ServiceKey};
use renew_core::state::Record;
use renew_stacks::model::build::{Section, Supplier};
use renew_stacks::stack::Stacks;

/// Enters the suppliers into the stacks.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn enter(scope: RunScope<'_>, stacks: &mut Stacks, record: &mut Record) -> Result<(), Problem> {
    for stack in &mut stacks.list {
        let (model, mut suppliers) = (stack.model(), Vec::new());
        for (name, declared) in model.services() {
            if Section::of(declared).is_none()
                || Section::is_only_source_of(declared)
                || scope.service.for_compose_service(name).builder.is_some()
            {
                continue;
            }
            let (key, image) =
                (ServiceKey::new(model.project(), name), model.image(name, declared));
            let supplier = match was_built_here(scope, record, &key, &image)? {
                false => Supplier::Registry,
                true if names_registry(&image) => Supplier::Builder(Builder::Operator),
                true => Supplier::Builder(Builder::Renew),
            };
            suppliers.push((name.clone(), supplier));
        }
        stack.suppliers.extend(suppliers);
    }
    Ok(())
}

/// Goes by the image of that name. If there is none, as after a prune or under a new tag, the image
/// of the release counts, provided that it is of the same repository.
fn was_built_here(
    scope: RunScope<'_>,
    record: &mut Record,
    key: &ServiceKey,
    name: &str,
) -> Result<bool, Problem> {
    let Ok(reference) = Reference::parse(name) else { return Ok(false) };
    let Some(image) = scope.cx.clients.observed_image(&reference)? else {
        let released = record.service(key).filter(|it| !it.image_id.is_empty());
        let released = released.filter(|it| repository_of(&it.image) == repository_of(name));
        return Ok(released.is_some_and(|it| record.images.pullable(it).is_none()));
    };
    let (id, known) = (image.id.as_str(), &mut record.images);
    let is_own_build = known.build_of(name, id).is_some_and(|it| !it.lineage.is_empty());
    if is_own_build || known.made_here.contains(id) {
        return Ok(true);
    }
    let is_built = !known.is_pulled(id) && is_made_here(scope.cx.clients, name, &image);
    // In the containerd store that answer costs requests.
    if is_built && image.unproven_digest().is_some() {
        known.made_here.insert(id.to_owned());
    }
    Ok(is_built)
}

fn repository_of(name: &str) -> Option<String> {
    Reference::parse(name).ok()?.named().map(Named::familiar_name)
}

/// Docker takes the first part of a name for a registry if it looks like a host.
fn names_registry(name: &str) -> bool {
    name.split_once('/')
        .is_some_and(|(first, _)| first.contains(['.', ':']) || first == "localhost")
}
