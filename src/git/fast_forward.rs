//! Checks that a target is a fast-forward. Moves nothing.

use super::handle::Git;
use crate::problem::{Cause, Problem};

/// Refuses a target that does not descend from the last accepted commit: a replayed old commit, or
/// a rewritten branch. `last` defaults to the commit that is checked out.
///
/// # Errors
/// `not_fast_forward`, or git fails.
pub fn check(git: &Git<'_>, target: &str, last: Option<&str>) -> Result<(), Problem> {
    let last = match last {
        Some(last) => last.to_owned(),
        None => git.check(&["rev-parse", "HEAD"])?.text().trim_end().to_owned(),
    };
    if last == target || git.run(&["merge-base", "--is-ancestor", &last, target])?.ok() {
        return Ok(());
    }
    let how = match (git.commit(&last)?, git.git_dir.join("shallow").exists()) {
        (None, _) => "which this repository no longer has",
        (Some(_), true) => "as far as this shallow repository can tell",
        (Some(_), false) => "so the branch was moved back or rewritten",
    };
    Err(Problem::setup(
        Cause::NotFastForward,
        format!("commit {target} does not build on {last}, the last that was accepted, {how}"),
        format!(
            "push a commit on top of {last} (`git revert` undoes what is unwanted); if the \
             rewrite is wanted, set repo.fast_forward_only to false for one sync"
        ),
    ))
}
