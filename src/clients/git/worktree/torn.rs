//! Finds the files that a power cut has torn: their names reached the disk, and their content did not.
//! Changes nothing.
//!
//! Only the other hosts or a `pre_script` can delay the recreation of a container that has such a file, and
//! `renew plan` does not foresee it. Crashes of the damaged container do not count against a probation; those of
//! the new one do.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::moves::Move;
use super::partial_checkout::is_beginning_of;
use crate::git::handle::Git;
use crate::git::objects::Blob;
use renew_base::problem::Problem;

/// The kernel writes a file back in pages of this size, or a multiple of it.
const PAGE_BYTES: u64 = 4096;

/// The whole paths of the torn files among `differences`. Such a file is empty, or ends after a whole page of its
/// content. A version that one of the `commits` has is not torn, but only behind the target.
///
/// # Errors
/// When git fails.
pub fn among(
    git: &Git<'_>,
    differences: &[Move],
    commits: impl FnOnce() -> BTreeSet<String>,
) -> Result<Vec<PathBuf>, Problem> {
    let mut suspects: Vec<(&Move, &Blob, u64)> = Vec::new();
    for change in differences.iter().filter(|it| it.changes_file() && !it.path.contains('\n')) {
        let blob = change.to.as_ref().or(change.indexed.as_ref());
        if let Some(blob) = blob.filter(|blob| blob.is_file())
            && !change.is_formerly_tracked
            && change.written.is_none()
            && change
                .seen
                .and_then(|it| it.file_bytes)
                .is_none_or(|it| it.is_multiple_of(PAGE_BYTES))
            && let Ok(meta) = git.top.join(&change.name).symlink_metadata()
            && meta.is_file()
            && meta.len().is_multiple_of(PAGE_BYTES)
        {
            suspects.push((change, blob, meta.len()));
        }
    }
    let commits = if suspects.is_empty() { BTreeSet::new() } else { commits() };
    let mut torn = Vec::new();
    for (Move { name, path, .. }, blob, bytes) in suspects {
        let versions: String = commits.iter().map(|id| format!("{id}:{path}\n")).collect();
        let sizes = ["cat-file", "--batch-check=%(objectsize)"];
        let sizes = git.check_with_input(&sizes, Some(versions.into_bytes()))?.text();
        let is_committed = sizes.lines().any(|size| size.parse() == Ok(bytes));
        if !is_committed && is_beginning_of(git, Path::new(name), blob) {
            torn.push(git.top.join(name));
        }
    }
    Ok(torn)
}
