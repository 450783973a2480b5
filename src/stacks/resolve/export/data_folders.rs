//! Links a folder of data into an export as a whole.
//!
//! Suppose that git has `shop/data/.gitkeep`, and that 200,000 uploads lie beside it. To lay that folder
//! out would take a link for each. But if git's files there are as the commit has them, one link to the
//! real folder shows the same. It is replaced by a real folder if a stack names something in it after all.
//!
//! A folder with a file that compose or a shell may take for its input is never linked. Such a file has to
//! come from the commit, whatever a container writes meanwhile.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use super::selection::is_yaml_or_env;
use super::{Export, WriteError};
use renew_base::problem::Problem;
use renew_base::sys::disk::files::Files;
use renew_clients::git::worktree::worktree_hash;
use renew_clients::git::{EntryKind, Git, TreeEntry};

/// With more untracked entries than this, a folder is worth the comparison.
const LINKS_MAX: usize = 64;

/// Links the folders of data that are not laid out yet. Returns the entries of the commit outside them.
pub(super) fn link<'e>(export: &'e Export, git: &Git<'_>) -> Result<Vec<TreeEntry<'e>>, Problem> {
    let (mut outside, mut linked) = (Vec::new(), Vec::<&str>::new());
    for entry in export.listing.entries() {
        let path = Path::new(entry.path);
        if linked.iter().any(|folder| path.starts_with(folder)) {
            continue;
        }
        let is_open = entry.kind == EntryKind::Folder && !export.folders.borrow().contains(path);
        if is_open && export.root.join(path).is_symlink() {
            linked.push(entry.path);
        } else if is_open && is_crowded(export, path) && shows_the_commit(export, git, path) {
            link_folder(export, path)
                .map_err(|it| WriteError::from(it).into_problem(&export.root))?;
            linked.push(entry.path);
        } else {
            outside.push(entry);
        }
    }
    Ok(outside)
}

/// Removes the link in the place of a `folder` that is about to be laid out, if there is one.
pub(super) fn unlink(export: &Export, folder: &Path) -> io::Result<()> {
    let (real, place) = (export.top.join(folder), export.root.join(folder));
    if place.read_link().is_ok_and(|target| target == real) {
        Files::OWN.remove(&place)?;
        export.untracked.borrow_mut().retain(|it| *it != real);
    }
    Ok(())
}

fn link_folder(export: &Export, folder: &Path) -> io::Result<()> {
    export.lay_out(folder.parent().unwrap_or(folder))?;
    Files::OWN.link(&export.top.join(folder), &export.root.join(folder))?;
    export.untracked.borrow_mut().push(export.top.join(folder));
    Ok(())
}

fn is_crowded(export: &Export, folder: &Path) -> bool {
    let present = fs::read_dir(export.top.join(folder)).into_iter().flatten().flatten();
    let mut untracked = present.filter(|it| !export.tracked.has(&folder.join(it.file_name())));
    untracked.nth(LINKS_MAX).is_some()
}

/// Returns true if a real `folder` is what a checkout of the commit would make of it, and has only data.
fn shows_the_commit(export: &Export, git: &Git<'_>, folder: &Path) -> bool {
    let mut files = BTreeMap::new();
    for entry in export.listing.within(folder).filter(|it| it.kind != EntryKind::Folder) {
        let is_input = is_yaml_or_env(entry.path) || entry.path.ends_with(".sh");
        if entry.kind != EntryKind::File || is_input {
            return false;
        }
        files.insert(entry.path, entry.oid);
    }
    export.tracked.count_below(folder) == files.len()
        && files.keys().all(|file| export.tracked.has(file.as_ref()))
        && !export.formerly_tracked.keys().any(|path| path.starts_with(folder))
        && !export.state_dir.starts_with(export.top.join(folder))
        && worktree_hash::matches(git, &files).unwrap_or(false)
}
