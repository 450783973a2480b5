//! Checks that a target is a fast-forward. Moves nothing.

use super::handle::Git;
use super::push::outgoing::WORKING_TREE_TRAILER;
use renew_base::problem::{Cause, Problem};

/// Refuses a target that does not descend from the last accepted commit: a replayed old commit, or
/// a rewritten branch. `last_accepted` defaults to the commit that is checked out.
///
/// # Errors
/// `not_fast_forward`, or git fails.
pub fn check(git: &Git<'_>, target: &str, last_accepted: Option<&str>) -> Result<(), Problem> {
    let last_accepted = match last_accepted {
        Some(id) => id.to_owned(),
        None => git.check(&["rev-parse", "HEAD"])?.text().trim_end().to_owned(),
    };
    if is_ancestor(git, &last_accepted, target)? {
        return Ok(());
    }
    let how = match (git.commit(&last_accepted)?, git.git_dir.join("shallow").exists()) {
        (None, _) => "which this repository no longer has",
        (Some(_), true) => "as far as this shallow repository can tell",
        (Some(_), false) => "so the branch was moved back or rewritten",
    };
    Err(Problem::setup(
        Cause::NotFastForward,
        format!(
            "commit {target} does not build on {last_accepted}, the last that was accepted, {how}"
        ),
        format!(
            "push a commit on top of {last_accepted} (`git revert` undoes what is unwanted); if the \
             rewrite is wanted, set repo.fast_forward_only to false for one sync"
        ),
    ))
}

/// Like [`check`], for a pushed target. Nothing builds on the snapshot of a working tree, so after
/// one a target may instead build on its parent, provided that it is not older than the snapshot.
///
/// # Errors
/// As [`check`].
pub fn check_push(git: &Git<'_>, target: &str, last: &str) -> Result<(), Problem> {
    let Err(problem) = check(git, target, Some(last)) else { return Ok(()) };
    let show = |format: &str, id: &str| {
        let done = git.run(&["show", "-s", "--no-show-signature", format, id, "--"])?;
        Ok::<String, Problem>(done.text().trim().to_owned())
    };
    if show("--format=%b", last)? != WORKING_TREE_TRAILER {
        return Err(problem);
    }
    let parent = show("--format=%P", last)?;
    let [new, old] = [show("--format=%ct", target)?, show("--format=%ct", last)?];
    let succeeds = parent != target
        && (parent.is_empty() || is_ancestor(git, &parent, target)?)
        && new.parse::<u64>().ok() >= old.parse().ok();
    let resolution = "that is a pushed working tree: make a new commit on top of the one that it \
                      started from (`git commit --allow-empty` will do), and push again";
    if succeeds { Ok(()) } else { Err(problem.with_resolution(resolution.to_owned())) }
}

/// Returns true if `descendant` is `ancestor` or builds on it.
///
/// # Errors
/// When git cannot be run.
pub fn is_ancestor(git: &Git<'_>, ancestor: &str, descendant: &str) -> Result<bool, Problem> {
    Ok(ancestor == descendant
        || git.run(&["merge-base", "--is-ancestor", ancestor, descendant])?.ok())
}
