//! Lets the container of a deleted compose service go, unless a first sync would then remove one.

use std::collections::BTreeSet;
use std::path::Path;

use super::discover::tree::Tree;
use super::discover::{doco_cd, hosts, parts};
use super::draft::{Draft, GIT_DEADLINE};
use super::entry::DraftService;
use crate::clients::Clients;
use crate::config::value::name::normalised_project;
use crate::docker::engine::Container;
use crate::problem::Problem;
use crate::{git, sys};

const KEY: &str = "remove_orphans";

/// Writes `remove_orphans` into a complete draft that takes deleted stacks down. On a host that has
/// orphans it stays off, also if doco-cd had it on.
///
/// # Errors
/// Fails if the working tree cannot be listed.
pub(crate) fn configure(clients: &Clients<'_>, draft: &mut Draft) -> Result<(), Problem> {
    let git = git::open(&draft.load()?.config.repo.dir, GIT_DEADLINE, clients.exec.as_ref())?;
    let tree = Tree::of(&git)?;
    let is_carried_over = draft.defaults.contains_key(KEY);
    if !is_carried_over && (draft.patterns.is_empty() || doco_cd::keeps_orphans(&tree)) {
        return Ok(());
    }
    let obstacle = match containers(clients).map(|all| orphans(&tree, draft, &all)) {
        Ok(names) if names.is_empty() => None,
        Ok(names) => Some(format!("it would remove {}", Vec::from_iter(names).join(", "))),
        // doco-cd has been removing them.
        Err(_) if is_carried_over => None,
        Err(problem) => Some(format!("the containers here are unknown ({})", problem.message)),
    };
    if let Some(why) = obstacle {
        draft.defaults.remove(KEY);
        draft.notes.push(format!(
            "{KEY} is off, since {why}. So a compose service that you delete in git runs on. Once \
             `renew plan` lists no orphan that you need, add \"{KEY}\": true to \"defaults\""
        ));
        return Ok(());
    }
    let as_before = if is_carried_over { ", as doco-cd did" } else { " in git" };
    draft.defaults.insert(KEY, true.into());
    draft.notes.push(format!(
        "\"{KEY}\": true removes the container of a compose service that you delete{as_before}"
    ));
    Ok(())
}

/// The containers of compose, running or not. A host that has no engine yet has none.
fn containers(clients: &Clients<'_>) -> Result<Vec<Container>, Problem> {
    let socket = clients.docker_host().strip_prefix("unix://").map(Path::new);
    if socket.is_some_and(|it| matches!(it.try_exists(), Ok(false))) {
        return Ok(Vec::new());
    }
    Ok(clients.engine()?.all_compose_containers()?)
}

/// The names of the containers that are in the project of a stack, and in no stack of that project.
fn orphans(tree: &Tree, draft: &Draft, containers: &[Container]) -> BTreeSet<String> {
    let here = vec![sys::env::hostname()];
    let mut services = Vec::from_iter(&draft.services);
    // If no folder is named after this host, any of them may turn out to be its own.
    if services.iter().any(|it| it.hosts == here) {
        services.retain(|it| it.hosts.is_empty() || it.hosts == here);
    }
    let stacks = Vec::from_iter(services.into_iter().map(|it| Members::of(tree, it)));
    let mut names = BTreeSet::new();
    for container in containers {
        let of_project = Vec::from_iter(stacks.iter().filter(|it| it.shares_project(container)));
        for stack in of_project.iter().filter(|it| it.service.remove_orphans != Some(false)) {
            let mut beside = of_project.iter().filter(|it| it.always_runs_with(stack));
            if !beside.any(|it| it.names.contains(&container.compose_service)) {
                names.insert(container.name.clone());
            }
        }
    }
    names
}

/// The compose services of a stack.
struct Members<'d> {
    service: &'d DraftService,
    /// Its project now, and the one that it has once a sample of `.env` is copied.
    projects: Vec<String>,
    names: BTreeSet<String>,
}

impl<'d> Members<'d> {
    /// Goes by the plan, or else by the text of the files. A name that is missed there makes an orphan too
    /// many, which is the safe side.
    fn of(tree: &Tree, service: &'d DraftService) -> Self {
        let files = service.compose_files.concat();
        let mut projects = Vec::from_iter(hosts::intended_project(tree, service));
        if service.compose_project_name.is_none() {
            projects.push(tree.project(service.folder(), &files));
        }
        let mut names = service.planned.clone();
        if names.is_empty() {
            for yaml in parts::documents(tree, service) {
                names.extend(yaml.keys(&["services"]).into_iter().map(str::to_owned));
            }
        }
        Members { service, projects, names }
    }

    /// Where a variable names the project, the folder that a container was started in has to tell.
    fn shares_project(&self, container: &Container) -> bool {
        let started_in = Path::new(container.working_dir.as_deref().unwrap_or_default());
        self.projects.iter().any(|project| match project.contains('$') {
            true => started_in.ends_with(self.service.folder()),
            false => normalised_project(project) == container.project,
        })
    }

    fn always_runs_with(&self, other: &Members<'_>) -> bool {
        self.service.hosts.is_empty() || self.service.hosts == other.service.hosts
    }
}
