//! Checks out thousands of paths, at a cost that grows only with their number.
//!
//! `git checkout` compares each of its paths with each entry of the index. The commands here take plain
//! names, but work from an index. They get a scratch one, so that the real index is still written last,
//! which `partial_checkout` relies on.

use std::path::PathBuf;

use super::index::{self, names_feed, push_entry};
use super::moves::Move;
use crate::git::handle::Git;
use crate::git::objects::Commit;
use renew_base::problem::Problem;

/// Up to this number of paths, the single process of `git checkout` is quicker.
pub(super) const PATHSPECS_MAX: usize = 500;

/// Brings files and index to the target in the paths of these `changes`.
pub(super) fn check_out(git: &Git<'_>, changes: &[&Move], target: &Commit) -> Result<(), Problem> {
    let (mut going, mut entries, nothing) = (Vec::new(), Vec::new(), "0".repeat(target.id.len()));
    for Move { name, to, indexed, .. } in changes {
        match (to, indexed) {
            (Some(to), _) => push_entry(&mut entries, &to.mode, &to.oid, name),
            (None, indexed) => {
                indexed.iter().for_each(|it| push_entry(&mut going, &it.mode, &it.oid, name));
                push_entry(&mut entries, "0", &nothing, name);
            }
        }
    }
    let scratch = ScratchIndex::new(git);
    // Each file in this index is deleted, so it must not be one that a killed run has left.
    scratch.git.check(&["read-tree", "--empty"])?;
    index::update(&scratch.git, going)?;
    index::remove_all_files(&scratch.git, target)?;
    scratch.git.check(&["read-tree", &target.id])?;
    let coming = changes.iter().filter(|it| it.to.is_some()).map(|it| it.name.as_os_str());
    let args = ["checkout-index", "--force", "-z", "--stdin"];
    scratch.git.check_with_input(&args, Some(names_feed(coming)))?;
    index::update(git, entries)?;
    // Only this gives the entries their sizes and times. Without those they are slower to compare, not wrong.
    git.run(&["update-index", "-q", "--ignore-submodules", "--refresh"]).map(drop)
}

/// An index beside the real one. It is removed on drop.
struct ScratchIndex<'a> {
    git: Git<'a>,
    path: PathBuf,
}

impl<'a> ScratchIndex<'a> {
    fn new(git: &Git<'a>) -> ScratchIndex<'a> {
        let mut scratch = ScratchIndex { git: git.clone(), path: git.git_dir.join("renew-index") };
        scratch.git.env.push(("GIT_INDEX_FILE".to_owned(), scratch.path.clone()));
        // A killed run may have left it locked.
        scratch.remove();
        scratch
    }

    fn remove(&self) {
        for path in [self.path.clone(), self.path.with_extension("lock")] {
            let _ = self.git.files().remove(&path);
        }
    }
}

impl Drop for ScratchIndex<'_> {
    fn drop(&mut self) {
        self.remove();
    }
}
