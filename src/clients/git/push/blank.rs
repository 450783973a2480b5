//! A repository for a host that has no remote to clone from. It starts with one commit without
//! files, from which the first push moves the tree like any later one.

use std::path::Path;
use std::time::Duration;

use super::incoming::PUSHED_REFS;
use crate::git::discovery::owner_of;
use crate::git::handle::Git;
use crate::git::objects::object_format::ObjectFormat;
use crate::git::objects::{Commit, EMPTY_TREES};
use crate::git::remote::clone::{cannot_make, rename_durably, staging_dir};
use crate::git::settings::check_tree_path;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Files;
use renew_base::sys::exec::Exec;

/// Creates a git directory in `dir`, completely or not at all.
///
/// # Errors
/// Fails if other users could replace `dir`, or it cannot be written.
pub fn create(
    format: ObjectFormat,
    dir: &Path,
    deadline: Duration,
    exec: &dyn Exec,
) -> Result<(), Problem> {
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
    format.init(&git)?;
    rename_durably(git.files(), &git.git_dir, &dir.join(".git")).map_err(fail)
}

/// Gives a repository that has never had a file another format. A plan or a refused push leaves
/// such a one. Git cannot convert it, so it is made anew. The old git directory moves into the new
/// one, in case a person has written settings there.
///
/// # Errors
/// `bad_pack` if the repository has another format and is in use; or as [`create`].
pub fn adapt(git: &Git<'_>, format: ObjectFormat) -> Result<(), Problem> {
    let present = ObjectFormat::of(git)?;
    if present == format {
        return Ok(());
    }
    if !is_unused(git)? {
        let top = git.top.display();
        return Err(Problem::setup(
            Cause::BadPack,
            format!(
                "the pushed repository uses {}, and {top} uses {}",
                format.name(),
                present.name()
            ),
            "git cannot mix the two: push from a clone of the repository that this host has",
        ));
    }
    let fail = |cause| cannot_make(&git.top, &cause);
    let staging = staging_dir(&git.top, true, git.files()).map_err(fail)?;
    let fresh = git.relocated(staging.path());
    format.init(&fresh)?;
    git.files().rename(&git.git_dir, &fresh.git_dir.join("renew-replaced")).map_err(fail)?;
    rename_durably(git.files(), &fresh.git_dir, &git.git_dir).map_err(fail)
}

/// Returns true for a plain repository without a remote, whose index and commits have no files.
fn is_unused(git: &Git<'_>) -> Result<bool, Problem> {
    let trees = git.check(&["log", "--all", "--max-count=2", "--format=%T"])?.text();
    Ok((trees.is_empty() || EMPTY_TREES.contains(&trees.trim()))
        && git.git_dir == git.top.join(".git")
        && git.check(&["remote"])?.stdout.is_empty()
        && git.check(&["ls-files"])?.stdout.is_empty())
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
