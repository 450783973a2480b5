//! Opens an existing working tree. Changes nothing.

use std::fs;
use std::path::Path;
use std::time::Duration;

use super::discovery::{find, owner_of};
use super::handle::Git;
use super::settings;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::exec::Exec;

/// Finds the working tree that `dir` lies in. Starts no process, unless its configuration includes
/// another.
///
/// # Errors
/// When `dir` is missing or in no working tree; or when others could make root's git run programs
/// and the tree cannot be read as another user.
pub fn open<'a>(dir: &Path, deadline: Duration, exec: &'a dyn Exec) -> Result<Git<'a>, Problem> {
    let real = fs::canonicalize(dir).map_err(|cause| {
        Problem::setup(
            Cause::RepoMissing,
            format!("cannot open repo.dir {}: {cause}", dir.display()),
            "clone the repository there, or correct repo.dir",
        )
    })?;
    let (top, git_dir) = find(&real).ok_or_else(|| {
        Problem::setup(
            Cause::NotARepository,
            format!("{} is not in a git working tree", real.display()),
            "clone the repository there, or correct repo.dir",
        )
    })?;
    let (identity, home) = owner_of(&top)?;
    let base = real.strip_prefix(&top).unwrap_or(&real).to_path_buf();
    let git = Git { base, ..Git::new(exec, deadline, top, git_dir, identity, home) };
    match settings::check(&git, dir) {
        Ok(()) => Ok(git),
        Err(problem) => settings::open_distrusted(git, problem),
    }
}
