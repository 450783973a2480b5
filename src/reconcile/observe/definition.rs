//! Finds out which definition (the entry of a compose service, as resolved) a container was made
//! from.
//!
//! Somebody may have recreated `web` with `docker compose up`. If that used what git declares,
//! renew can keep the container; if it used an edited file, the container has drifted. The evidence
//! is tried in the order of its cost: the ids and hashes in the service's record, then the hash
//! that compose computes for git's definition, and, where no hash can tell, the container's
//! settings.
//!
//! The answer is one of three:
//!
//! - `Known`: it has the recorded definition. This is also the answer if renew cannot tell.
//! - `Declared`: somebody else made it from what git declares.
//! - `Foreign`: somebody else made it from another definition.
//!
//! The `joins` of a container name the containers whose namespaces or volumes it shares.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;

use super::read_back;
use crate::context::Context;
use renew_base::problem::Problem;
use renew_clients::docker::compose::{Scope, TempFile};
use renew_clients::docker::engine::{Container, Shown};
use renew_core::decide::plan::{Definition, Join, Shared};
use renew_core::state::{Record, ServiceRecord};
use renew_stacks::model::storage::{decrypted, given_files};
use renew_stacks::model::views::ServiceView;
use renew_stacks::model::{edit, likeness, variables};
use renew_stacks::stack::{Stack, Stacks, declared};

/// Compose computes a hash in tens of milliseconds.
pub const HASH_DEADLINE: Duration = Duration::from_secs(60);

/// Compose's config hashes, by compose service.
pub type Hashes = BTreeMap<String, String>;

/// The origin of a container's definition. A container whose id is in the record is never compared
/// again. Compose is not asked about a container that has the recorded hash, configs and secrets.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn definition_of(
    cx: &Context<'_>,
    stacks: &Stacks,
    record: &Record,
    container: &Container,
    joins: &[Join],
) -> Result<Definition, Problem> {
    // Git adds this compose service, and the last run has held it back. So there is no release to
    // compare its container with.
    if record.awaits_first_start(&container.key()) {
        return Ok(made_from(cx, stacks, None, container, joins));
    }
    let known = record.service(&container.key());
    let Some(known) = known.filter(|it| !it.containers.contains(&container.id.0)) else {
        return Ok(Definition::Known);
    };
    // The id is not on record. Ask compose if the hash is not on record either, or if the container
    // lacks the decrypted files of the recorded definition, whose paths no hash covers.
    let label = container.config_hash.as_deref().unwrap_or_default();
    if !known.labels.contains(label)
        || !decrypted::are_mounted(&known.definition, &container.mounts)
    {
        return Ok(made_from(cx, stacks, Some(known), container, joins));
    }
    // renew took over a container whose definition it does not know, and this one has the same
    // hash. The hash does not cover the content of configs and secrets, so it may stand for that
    // unknown definition or for git's.
    if !known.is_known() && !given_files::of_definition(&known.definition).is_empty() {
        return Ok(match made_from(cx, stacks, None, container, joins) {
            Definition::Declared => Definition::Declared,
            Definition::Known | Definition::Foreign => Definition::Known,
        });
    }
    if has_files(cx, stacks, &known.definition, container)? {
        return Ok(Definition::Known);
    }
    Ok(made_from(cx, stacks, Some(known), container, joins))
}

/// Returns true unless a container has other configs or secrets than a `definition`. A container
/// that git no longer declares is not read.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn has_files(
    cx: &Context<'_>,
    stacks: &Stacks,
    definition: &Value,
    container: &Container,
) -> Result<bool, Problem> {
    let Some((stack, _)) = declared(&stacks.list, &container.key()) else { return Ok(true) };
    Ok(read_back::differences(cx, stack, definition, container)?.is_empty())
}

/// Asks compose whether a container that renew did not create has the declared definition, or else
/// that of the `release`.
pub fn made_from(
    cx: &Context<'_>,
    stacks: &Stacks,
    release: Option<&ServiceRecord>,
    container: &Container,
    joins: &[Join],
) -> Definition {
    compare(cx, stacks, release, container, joins).unwrap_or_else(|problem| {
        log::warn!("cannot tell who made {}: {problem}", container.name);
        Definition::Known
    })
}

