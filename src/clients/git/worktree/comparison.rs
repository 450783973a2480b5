//! A comparison of the working tree with its commit that one pass hands to the next. Runs no git.

use super::fingerprint;
use super::moves::Move;
use super::position::TreePosition;
use crate::git::handle::Git;

/// The paths that still differ from the fetched commit, which the branch has followed.
pub struct Comparison {
    pub position: TreePosition,
    pub differences: Vec<Move>,
    /// The fingerprint of git's own files.
    own_files: String,
}

impl Comparison {
    /// Returns `None` if the branch is not at the fetched commit, or a path is more than out of date.
    pub fn new(
        git: &Git<'_>,
        remote: &str,
        branch: &str,
        position: &TreePosition,
        differences: &[Move],
    ) -> Option<Comparison> {
        let is_plain = |change: &Move| !change.cannot_move() && !change.is_formerly_tracked;
        let has_followed = position.upstream.as_ref() == Some(&position.head);
        (has_followed && !git.follows_submodules() && differences.iter().all(is_plain)).then(|| {
            let own_files = fingerprint::take(git, remote, branch, &position.head, &[]);
            Comparison { position: position.clone(), differences: differences.to_vec(), own_files }
        })
    }

    /// Returns true if no git has changed the index, the branches, the settings or the objects since.
    pub fn is_undisturbed(&self, git: &Git<'_>, remote: &str, branch: &str) -> bool {
        fingerprint::take(git, remote, branch, &self.position.head, &[]) == self.own_files
    }
}
