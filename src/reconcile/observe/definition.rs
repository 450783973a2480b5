//! Asks compose for config hashes, to find out which definition a container was created from.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use serde_json::Value;

use crate::decide::plan::{Definition, Join, Shared};
use crate::docker::compose::{Scope, TempFile};
use crate::docker::engine::Container;
use crate::problem::Problem;
use crate::reconcile::clients::Clients;
use crate::reconcile::context::Context;
use crate::reconcile::model::variables;
use crate::reconcile::stack::{Stack, Stacks};

/// Compose computes a hash in tens of milliseconds.
pub const HASH_DEADLINE: Duration = Duration::from_secs(60);

/// Compose's config hashes, by compose service.
pub type Hashes = BTreeMap<String, String>;

/// Asks compose whether a container that renew did not create has the declared definition.
pub fn made_from(
    cx: &Context<'_>,
    stacks: &Stacks,
    container: &Container,
    joins: &[Join],
) -> Definition {
    let label = container.config_hash.as_deref().unwrap_or_default();
    let stack = stacks.list.iter().find(|stack| {
        stack.project() == container.project
            && stack.model().services().any(|(name, _)| *name == container.compose_service)
    });
    let Some(stack) = stack else { return Definition::Known };
    // With `volumes_from` the hash covers the parent's id, and compose cannot be asked for that.
    if joins.iter().any(|join| join.shared == Shared::Volumes) {
        return Definition::Known;
    }
    let (name, temp) = (&container.compose_service, cx.resolver.temp());
    match compose_hashes(cx.clients, stack, name, joins, temp) {
        Ok(hashes) if hashes.iter().any(|hash| hash == label) => Definition::Declared,
        Ok(_) => Definition::Foreign,
        Err(problem) => {
            log::warn!("cannot tell who made {}: {problem}", container.name);
            Definition::Known
        }
    }
}

/// The two hashes that compose may give a declared service: with its dependencies, and under
/// `--no-deps`, which differs in compose 2.26. Both cover the containers that the service joined.
/// The model is written below `temp`.
///
/// # Errors
/// Fails if compose cannot be run.
fn compose_hashes(
    clients: &Clients<'_>,
    stack: &Stack,
    service: &str,
    joins: &[Join],
    temp: &Path,
) -> Result<[String; 2], Problem> {
    let (mut model, _) = variables::for_compose(&stack.resolved.model);
    join(&mut model, service, joins);
    let all = hashes_of(clients, stack, model, temp)?;
    Ok(all.map(|mut hashes| hashes.remove(service).unwrap_or_default()))
}

/// The hashes of all services of `model`, with and without their dependencies.
///
/// # Errors
/// Fails if compose cannot be run.
pub fn hashes_of(
    clients: &Clients<'_>,
    stack: &Stack,
    mut model: Value,
    temp: &Path,
) -> Result<[Hashes; 2], Problem> {
    let hashes = |model: &Value| {
        let file = TempFile::write(temp, "model.json", model.to_string().as_bytes())?;
        let scope = Scope {
            project: Some(stack.project().to_owned()),
            directory: file.folder.path().to_path_buf(),
            files: vec![file.path.clone()],
            profiles: stack.model().profiles(),
            ..Scope::default()
        };
        clients.compose()?.hashes(&scope, HASH_DEADLINE)
    };
    let whole = hashes(&model)?;
    let services = model["services"].as_object_mut().into_iter().flatten();
    for (_, service) in services {
        service.as_object_mut().map(|own| own.remove("depends_on"));
    }
    Ok([whole, hashes(&model)?])
}

/// Writes into a model which containers a service joined, as compose does before it hashes.
pub fn join(model: &mut Value, service: &str, joins: &[Join]) {
    let Some(service) = model["services"].get_mut(service) else { return };
    for join in joins {
        let mode = join.shared.mode_key().and_then(|key| service.get_mut(key));
        let Some(mode) = mode else { continue };
        if mode.as_str().is_some_and(|mode| mode.starts_with("service:")) {
            *mode = format!("container:{}", join.with).into();
        }
    }
}
