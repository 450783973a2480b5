//! Finds the `pre_start` hooks that are running, whoever started them, and says what has to wait.
//!
//! Compose runs such a hook, often a migration, in a container of its own before `web` starts. The
//! hook outlasts a killed renew. A later run must neither start it a second time nor stop the `db`
//! that it works on. Changes nothing.

use std::collections::BTreeSet;

use chrono::{DateTime, Utc};

use super::images::local_image::parse;
use renew_base::problem::Problem;
use renew_clients::docker::engine::{Container, Engine, HOOK, State};
use renew_core::config::Service;
use renew_core::decide::plan::{Action, ServiceKey, Step};

/// Lists the running hooks of a project.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn running(engine: &Engine, project: &str) -> Result<Vec<Container>, Problem> {
    let mut running = Vec::new();
    for hook in engine.hooks(project)? {
        // A container with the `HOOK` label is a hook. One without it may be a plain `docker run`.
        if matches!(hook.state, State::Running | State::Paused)
            && (hook.labels.contains_key(HOOK) || !is_plain_run(engine, &hook)?)
        {
            running.push(hook);
        }
    }
    Ok(running)
}

/// Returns true if an action could run a hook a second time, or would stop one of the compose
/// services that the hook `needs`.
pub fn is_disturbed_by(hook: &Container, needs: &BTreeSet<ServiceKey>, action: &Action) -> bool {
    action.step != Step::Nothing && action.belongs_to(&hook.key())
        || (action.step == Step::Recreate || action.restarts()) && needs.contains(&action.key())
}

/// Returns true if a hook has outlasted the time that a run gives it, or its age is unknown.
pub fn is_overdue(service: &Service, created: Option<DateTime<Utc>>, now: DateTime<Utc>) -> bool {
    let age = created.and_then(|created| (now - created).abs().to_std().ok());
    age.is_none_or(|age| age >= service.timeouts.up + service.verify.timeout)
}

/// The reason why a change is left open while the hook with this container name runs.
pub fn still_running(hook: &str) -> String {
    format!(
        "a pre_start hook is still running, and may be migrating data (`docker stop {hook}` ends it)"
    )
}

/// Returns true for a plain `docker run` of an image that compose has built. Such a container
/// inherits compose's labels from the image, and so can be mistaken for a hook.
fn is_plain_run(engine: &Engine, container: &Container) -> Result<bool, Problem> {
    let image = engine.image(&parse(container.image_id.as_str())?)?;
    Ok(image.is_none_or(|image| image.labels.contains_key("com.docker.compose.service"))
        && engine.inspect(&container.id)?.is_none_or(|seen| seen.volumes_from.is_empty()))
}
