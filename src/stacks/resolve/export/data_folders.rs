//! Extends an export to the whole commit, and links each folder of data in it as a whole.
//!
//! Suppose that git has `shop/data/.gitkeep`, and that 200,000 uploads lie beside it. To lay that folder
//! out would take a link for each. But if git's files there are as the commit has them, one link to the
//! real folder shows the same. It is replaced by a real folder if a stack names something in it after all.
//!
//! A program could delete the real files through that link, while it deletes only links in a folder that is
//! laid out. So it gets no link to a folder that it may name.
//!
//! A folder with a file that compose or a shell may take for its input is never linked. Such a file has to
//! come from the commit, whatever a container writes meanwhile.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use super::selection::{FILE_BYTES_MAX, Selection, is_exportable, is_yaml_or_env};
use super::{Export, WriteError, is_folder};
use renew_base::problem::Problem;
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::fs::text_or_empty;
use renew_clients::git::worktree::worktree_hash;
use renew_clients::git::{EntryKind, Git, TreeEntry};

/// With more untracked entries than this, a folder is worth the comparison.
const LINKS_MAX: usize = 64;

/// Writes all remaining files of an `export`, because the program with this `command` may read any of them.
///
/// # Errors
/// As [`Export::make`].
pub fn complete(export: &Export, git: &Git<'_>, command: &str) -> Result<(), Problem> {
    export.write_more(git, &link(export, git)?)?;
    export.write_more(git, &named_by(export, command)).map(drop)
}

/// Makes the stack that is being resolved depend on the whole commit, and writes every file that compose may
/// read. In a large repository, the search for those files starts from the names in `selection`.
///
/// # Errors
/// As [`Export::make`], or compose may read too many files.
pub fn widen(
    export: &Export,
    git: &Git<'_>,
    selection: &dyn Fn() -> Selection,
) -> Result<(), Problem> {
    export.trail.note_all();
    if !export.is_wide.get() {
        let (folders, others): (Vec<_>, _) = link(export, git)?.into_iter().partition(is_folder);
        export.write_more(git, &folders)?;
        export.write_selected(git, others, selection())?;
        export.is_wide.set(true);
    }
    Ok(())
}

/// Links the folders of data that are not laid out yet. Returns the entries of the commit outside them.
fn link<'e>(export: &'e Export, git: &Git<'_>) -> Result<Vec<TreeEntry<'e>>, Problem> {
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

/// The entries of the linked folders that a program may name: in its `command`, or in a file that is named
/// there, and so on. A pattern such as `*/*` names all.
fn named_by<'e>(export: &'e Export, command: &str) -> Vec<TreeEntry<'e>> {
    let (top, untracked) = (&export.top, export.untracked.borrow());
    let untracked = untracked.iter().filter_map(|real| real.strip_prefix(top).ok()?.to_str());
    let (mut linked, mut files): (Vec<_>, Vec<_>) =
        untracked.partition(|path| export.listing.entry(path).is_some());
    if linked.is_empty() {
        return Vec::new();
    }
    files.extend(export.listing.entries().filter(is_exportable).map(|entry| entry.path));
    let (mut names, mut texts, mut names_all) =
        (Selection::default(), vec![command.to_owned()], false);
    while !texts.is_empty() {
        for text in texts.drain(..) {
            names.add_names(&text);
            names_all |= text.contains("*/");
        }
        let named = files.extract_if(.., |path| names.includes(path));
        texts.extend(named.map(|path| text_or_empty(&export.root.join(path), FILE_BYTES_MAX)));
    }
    linked.retain(|folder| names_all || names.includes(folder));
    linked.into_iter().flat_map(|folder| export.listing.within(folder.as_ref())).collect()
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
