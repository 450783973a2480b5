//! Reads the end of a large file of a commit. Changes nothing.
//!
//! Git stores a changed file as a difference, and holds both versions in memory to print it. So the copy in
//! the working tree is read wherever it is the same.

use super::listing::TreeEntry;
use crate::git::handle::Git;
use crate::git::worktree::worktree_hash;
use renew_base::maps::IntoMap;
use renew_base::problem::Problem;

const BYTES: u64 = 64 << 10;

/// The last 64 KiB of a file, as text.
pub fn read(git: &Git<'_>, entry: TreeEntry<'_>) -> Result<String, Problem> {
    match in_working_tree(git, entry) {
        Some(bytes) => Ok(String::from_utf8_lossy(&bytes).into_owned()),
        None => git.tail_of(&["cat-file", "blob", entry.oid]),
    }
}

fn in_working_tree(git: &Git<'_>, entry: TreeEntry<'_>) -> Option<Vec<u8>> {
    let path = git.top.join(entry.path);
    path.symlink_metadata().ok().filter(|file| file.len() == entry.size)?;
    // The index lacks the files of submodules.
    let is_same = is_unchanged_in_index(git, entry)
        || worktree_hash::matches(git, &[(entry.path, entry.oid)].into_map()) == Ok(true);
    is_same.then(|| git.files().read_end(&path, BYTES).ok())?
}

/// Git lists a modified file twice, and one whose edits it ignores with another letter (git-ls-files(1)).
fn is_unchanged_in_index(git: &Git<'_>, entry: TreeEntry<'_>) -> bool {
    let listed = git.check(&["ls-files", "-v", "--stage", "--modified", "--", entry.path]);
    let text = listed.map(|done| done.text()).unwrap_or_default();
    let words = Vec::from_iter(text.split(' '));
    text.lines().count() == 1 && matches!(words[..], ["H", _, oid, ..] if oid == entry.oid)
}
