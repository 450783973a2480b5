//! Keeps the list of containers whose service has left the configuration. Changes no container.
//!
//! If `wiki` is deleted from `renew.json`, its containers go on running and renew deletes its
//! state. The entry stored here lets `renew status` name them, and keeps the files that they mount
//! in place. Entries are added and reviewed at the end of a pass.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::context::Context;
use crate::context::shared_projects::NamesByProject;
use crate::record::decrypted_files;
use renew_base::problem::Problem;
use renew_base::sys::disk::path::is_yaml;
use renew_clients::docker::engine::{Container, State};
use renew_core::decide::plan::ServiceKey;
use renew_core::state::containers::left_running;
use renew_core::state::containers::left_running::LeftRunning;
use renew_core::state::{Record, ServiceRecord};

/// Finds the containers of a removed service that are not `declared` by another, and warns if any
/// of them runs.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn find(
    cx: &Context<'_>,
    name: &str,
    record: &Record,
    declared: &NamesByProject,
) -> Result<Option<LeftRunning>, Problem> {
    let (mut projects, mut mounted) = (BTreeMap::new(), BTreeSet::new());
    let (mut parts, mut commands, mut is_any_running) = (Vec::new(), Vec::new(), false);
    // Attempts (changes that were begun) count too: a first start that failed has left nothing else
    // in the record.
    let mut recorded: BTreeMap<&String, BTreeMap<&String, &ServiceRecord>> = BTreeMap::new();
    for (project, attempts) in &record.attempts {
        recorded
            .entry(project)
            .or_default()
            .extend(attempts.iter().map(|(name, it)| (name, &it.goal)));
    }
    for (project, past) in &record.projects {
        recorded.entry(project).or_default().extend(&past.services);
    }
    // Find the containers that are left in each project, and the command that removes them.
    for (project, past) in recorded {
        let declared_by_others = declared.get(project);
        let all = cx.clients.engine()?.containers(project)?;
        let is_left = |container: &&Container| {
            past.contains_key(&container.compose_service)
                && declared_by_others.is_none_or(|declared_by_others| {
                    !declared_by_others.contains(&container.compose_service)
                })
        };
        let abandoned: Vec<&Container> = all.iter().filter(is_left).collect();
        if abandoned.is_empty() {
            continue;
        }
        is_any_running |=
            abandoned.iter().any(|it| !matches!(it.state, State::Exited | State::Created));
        let services: BTreeSet<String> =
            abandoned.iter().map(|it| it.compose_service.clone()).collect();
        mounted.extend(services.iter().flat_map(|it| past[it].files.keys().cloned()));
        parts.push(format!("{} of project {project}", Vec::from_iter(services.clone()).join(", ")));
        projects.insert(project.clone(), services);
        // `down` would also remove the containers of other services in the project.
        commands.push(if abandoned.len() == all.len() && declared_by_others.is_none() {
            format!("`docker compose -p {project} down`")
        } else {
            let names: Vec<&str> = abandoned.iter().map(|it| it.name.as_str()).collect();
            format!("`docker rm -f {}`", names.join(" "))
        });
    }
    if projects.is_empty() {
        return Ok(None);
    }
    let state = if is_any_running { "run on" } else { "are stopped" };
    let message = format!(
        "{}: {} {state}, and renew does not look after them",
        cause(cx, name, record),
        parts.join("; ")
    );
    let resolution = format!("{} removes them and leaves their volumes", commands.join(" and "));
    if is_any_running {
        log::warn!("{message}; {resolution}");
    }
    Ok(Some(LeftRunning {
        since: cx.clients.clock.now(),
        projects,
        mounted,
        decrypted_files: record.decrypted_files.clone(),
        message,
        resolution,
    }))
}

/// Says why a service is gone.
fn cause(cx: &Context<'_>, name: &str, record: &Record) -> String {
    let renamed = cx.git.renamed(&record.commit, &cx.target.id).unwrap_or_default();
    let mut files = record.paths.iter().filter(|path| is_yaml(path));
    match files.find_map(|file| Some((file, renamed.get(Path::new(file))?))) {
        Some((from, to)) => format!("{name} is gone, since {from} moved to {}", to.display()),
        None if cx.config.discovers() => format!("no entry or folder gives {name} any more"),
        None => format!("{name} is not in {} any more", cx.config.path.display()),
    }
}

/// Stores the containers that a service has left behind. `None` deletes its entry.
///
/// # Errors
/// Fails if the repository cannot be locked, or the file cannot be written.
pub(super) fn store(
    cx: &Context<'_>,
    name: &str,
    remains: Option<LeftRunning>,
) -> Result<(), Problem> {
    let Some(repository) = &cx.worktree.repository else { return Ok(()) };
    left_running::set(&cx.state, &repository.lock()?, name, remains)
}

/// Drops the entries whose containers are gone, or belong to a service again. Deletes the secrets
/// that no container mounts any more.
///
/// # Errors
/// Fails if the engine does not answer, or as [`store`].
pub(super) fn review(cx: &Context<'_>) -> Result<(), Problem> {
    for (name, LeftRunning { projects, decrypted_files, .. }) in left_running::load(&cx.state) {
        let is_adopted = |key: &ServiceKey| {
            cx.shared_projects.is_claimed(key)
                || !cx.worktree.ownership().recorded_owners(key).is_empty()
        };
        let mut has_containers = false;
        for (project, services) in &projects {
            has_containers |= (cx.clients.engine()?.containers(project)?.iter())
                .any(|it| services.contains(&it.compose_service) && !is_adopted(&it.key()));
        }
        decrypted_files::delete(cx.clients, &cx.state, None, decrypted_files);
        if !has_containers {
            store(cx, &name, None)?;
        }
    }
    Ok(())
}
