//! Services that the configuration has no more, and those that only have another name in it. What runs of the
//! first is told once and left alone, and what renew kept for them goes. Touches no container that anybody uses.

use std::collections::{BTreeMap, BTreeSet};

use crate::config::Config;
use crate::decide::plan::ServiceKey;
use crate::docker::engine::{Container, ContainerId, EngineError, State};
use crate::problem::{Cause, Problem};
use crate::reconcile::context::Context;
use crate::state::{FormerServices, Record, StateDir, known_services};

/// What the configuration had before and has not any more.
#[must_use]
pub fn former(config: &Config, state: &StateDir) -> FormerServices {
    known_services::former(state, &config.path, &config.files_here())
}

/// The state directory for a look that changes nothing: a service that has another name now is found there.
///
/// # Errors
/// When others could have written it.
pub fn under_former_names(config: &Config) -> Result<StateDir, Problem> {
    let state = StateDir::at(&config.state_dir);
    state.check()?;
    let former = former(config, &state);
    Ok(state.under_former_names(&former.renamed))
}

/// Gives what is known of services that have another name now to the new one. Returns those for which that has
/// to be done by a later pass, and why: until then nobody may work on them.
pub fn carry_over(config: &Config, state: &StateDir) -> BTreeMap<String, Problem> {
    let mut left = BTreeMap::new();
    for (new, old) in former(config, state).renamed {
        let locks = state.lock(&old).and_then(|old| Ok((old, state.lock(&new)?)));
        match locks.and_then(|(old, new)| known_services::rename(state, &old, &new)) {
            Ok(()) => log::info!("{old} is {new} now: what is known of it goes along"),
            Err(problem) => drop(left.insert(new, problem)),
        }
    }
    left
}

/// Says whose containers nobody looks after any more, and lets go of what was kept for them. Called once the
/// services of a pass had their runs: one of them may have taken the containers over.
pub fn let_go(cx: &Context<'_>) {
    let (config, state) = (cx.config, &cx.state);
    let mut names: BTreeSet<String> = config.files_here().into_keys().collect();
    for name in former(config, state).removed {
        if config.services.iter().any(|one| one.name.as_str() == name) {
            // It is for another host, or this one has another name for a while.
            names.insert(name);
        } else if let Err(problem) = leave(cx, &name) {
            log::debug!("{name} is not let go of yet: {problem}");
            names.insert(name);
        }
    }
    if let Err(problem) = known_services::save(state, &config.path, names) {
        log::debug!("{problem}");
    }
}

/// The same for a plan, which changes nothing.
pub fn foretell(cx: &Context<'_>) {
    for name in former(cx.config, &cx.state).removed {
        let told = cx.state.record(&name).and_then(|record| tell(cx, &name, &record));
        if let Err(problem) = told {
            log::debug!("{name}: {problem}");
        }
    }
}

fn leave(cx: &Context<'_>, name: &str) -> Result<(), Problem> {
    let lock = cx.state.lock(name)?;
    let record = cx.state.record(name)?;
    if let Some(compose_service) = awaited(cx, &record)? {
        let message = format!("{compose_service} has not been seen by the service that has it now");
        return Err(Problem::setup(Cause::NotReached, message, ""));
    }
    tell(cx, name, &record)?;
    for holder in record.images.retained.values() {
        match cx.clients.engine()?.remove(&ContainerId(holder.clone())) {
            Ok(()) | Err(EngineError::Refused { status: 404, .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
    known_services::forget(&cx.state, &lock)
}

/// A compose service that another service of the configuration declares and has no record of yet: it wants to
/// know how it ran.
fn awaited(cx: &Context<'_>, record: &Record) -> Result<Option<String>, Problem> {
    let declared = cx.declared_here().map_err(|why| {
        Problem::setup(Cause::NotReached, format!("somebody may have its containers: {why}"), "")
    })?;
    let ownership = cx.worktree.ownership();
    let is_awaited = |project: &String, name: &String| {
        declared.get(project).is_some_and(|names| names.contains(name))
            && ownership.recorded_owners(&ServiceKey::new(project, name)).is_empty()
    };
    let mut all = record
        .projects
        .iter()
        .flat_map(|(project, past)| past.services.keys().map(move |name| (project, name)));
    Ok(all.find(|(project, name)| is_awaited(project, name)).map(|(_, name)| name.clone()))
}

/// Says which containers of a service run on, if no other service has them now.
fn tell(cx: &Context<'_>, name: &str, record: &Record) -> Result<(), Problem> {
    let declared = cx.declared_here().map_err(|why| {
        Problem::setup(Cause::NotReached, format!("somebody may have its containers: {why}"), "")
    })?;
    for (project, past) in &record.projects {
        let others = declared.get(project);
        let all = cx.clients.engine()?.containers(project)?;
        let runs = |one: &&Container| {
            let ours = past.services.contains_key(&one.compose_service);
            let theirs = others.is_some_and(|others| others.contains(&one.compose_service));
            ours && !theirs && !matches!(one.state, State::Exited | State::Created)
        };
        let left: Vec<&Container> = all.iter().filter(runs).collect();
        if left.is_empty() {
            continue;
        }
        let services: BTreeSet<&str> =
            left.iter().map(|one| one.compose_service.as_str()).collect();
        let services: Vec<&str> = services.into_iter().collect();
        // Others of the project would go with it.
        let command = match all.iter().all(|one| past.services.contains_key(&one.compose_service)) {
            true if others.is_none() => format!("docker compose -p {project} down"),
            _ => {
                let names: Vec<&str> = left.iter().map(|one| one.name.as_str()).collect();
                format!("docker rm -f {}", names.join(" "))
            }
        };
        log::warn!(
            "{name} is not in {} any more: {} of project {project} run on, and renew does not look after them; \
             `{command}` removes them and leaves their volumes",
            cx.config.path.display(),
            services.join(", ")
        );
    }
    Ok(())
}
