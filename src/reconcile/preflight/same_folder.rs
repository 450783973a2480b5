//! Keeps a stack from starting for the first time while its folder runs under another project name.
//! Changes nothing.
//!
//! The second copy would begin on empty volumes, and write the same host paths as the first. It starts once
//! `renew accept` has allowed it, or if the configuration declares the other project too.

use std::collections::{BTreeMap, BTreeSet};

use super::lookup::{Candidate, Preflight};
use renew_base::maps::IntoMap;
use renew_base::problem::{Cause, Problem};
use renew_clients::docker::engine::{Container, State};
use renew_core::decide::next_command::NextCommand;
use renew_core::decide::plan::{Refusal, RefusalKind};
use renew_stacks::stack::Stack;
use renew_stacks::stack::same_folder::StackFolder;

/// Another project that runs the stack of a `project`.
pub(super) struct Twin {
    project: String,
    other_project: String,
    /// The folder that it was started in.
    directory: String,
}

impl Twin {
    /// The start beside it, as `renew accept` lists that.
    pub(super) fn refusal(&self) -> Refusal {
        let Twin { project, other_project, directory } = self;
        Refusal {
            kind: RefusalKind::RunsAlready,
            project: project.clone(),
            services: BTreeSet::new(),
            topology: None,
            description: format!(
                "project {project} starts as a second copy of {other_project}, which runs from {directory}"
            ),
            way_out: String::new(),
            fingerprint: fingerprint(project, other_project),
        }
    }
}

/// Reports a twin of the candidate's stack that nobody has accepted.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn check(
    preflight: &Preflight<'_>,
    candidate: &Candidate<'_>,
) -> Result<Option<Problem>, Problem> {
    let mut twins = twins(preflight, candidate.stack)?.into_iter();
    let open = twins.find(|twin| !is_accepted(preflight, &twin.project, &twin.other_project));
    let (Some(twin), Some((_, service))) = (open, preflight.in_pass) else { return Ok(None) };
    let Twin { project, other_project, directory } = twin;
    Ok(Some(Problem::engine(
        Cause::RunsAlready,
        format!(
            "the stack runs already as project {other_project}, from {directory}; project {project} \
             would be a second copy, with volumes of its own"
        ),
        format!(
            "set compose_project_name to {other_project}, which adopts the running containers and their \
             volumes; or if you want both, {} starts the second",
            NextCommand::Accept.command(service)
        ),
    )))
}

/// Returns true if a `project` may start beside the `other` one.
pub(super) fn is_accepted(preflight: &Preflight<'_>, project: &str, other: &str) -> bool {
    preflight.observation.record.accepted.contains(&fingerprint(project, other))
}

/// Finds the undeclared projects that run a `stack`, unless that has started under its own name before.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn twins(preflight: &Preflight<'_>, stack: &Stack) -> Result<Vec<Twin>, Problem> {
    let (observation, project) = (preflight.observation, stack.project());
    let mut released = observation.record.services();
    let has_started = observation.containers.iter().any(|it| it.project == project)
        || released.any(|(key, version)| key.project == project && !version.is_job());
    let (Some((cx, _)), Some(main_file), false) =
        (preflight.in_pass, stack.spec.files.first(), has_started)
    else {
        return Ok(Vec::new());
    };
    let images = stack.model().services().map(|(name, declared)| {
        (name.clone(), (!declared.has_build()).then(|| stack.model().image(name, declared)))
    });
    let folder = StackFolder { top: preflight.worktree_root, main_file, images: images.into_map() };
    // The first starts of a round share one list of the host.
    let (clients, engine) = (preflight.clients, preflight.clients.engine()?);
    let poll = clients.round.earlier_poll(clients.clock);
    let containers = match &poll {
        Some(poll) => poll.all_containers(engine)?,
        None => preflight.running()?,
    };
    let mut by_project: BTreeMap<&str, Vec<&Container>> = BTreeMap::new();
    for container in containers {
        // The former name of a renamed project has a refusal of its own.
        let is_own = container.project == project
            || observation.record.projects.contains_key(&container.project);
        if !is_own
            && !preflight.is_leaving(&container.id)
            && folder.images.contains_key(&container.compose_service)
            && folder.runs(&engine.with_image_name(container.clone())?)
        {
            by_project.entry(&container.project).or_default().push(container);
        }
    }
    by_project.retain(|_, containers| !containers.iter().any(|it| cx.is_declared(&it.key())));
    let mut twins = Vec::new();
    for (other_project, containers) in by_project {
        for container in containers {
            // The shared list may be half a minute old.
            let seen = engine.inspect(&container.id)?;
            if seen.is_some_and(|seen| seen.has_process() || seen.state == State::Restarting) {
                twins.push(Twin {
                    project: project.to_owned(),
                    other_project: other_project.to_owned(),
                    directory: container.working_dir.clone().unwrap_or_default(),
                });
                break;
            }
        }
    }
    Ok(twins)
}

fn fingerprint(project: &str, other_project: &str) -> String {
    format!("{} {project} beside {other_project}", RefusalKind::RunsAlready.name())
}
