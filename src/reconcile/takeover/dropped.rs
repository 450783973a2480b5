//! Finds the compose services that git has dropped between the commit from which a stack was started
//! and the target, for the takeover to adopt. Changes nothing.
//!
//! renew removes only what it has deployed or adopted. Suppose that the checked-out commit declares
//! `admin`, and a pushed one does not. `admin` then becomes part of the first release, so that its
//! removal is a change like any other: it can wait for approval, and a rollback undoes it. A
//! container that the checked-out commit does not run was added by hand, and is left alone.
//!
//! The folder of the container may be gone, or its commit may not resolve. Then the container counts
//! as started from what the branch declared when it was created.

use std::collections::BTreeSet;

use super::old_folder::StartedFrom;
use super::origin::{COMMITS_MAX, Origin, defining_files};
use crate::context::Context;
use renew_base::problem::{Problem, Trouble};
use renew_clients::docker::engine::Container;
use renew_clients::git::Commit;
use renew_core::config::Service;
use renew_core::state::Record;
use renew_core::state::repository::commits;
use renew_stacks::source::target::may_deploy;
use renew_stacks::stack::{Stack, Stacks};

/// A stack at an earlier commit, with those of its compose services that the target does not run.
pub struct Dropped {
    /// The stack at that commit. No container has been compared with it.
    pub origin: Origin,
    /// The names of the compose services.
    pub names: BTreeSet<String>,
}

/// Finds the dropped compose services of a `stack` that have containers.
///
/// # Errors
/// Fails if the engine or git does not answer, or renew is asked to stop.
pub fn find(
    cx: &Context<'_>,
    service: &Service,
    stacks: &Stacks,
    stack: &Stack,
    record: &Record,
) -> Result<Vec<Dropped>, Problem> {
    let mut all: Vec<Dropped> = Vec::new();
    for container in cx.clients.engine()?.containers(stack.project())? {
        if stacks.declares_in(&container.key()) {
            continue;
        }
        let checked_out = checked_out_for(cx, record, &container)?;
        if checked_out.as_ref().is_some_and(|it| it.id == cx.target.id) {
            continue;
        }
        for commit in checked_out.into_iter().chain(versions_before(cx, stack, &container)?) {
            if let Some(known) = all.iter_mut().find(|it| it.origin.commit == commit.id) {
                known.names.insert(container.compose_service);
                break;
            } else if let Some(origin) = stack_at(cx, service, stacks, stack, &commit)? {
                all.push(Dropped { origin, names: BTreeSet::from([container.compose_service]) });
                break;
            }
        }
    }
    for Dropped { origin, names } in &mut all {
        names.retain(|name| origin.declared.services.contains_key(name));
    }
    all.retain(|it| it.origin.stack.project() == stack.project() && !it.names.is_empty());
    Ok(all)
}

/// The commit that was checked out where a container was started, if that is known.
fn checked_out_for(
    cx: &Context<'_>,
    record: &Record,
    container: &Container,
) -> Result<Option<Commit>, Problem> {
    match StartedFrom::of(cx, container)? {
        StartedFrom::OtherClone(commit) => return Ok(Some(commit)),
        StartedFrom::Unknown => return Ok(None),
        StartedFrom::WorkingTree => {}
    }
    // Other services may have moved the branch since `init` has seen the removal.
    if record.approvals.inherited.contains(&container.key())
        && let Some(first) = commits::first_head(&cx.state)
    {
        return cx.git.commit(&first);
    }
    let position = cx.worktree.position();
    Ok(Some(position.before.unwrap_or(position.head)))
}

/// The last commits that changed a stack before a container was created, newest first.
fn versions_before(
    cx: &Context<'_>,
    stack: &Stack,
    container: &Container,
) -> Result<Vec<Commit>, Problem> {
    let Some(created) = container.created else { return Ok(Vec::new()) };
    let Some(head) = cx.git.last_before(&cx.target.id, created)? else { return Ok(Vec::new()) };
    cx.git.last_changes(&head, &defining_files(stack), COMMITS_MAX)
}

/// The stack at a commit, unless that may not be deployed or does not resolve.
fn stack_at(
    cx: &Context<'_>,
    service: &Service,
    stacks: &Stacks,
    stack: &Stack,
    commit: &Commit,
) -> Result<Option<Origin>, Problem> {
    // Where commits must be signed, only a commit that a sync would accept is given to compose.
    if !cx.trusts_tree() && may_deploy(cx.config, cx.git, commit, None).is_err() {
        return Ok(None);
    }
    match Origin::at(cx, service, stack, &stacks.env, commit, &[]) {
        Err(problem) if problem.trouble == Trouble::Interrupted => Err(problem),
        found => Ok(found.inspect_err(|problem| log::debug!("{problem}")).ok()),
    }
}
