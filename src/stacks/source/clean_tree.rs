//! Recognises a working tree that is clean and up to date, if possible without a git process.
//! Moves nothing.

use crate::config::Config;
use crate::git;
use crate::git::worktree::fingerprint;
use crate::git::{Commit, Git, TreePosition};
use crate::state::StateDir;
use crate::state::repository::clean_tree::CleanTree;
use crate::state::repository::{clean_tree, commits, written_files};
use crate::sys::time::clock::Clock;

/// Returns the position of a working tree that is untouched since [`remember`], or that
/// `git status` shows as clean and up to date. The tree id comes from the state.
pub fn position(config: &Config, state: &StateDir, git: &Git<'_>) -> Option<TreePosition> {
    let (remote, branch) = (&config.repo.remote, &config.repo.branch);
    // Read the state first: without it, or with a written file, running `git status` is useless.
    let (id, tree) = commits::head(state).filter(|_| written_files::load(state).is_empty())?;
    let head = Commit { id, tree };
    let is_untouched = clean_tree::load(state, &head.id).is_some_and(|clean| {
        fingerprint::take(git, remote, branch, &head, &clean.paths) == clean.fingerprint
    });
    let is_clean =
        is_untouched || git::worktree::status::settled_commit(git, remote, branch)? == head.id;
    is_clean.then(|| at(head, branch))
}

/// Stores the fingerprint of a tree that has arrived at `commit`. That happens once for a commit,
/// so that a settled pass writes nothing.
pub fn remember(
    config: &Config,
    state: &StateDir,
    git: &Git<'_>,
    commit: &Commit,
    clock: &dyn Clock,
) {
    let (remote, branch) = (&config.repo.remote, &config.repo.branch);
    if git.distrust().is_some() || clean_tree::load(state, &commit.id).is_some() {
        return;
    }
    let own_files = fingerprint::take(git, remote, branch, commit, &[]);
    let Some(paths) = fingerprint::paths(git) else { return };
    let taken = fingerprint::take(git, remote, branch, commit, &paths);
    // A write during this pause is seen by git, and a later one changes the fingerprint.
    clock.sleep(fingerprint::RESOLUTION);
    let is_clean = git::worktree::position::read(git, remote, branch) == Ok(at(commit.clone(), branch))
        && git::worktree::differences::list(git, commit).is_ok_and(|moves| moves.is_empty())
        // Otherwise the paths may be those of another index.
        && fingerprint::take(git, remote, branch, commit, &[]) == own_files;
    let clean = CleanTree { commit: commit.id.clone(), paths, fingerprint: taken };
    if is_clean && let Err(problem) = clean_tree::save(state, &clean) {
        log::debug!("{problem}");
    }
}

fn at(head: Commit, branch: &str) -> TreePosition {
    let branch = format!("refs/heads/{branch}");
    TreePosition { upstream: Some(head.clone()), head, before: None, branch }
}
