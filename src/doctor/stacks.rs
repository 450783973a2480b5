//! Compares the resolved stacks with the containers that run.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::finding::{Finding, Host};
use crate::config::disk::OVERRIDES;
use crate::config::risks::MOUNT_LESS;
use crate::docker::engine::Container;
use crate::docker::swarm;
use crate::problem::{Cause, Problem, SET_VARIABLES};
use crate::reconcile::{ServiceFacts, StackFacts};
use crate::state::StateDir;
use crate::sys::fs::real;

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
            Ok(facts) => of_service(host, &facts, &running),
            Err(problem) => vec![Finding::fail("stack", problem)],
        };
        findings.extend(found.into_iter().map(|finding| finding.about(&name)));
    }
    findings
}

fn of_service(host: Host<'_>, facts: &ServiceFacts, running: &[Container]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for stack in &facts.stacks {
        findings.push(match swarm::stacks(running).get(stack.project.as_str()) {
            Some(other) => Finding::fail("stack", swarm::refusal(other)),
            None => resolved(stack),
        });
        let unlisted = unlisted_files(host, stack, running).into_iter();
        findings.extend(unlisted.map(|problem| Finding::warn("overrides", problem)));
    }
    for warning in &facts.exposures {
        let problem = Problem::setup(Cause::ExposesRepository, warning, MOUNT_LESS);
        findings.push(Finding::warn("mounts", problem));
    }
    findings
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
fn unlisted_files(host: Host<'_>, stack: &StackFacts, running: &[Container]) -> Vec<Problem> {
    let mut in_use = BTreeSet::new();
    for container in running {
        if container.project == stack.project && stack.services.contains(&container.compose_service)
        {
            // `renew compose` passes a decrypted stack in memory.
            let files = container.compose_files().into_iter();
            in_use.extend(files.filter(|file| !file.starts_with("/proc")).map(|file| real(&file)));
        }
    }
    let folder = stack.files.first().and_then(|file| file.parent()).unwrap_or(Path::new("/"));
    let beside = OVERRIDES.iter().map(|name| real(&folder.join(name)));
    let candidates: BTreeSet<PathBuf> = beside.chain(in_use.iter().cloned()).collect();
    let models = real(&StateDir::at(&host.config.state_dir).models());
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
        problems.push(Problem::setup(
            Cause::OverrideUnlisted,
            format!("{usage} {}, which renew does not read", file.display()),
            format!("add it to compose_files in {}", host.config.path.display()),
        ));
    }
    problems
}
