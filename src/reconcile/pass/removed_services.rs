//! Handles services that were renamed in the configuration or removed from it. The containers of a
//! removed service are reported once and left running; its state and retained images are released.

use std::collections::{BTreeMap, BTreeSet};

use crate::config::Config;
use crate::decide::plan::ServiceKey;
use crate::docker::engine::{Container, State};
use crate::problem::{Cause, Problem};
use crate::reconcile::context::Context;
use crate::reconcile::context::shared_projects::NamesByProject;
use crate::reconcile::images::retain;
use crate::state::{FormerServices, Record, StateDir, known_services};

/// Returns the services that were removed from the configuration or renamed.
pub fn former(config: &Config, state: &StateDir) -> FormerServices {
    known_services::former(state, &config.path, &config.files_here())
}

/// Opens the state directory for a preview. A renamed service reads the state of its old name.
///
/// # Errors
/// Fails if other users can write to the directory.
pub fn under_former_names(config: &Config) -> Result<StateDir, Problem> {
    let state = StateDir::at(&config.state_dir);
    state.check()?;
    let former = former(config, &state);
    Ok(state.under_former_names(&former.renamed))
}

/// Moves the state of renamed services to their new names. Returns the services for which that
/// failed: they must not run until a later pass succeeds.
pub fn carry_over(config: &Config, state: &StateDir) -> BTreeMap<String, Problem> {
    let mut failed = BTreeMap::new();
    for (new, old) in former(config, state).renamed {
        let locks = state.lock(&old).and_then(|old| Ok((old, state.lock(&new)?)));
        match locks.and_then(|(old, new)| known_services::rename(state, &old, &new)) {
            Ok(()) => log::info!("{old} was renamed to {new} and keeps its state"),
            Err(problem) => drop(failed.insert(new, problem)),
        }
    }
    failed
}

/// Like [`carry_over`], for a pass whose configuration may be out of date: moves nothing.
pub fn postpone_renames(config: &Config, state: &StateDir) -> BTreeMap<String, Problem> {
    let mut postponed = BTreeMap::new();
    for (new, old) in former(config, state).renamed {
        let message = format!("the state of {new} is stored under the name {old}");
        postponed.insert(new, Problem::setup(Cause::NotReached, message, "wait for the next run"));
    }
    postponed
}

/// Warns about the containers of removed services and deletes their state. Call it after the runs
/// of a pass, since one of them may take the containers over.
pub fn clean_up(cx: &Context<'_>) {
    let (config, state) = (cx.config, &cx.state);
    let files = config.files_here();
    let FormerServices { renamed, removed } = known_services::former(state, &config.path, &files);
    // A rename is still open if a run had the lock of the old name. A later pass must find it again.
    let mut names: BTreeSet<String> =
        files.into_keys().map(|name| renamed.get(&name).cloned().unwrap_or(name)).collect();
    for name in removed {
        let slot = cx.clients.slot(config, state, &name);
        if let Err(problem) = state.lock(&name).and_then(|_lock| slot.release()) {
            // The status names the slot until a later pass has given it back.
            log::debug!("the removed service {name} may still hold a lease slot: {problem}");
            names.insert(name);
        } else if config.service(&name).is_some() {
            // The service is meant for another host, or the host name changed temporarily.
            names.insert(name);
        } else if let Err(problem) = forget_service(cx, &name) {
            log::debug!("the state of the removed service {name} is kept for now: {problem}");
            names.insert(name);
        }
    }
    if let Err(problem) = known_services::save(state, &config.path, names) {
        log::debug!("{problem}");
    }
}

/// Logs the warnings of [`clean_up`] without changing anything.
pub fn preview(cx: &Context<'_>) {
    for name in former(cx.config, &cx.state).removed {
        let warned = cx.state.record(&name).and_then(|record| warn_unmanaged(cx, &name, &record));
        if let Err(problem) = warned {
            log::debug!("{name}: {problem}");
        }
    }
}

fn forget_service(cx: &Context<'_>, name: &str) -> Result<(), Problem> {
    let lock = cx.state.lock(name)?;
    let record = cx.state.record(name)?;
    if let Some(compose_service) = awaiting_takeover(cx, &record)? {
        let message = format!("{compose_service} has not been adopted by its new service yet");
        return Err(Problem::setup(Cause::NotReached, message, ""));
    }
    warn_unmanaged(cx, name, &record)?;
    for retainer in record.images.retained.values() {
        retain::remove(cx.clients, retainer)?;
    }
    known_services::forget(&cx.state, &lock)
}

/// Finds a compose service of `record` that another service now declares but has not recorded.
/// The new owner still needs the old record for its takeover.
fn awaiting_takeover(cx: &Context<'_>, record: &Record) -> Result<Option<String>, Problem> {
    let declared = declared_here(cx)?;
    let ownership = cx.worktree.ownership();
    for (project, past) in &record.projects {
        let Some(names) = declared.get(project) else { continue };
        for name in past.services.keys().filter(|name| names.contains(*name)) {
            if ownership.recorded_owners(&ServiceKey::new(project, name)).is_empty() {
                return Ok(Some(name.clone()));
            }
        }
    }
    Ok(None)
}

fn declared_here(cx: &Context<'_>) -> Result<NamesByProject, Problem> {
    cx.declared_here().map_err(|why| {
        let message = format!("another service may own its containers: {why}");
        Problem::setup(Cause::NotReached, message, "")
    })
}

/// Warns about running containers of a removed service that no other service declares.
fn warn_unmanaged(cx: &Context<'_>, name: &str, record: &Record) -> Result<(), Problem> {
    let declared = declared_here(cx)?;
    for (project, past) in &record.projects {
        let others = declared.get(project);
        let all = cx.clients.engine()?.containers(project)?;
        let is_unmanaged = |container: &&Container| {
            let ours = past.services.contains_key(&container.compose_service);
            let theirs = others.is_some_and(|others| others.contains(&container.compose_service));
            ours && !theirs && !matches!(container.state, State::Exited | State::Created)
        };
        let unmanaged: Vec<&Container> = all.iter().filter(is_unmanaged).collect();
        if unmanaged.is_empty() {
            continue;
        }
        let services: BTreeSet<&str> =
            unmanaged.iter().map(|container| container.compose_service.as_str()).collect();
        let services: Vec<&str> = services.into_iter().collect();
        // `down` would also remove the containers of other services in the project.
        let owns_all = all.iter().all(|c| past.services.contains_key(&c.compose_service));
        let command = if owns_all && others.is_none() {
            format!("docker compose -p {project} down")
        } else {
            let names: Vec<&str> = unmanaged.iter().map(|c| c.name.as_str()).collect();
            format!("docker rm -f {}", names.join(" "))
        };
        log::warn!(
            "{name} is not in {} any more: {} of project {project} run on, and renew does not \
             look after them; `{command}` removes them and leaves their volumes",
            cx.config.path.display(),
            services.join(", ")
        );
    }
    Ok(())
}
