//! A repository for a host that has no remote to clone from. It starts with one commit without
//! files, from which the first push moves the tree like any later one.

use std::path::Path;
use std::time::Duration;

use super::clone::{cannot_make, rename_durably, staging_dir};
use super::discovery::owner_of;
use super::handle::Git;
use super::incoming::PUSHED_REFS;
use super::objects::{Commit, EMPTY_TREES};
use super::settings::check_tree_path;
use crate::problem::Problem;
use crate::sys::exec::Exec;
use crate::sys::files::Files;

/// Creates a git directory in `dir`, completely or not at all.
///
/// # Errors
/// Fails if other users could replace `dir`, or it cannot be written.
pub fn create(dir: &Path, deadline: Duration, exec: &dyn Exec) -> Result<(), Problem> {
    let fail = |cause| cannot_make(dir, &cause);
    if !dir.exists() {
        check_tree_path(dir, None)?;
        Files::OWN.create_dirs(dir).map_err(fail)?;
    }
    let (identity, home) = owner_of(dir)?;
    check_tree_path(dir, identity)?;
    let staging = staging_dir(dir, true, Files::of(identity)).map_err(fail)?;
    let top = staging.path().to_path_buf();
    let git = Git::new(exec, deadline, top.clone(), top.join(".git"), identity, home);
    git.check(&["init", "--quiet", "--template=", "."])?;
    rename_durably(git.files(), &git.git_dir, &dir.join(".git")).map_err(fail)
}

/// Starts `branch` with a blank commit, in a repository where nothing is checked out.
///
/// # Errors
/// When git fails, or the branch exists.
pub fn start_branch(git: &Git<'_>, branch: &str) -> Result<(), Problem> {
    let durably = |args: &[&str]| {
        let done = git.check(args)?;
        Ok::<String, Problem>(done.text().trim().to_owned())
    };
    let (tree, branch) = (durably(&["mktree"])?, format!("refs/heads/{branch}"));
    let id = durably(&["commit-tree", "-m", "Wait for the first push", &tree])?;
    // With this reference the commit is not mistaken for local work.
    durably(&["update-ref", &format!("{PUSHED_REFS}/{id}"), &id])?;
    durably(&["symbolic-ref", "HEAD", &branch])?;
    durably(&["update-ref", &branch, &id, ""]).map(drop)
}

/// Returns true if the commit has no files.
pub fn is_blank(commit: &Commit) -> bool {
    EMPTY_TREES.contains(&commit.tree.as_str())
}
