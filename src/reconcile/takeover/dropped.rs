//! Adopts the compose services that git has dropped between the commit from which a stack was started
//! and the target. Changes no container.
//!
//! renew removes only what it has deployed or adopted. Suppose that the checked-out commit declares
//! `admin`, and a pushed one does not. `admin` then becomes part of the first release, so that its
//! removal is a change like any other: it can wait for approval, and a rollback undoes it. A
//! container that the checked-out commit does not run was added by hand, and is left alone.

use std::collections::BTreeSet;

use super::old_folder::StartedFrom;
use super::origin::Origin;
use super::{StackTakeover, find_unrecorded};
use crate::config::Service;
use crate::decide::plan::ServiceKey;
use crate::docker::engine::Container;
use crate::git::Commit;
use crate::problem::{Problem, Trouble};
use crate::reconcile::context::Context;
use crate::reconcile::observe::sharing::Joins;
use crate::stacks::source::target::may_deploy;
use crate::stacks::source::unmoved::Unmoved;
use crate::stacks::stack::{Stack, Stacks};
use crate::state::Record;
use crate::state::repository::commits;

/// Adds those compose services to the first `record` of a service.
///
/// # Errors
/// Fails if the engine or git does not answer, or renew is asked to stop.
pub fn adopt(
    cx: &Context<'_>,
    service: &Service,
    stacks: &Stacks,
    record: &mut Record,
    joins: &mut Joins<'_>,
) -> Result<(), Problem> {
    for stack in &stacks.list {
        let mut tried = BTreeSet::from([cx.target.id.clone()]);
        let mut undeclared = cx.clients.engine()?.containers(stack.project())?;
        undeclared.retain(|container| !stacks.declares_in(&container.key()));
        let mut candidates = Vec::new();
        for container in &undeclared {
            let commit = checked_out_for(cx, record, container)?;
            candidates.extend(commit.map(|commit| Candidate { key: container.key(), commit }));
        }
        for Candidate { commit, .. } in &candidates {
            if !tried.insert(commit.id.clone()) {
                continue;
            }
            let Some(older) = stack_at(cx, service, stacks, stack, commit)? else { continue };
            let mut found = find_unrecorded(cx, &older.stack, record, joins)?;
            found.retain(|unrecorded| {
                let key = ServiceKey::new(older.stack.project(), &unrecorded.name);
                candidates.iter().any(|it| it.key == key && it.commit.id == commit.id)
            });
            if found.is_empty() {
                continue;
            }
            let takeover = StackTakeover {
                cx,
                service,
                stacks,
                unmoved: Unmoved::default(),
                target: Origin::new(cx, older.stack, older.declared, &commit.id, &found)?,
                others: Vec::new(),
                on_disk: None,
            };
            let project = record.projects.entry(stack.project().to_owned()).or_default();
            for unrecorded in &found {
                let entry = takeover.record_of(unrecorded)?;
                project.services.extend(entry.map(|entry| (unrecorded.name.clone(), entry)));
            }
            for (name, hash) in &takeover.target.declared.topology {
                project.topology.entry(name.clone()).or_insert_with(|| hash.clone());
            }
            record
                .paths
                .extend(Stacks::new(vec![takeover.target.stack], stacks.env.clone()).paths());
            record.commit.clone_from(&commit.id);
            (record.release, record.newest_release) = (1, 1);
        }
    }
    Ok(())
}

/// A compose service that the target does not run, with the commit that may declare it.
struct Candidate {
    key: ServiceKey,
    commit: Commit,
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
