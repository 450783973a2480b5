//! Adds the jobs of a stack to its model.
//!
//! A job is a compose service that `x-renew.jobs` names. Its profile is off, so compose leaves it out
//! of the model, and has to be asked for it a second time. In the model it has no replicas, and carries
//! its timing. So it is checked, pulled and recorded like any compose service, and gets no container.

use std::collections::BTreeSet;

use serde_json::Value;

use super::spec::{DEADLINE, StackSpec};
use crate::model::{Model, edit, parse};
use renew_base::problem::Problem;
use renew_base::sys::env::hostname;
use renew_clients::docker::compose::{Compose, Scope};
use renew_core::config::stack_settings::{JOBS, jobs_on, listed_jobs};
use renew_core::state::Resolved;

/// Runs `docker compose config`, and returns the model with its jobs, and compose's warnings.
///
/// # Errors
/// As [`Compose::config`].
pub(super) fn config(
    compose: &Compose<'_>,
    spec: &StackSpec,
    scope: &Scope,
) -> Result<(Vec<u8>, String), Problem> {
    let (text, warnings) = compose.config(scope, DEADLINE)?;
    if !text.windows(JOBS.len()).any(|part| part == JOBS.as_bytes()) {
        return Ok((text, warnings));
    }
    let mut model = parse::read(&text, str::to_owned)?;
    // The check of the settings reports a job that is active, or that is no compose service.
    let mut names = wanted(&model, spec);
    names.retain(|name| Model::new(&model).service(name).is_none());
    if names.is_empty() {
        return Ok((text, warnings));
    }
    let (more, more_warnings) = match compose.config_of(scope, &names, DEADLINE) {
        Err(_) if !compose.all_services(scope, DEADLINE)?.is_superset(&names) => {
            return Ok((text, warnings));
        }
        printed => printed?,
    };
    let with_jobs = parse::read(&more, str::to_owned)?;
    for name in &names {
        edit::add_job(&mut model, Model::new(&with_jobs), name);
    }
    Ok((format!("{model:#}").into_bytes(), format!("{warnings}\n{more_warnings}")))
}

/// Adds the jobs of all hosts to a `model`, from one that has the compose services of every profile.
pub fn add_listed(model: &mut Value, with_all: Model<'_>) {
    for name in listed_jobs(with_all.settings()) {
        if with_all.service(name).is_some() && Model::new(model).service(name).is_none() {
            edit::add_job(model, with_all, name);
        }
    }
}

/// Returns true if a cached model has the jobs that this host is to run, and no others.
pub fn are_current(cached: &Resolved, spec: &StackSpec) -> bool {
    let (model, wanted) = (Model::new(&cached.model), wanted(&cached.model, spec));
    model.services().all(|(name, service)| !service.is_job() || wanted.contains(name))
        && wanted.intersection(&cached.services).all(|name| model.service(name).is_some())
}

fn wanted(model: &Value, spec: &StackSpec) -> BTreeSet<String> {
    let settings = Model::new(model).settings();
    if !spec.has_jobs || settings[JOBS].is_null() {
        return BTreeSet::new();
    }
    jobs_on(settings, &hostname())
}