fn compare(
    cx: &Context<'_>,
    stacks: &Stacks,
    release: Option<&ServiceRecord>,
    container: &Container,
    joins: &[Join],
) -> Result<Definition, Problem> {
    let Some((stack, service)) = declared(&stacks.list, &container.key()) else {
        return Ok(Definition::Known);
    };
    let definition = stack.model().definition(service);
    // First check what no hash covers. The container must mount git's decrypted files, and have the
    // configs and secrets of git or of the release. `release` stays a candidate only if it has
    // those of the release.
    if !decrypted::are_mounted(&definition, &container.mounts) {
        return Ok(Definition::Foreign);
    }
    let has_declared_files = has_files(cx, stacks, &definition, container)?;
    let release = match release {
        Some(release) if has_files(cx, stacks, &release.definition, container)? => Some(release),
        _ if has_declared_files => None,
        _ => return Ok(Definition::Foreign),
    };
    // For some compose services, `up` adds mounts or variables that no definition shows.
    if !likeness::is_comparable(service) {
        return Ok(Definition::Known);
    }
    let name = &container.compose_service;
    // With `volumes_from` the hash covers the parent's id, and compose cannot be asked for that.
    let has_volumes_from = joins.iter().any(|join| join.shared == Shared::Volumes);
    let is_hashable = !has_volumes_from && stack.unhashable_key(name).is_none();
    // An equal hash is proof. A different hash is proof only if it can be trusted, which it cannot
    // if another version of compose made the container, for example. Then the settings decide.
    let found = if is_hashable && has_declared_hash(cx, stack, container, joins)? {
        Definition::Declared
    } else if !is_hashable || stack.may_hash_otherwise(container) {
        by_likeness(cx, stack, service, release, container)?
    } else {
        Definition::Foreign
    };
    if found != Definition::Declared || has_declared_files {
        return Ok(found);
    }
    // It has the settings of git, and the configs and secrets of the release. So it is the release,
    // provided that the release has the same settings as git.
    let is_release =
        release.is_some_and(|it| ServiceView::recorded(it) == ServiceView::of(&definition));
    Ok(if is_release { Definition::Known } else { Definition::Foreign })
}

fn has_declared_hash(
    cx: &Context<'_>,
    stack: &Stack,
    container: &Container,
    joins: &[Join],
) -> Result<bool, Problem> {
    let name = &container.compose_service;
    let (mut model, _) = variables::for_compose(&stack.resolved.model);
    edit::join(&mut model, name, joins);
    let hashes = hashes_of(cx, stack, model)?;
    Ok(hashes.iter().any(|all| all.get(name) == container.config_hash.as_ref()))
}

/// Judges a container by its settings. They may fit both the release and git's changed definition,
/// if the two differ only in something that no container shows, such as a hook. The container then
/// counts as the release, so that the change is still made.
fn by_likeness(
    cx: &Context<'_>,
    stack: &Stack,
    service: ServiceView<'_>,
    release: Option<&ServiceRecord>,
    container: &Container,
) -> Result<Definition, Problem> {
    let Some(shown) = Shown::read(cx.clients.engine()?, container)? else {
        return Ok(Definition::Known);
    };
    let fits = |definition: &Value, image: &str| {
        let keys = likeness::differences(definition, &shown);
        log::debug!("{} differs from a definition in {keys:?}", container.name);
        keys.is_empty() && shown.image_ref() == image
    };
    let declared = stack.model().definition(service);
    let image = stack.model().image(&container.compose_service, service);
    let other_release = release.filter(|it| it.definition != declared || it.image != image);
    Ok(if other_release.is_some_and(|it| fits(&it.definition, &it.image)) {
        Definition::Known
    } else if fits(&declared, &image) {
        Definition::Declared
    } else {
        Definition::Foreign
    })
}

/// The hashes of all compose services of `model`, with their dependencies and as under `--no-deps`.
/// The two differ in compose 2.26.
///
/// # Errors
/// Fails if compose cannot be run.
pub fn hashes_of(
    cx: &Context<'_>,
    stack: &Stack,
    mut model: Value,
) -> Result<[Hashes; 2], Problem> {
    let temp = cx.resolver.temp();
    let hashes = |model: &Value| {
        let file = TempFile::write(temp, "model.json", model.to_string().as_bytes())?;
        let scope = Scope {
            project: Some(stack.project().to_owned()),
            directory: file.folder.path().to_path_buf(),
            files: vec![file.path.clone()],
            profiles: stack.model().profiles(),
            ..Scope::default()
        };
        cx.clients.compose()?.hashes(&scope, HASH_DEADLINE)
    };
    // Compose 5 opens these files, which the working tree may not have yet.
    edit::drop_missing_label_files(&mut model);
    let whole = hashes(&model)?;
    edit::drop_dependencies(&mut model);
    Ok([whole, hashes(&model)?])
}
