//! Compares the resolved stacks with the containers that run.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::finding::{Finding, Host};
use renew_base::problem::{Cause, Problem, SET_VARIABLES};
use renew_base::sys::disk::fs::real;
use renew_clients::docker::engine::Container;
use renew_clients::docker::swarm;
use renew_core::config::checks::disk::OVERRIDES;
use renew_core::config::checks::risks::MOUNT_LESS;
use renew_core::config::discover::Omission;
use renew_core::state::StateDir;
use renew_reconcile::{Gap, ServiceFacts, StackFacts};
use renew_stacks::stack::encrypted_env;

/// Reports for each service if it resolves, and the traps in its stacks.
pub fn check(
    host: Host<'_>,
    services: Vec<(String, Result<ServiceFacts, Problem>)>,
) -> Vec<Finding> {
    // The check of the engine has reported if it does not answer.
    let running = host.clients.engine().ok().and_then(|engine| engine.running_containers().ok());
    let running = running.unwrap_or_default();
    let mut findings = Vec::new();
    for (name, facts) in services {
        let found = match facts {
            Ok(facts) => of_service(host, &name, &facts, &running),
            Err(problem) => vec![Finding::fail("stack", problem)],
        };
        findings.extend(found.into_iter().map(|finding| finding.about(&name)));
    }
    for Omission { service, warning, .. } in &host.config.discovery.omissions {
        let finding = Finding::warn("overrides", warning.clone());
        findings.push(Finding { service: service.clone(), ..finding });
    }
    findings
}

fn of_service(
    host: Host<'_>,
    name: &str,
    facts: &ServiceFacts,
    running: &[Container],
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for stack in &facts.stacks {
        findings.push(match swarm::stacks(running).get(stack.project.as_str()) {
            Some(other) => Finding::fail("stack", swarm::refusal(other)),
            None => resolved(stack),
        });
        findings.extend(super::container::unseen(stack));
        let unlisted = unlisted_files(host, name, stack, running).into_iter();
        findings.extend(unlisted.map(|problem| Finding::warn("overrides", problem)));
    }
    findings.extend(facts.snapshot_obstacles.iter().map(|it| Finding::fail("data", it.clone())));
    findings.extend(facts.covers.iter().map(super::snapshots::of_cover));
    findings.extend(facts.references.iter().map(|it| Finding::warn("stack", it.clone())));
    let service = host.config.service(name);
    let unread = service.iter().flat_map(|it| encrypted_env::unread(it, &host.config.repo.dir));
    findings.extend(unread.map(|it| Finding::warn("stack", it)));
    findings.extend(facts.extra_networks.iter().map(|it| Finding::warn("stack", it.clone())));
    findings.extend(facts.broken_checks.iter().map(|it| Finding::warn("verify", it.clone())));
    findings.extend(facts.gaps.iter().map(|(gap, names)| of_gap(*gap, &names.join(", "))));
    findings.extend(super::sites::check(host, name, facts));
    for warning in &facts.exposures {
        let problem = Problem::setup(Cause::ExposesRepository, warning, MOUNT_LESS);
        findings.push(Finding::warn("mounts", problem));
    }
    findings
}

fn of_gap(gap: Gap, names: &str) -> Finding {
    let unchecked =
        format!("no health check and no port to check, so only a crash fails an update: {names}");
    let problem = match gap {
        Gap::PortsOff => {
            return Finding::ok("verify", format!("{unchecked} (verify.ports is off)"));
        }
        Gap::Unchecked => Problem::setup(
            Cause::Unchecked,
            unchecked,
            "add a `healthcheck`, or name a port on which it listens under `expose`",
        ),
        Gap::Unseen => Problem::setup(
            Cause::PortsUnseen,
            format!("verify.ports cannot see the processes of {names}"),
            "run renew on the engine's host, and in a container with `pid: host`",
        ),
        Gap::UnknownHolder => Problem::setup(
            Cause::PortsUnseen,
            format!("verify.ports cannot tell which ports of a shared network belong to {names}"),
            "rely on a `healthcheck` there, or give it a `user` other than root",
        ),
    };
    Finding::warn("verify", problem)
}

fn resolved(StackFacts { project, unset, encrypted, .. }: &StackFacts) -> Finding {
    if let Some(problem) = encrypted {
        return Finding::fail("stack", problem.clone());
    }
    if unset.is_empty() {
        return Finding::ok("stack", format!("project {project} resolves"));
    }
    let message = format!("project {project} has unset variables: {}", unset.join(", "));
    Finding::warn("stack", Problem::setup(Cause::UnsetVariable, message, SET_VARIABLES))
}

/// Finds compose files that are not in the configuration, although containers were created from
/// them or a plain `docker compose up` would read them.
fn unlisted_files(
    host: Host<'_>,
    name: &str,
    stack: &StackFacts,
    running: &[Container],
) -> Vec<Problem> {
    let folder = stack.files.first().and_then(|file| file.parent()).unwrap_or(Path::new("/"));
    let mut in_use = BTreeSet::new();
    for container in running {
        if container.project == stack.project && stack.services.contains(&container.compose_service)
        {
            in_use.extend(files_in_this_clone(container, folder));
        }
    }
    let beside = OVERRIDES.iter().map(|name| real(&folder.join(name)));
    let beside: BTreeSet<PathBuf> = beside.collect();
    // The unused overrides of a discovered folder are reported with their reason.
    let is_chosen = host.config.service(name).is_some_and(|it| host.config.has_chosen_files(it));
    let candidates = if is_chosen { &in_use - &beside } else { &in_use | &beside };
    let models = real(&StateDir::at(&host.config.state_dir).models());
    let (repo, config) = (real(&host.config.repo.dir), host.config.path.display());
    let mut problems = Vec::new();
    for file in candidates {
        let is_listed = stack.files.iter().any(|listed| real(listed) == file);
        if is_listed || !file.is_file() || file.starts_with(&models) {
            continue;
        }
        let usage = match in_use.contains(&file) {
            true => "running containers were created with",
            false => "a plain `docker compose up` also reads",
        };
        let step = match file.strip_prefix(&repo) {
            Ok(relative) => format!("add {}", relative.display()),
            Err(_) => "commit a copy beside the stack's compose file, and add that".to_owned(),
        };
        problems.push(Problem::setup(
            Cause::OverrideUnlisted,
            format!("{usage} {}, which renew does not read", file.display()),
            format!("{step} to the service's compose_files in {config}"),
        ));
    }
    problems
}

/// The compose files of a container. For one from another directory, such as the clone of another
/// tool, a file that the stack's `folder` has too stands for it.
fn files_in_this_clone(container: &Container, folder: &Path) -> Vec<PathBuf> {
    let made_in = container.working_dir.as_deref().map(Path::new);
    let made_in = made_in.filter(|made_in| real(made_in) != real(folder));
    let mut files = Vec::new();
    for (index, file) in container.compose_files().iter().enumerate() {
        match made_in.and_then(|made_in| counterpart(file, made_in, folder)) {
            // `renew compose` passes a decrypted stack in memory.
            _ if file.starts_with("/proc") => {}
            Some(here) if here.is_file() => files.push(real(&here)),
            // The main file has another name here, and is no override.
            Some(_) if index == 0 => {}
            _ => files.push(real(file)),
        }
    }
    files
}

/// The path that is to `folder` what `file` is to `made_in`.
fn counterpart(file: &Path, made_in: &Path, folder: &Path) -> Option<PathBuf> {
    let mut levels = made_in.ancestors().zip(folder.ancestors());
    levels.find_map(|(there, here)| Some(here.join(file.strip_prefix(there).ok()?)))
}
