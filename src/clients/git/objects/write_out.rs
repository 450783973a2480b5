//! Writes parts of a commit into a private folder, with the content and the modes of a checkout.
//! Never touches the working tree.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use super::attributes::Attributes;
use super::listing::{EntryKind, Listing, TreeEntry};
use crate::git::handle::Git;
use crate::git::worktree::filtered::ATTRIBUTES;
use crate::git::worktree::unsupported::{POINTER_BYTES_MAX, Unsupported, is_pointer};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::beneath::Beneath;
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::fs::read_bounded;
use renew_base::sys::exec::Redirect;

/// A larger file goes from git straight to the disk.
const IN_MEMORY_BYTES_MAX: u64 = 4 << 20;

/// Writes everything at and below `paths` of a tree into the new folder `root`. Leaves out what a
/// sparse checkout does, and each regular file that `is_unused`.
///
/// # Errors
/// Fails if git cannot read or convert a file, or the folder cannot be written.
pub fn write_out(
    git: &Git<'_>,
    tree: &str,
    listing: &Listing,
    paths: &BTreeSet<String>,
    is_unused: &dyn Fn(&str) -> bool,
    root: &Path,
) -> Result<(), Problem> {
    let unwritable = |cause: io::Error| {
        let message = format!("cannot write the sources to {}: {cause}", root.display());
        Problem::setup(Cause::Export, message, "free space there, or make it writable")
    };
    let entries = select(listing, paths);
    let mut beneath = Beneath::create(root).map_err(unwritable)?;
    let of_kind = |kinds: &[EntryKind]| -> Vec<TreeEntry<'_>> {
        entries.iter().copied().filter(|entry| kinds.contains(&entry.kind)).collect()
    };
    let (folders, mut files) =
        (of_kind(&[EntryKind::Folder]), of_kind(&[EntryKind::File, EntryKind::Program]));
    files.retain(|file| !is_unused(file.path));
    folders.iter().try_for_each(|it| beneath.folder(it.path.as_ref())).map_err(unwritable)?;

    let attributes = Attributes::of(git, tree, files.iter().map(|it| it.path.as_ref()).collect())?;
    let converted = converted(&attributes)?;
    let (alone, together): (Vec<_>, Vec<_>) =
        files.iter().partition(|it| it.size > IN_MEMORY_BYTES_MAX || converted.contains(it.path));
    git.contents(&together, |entry, content| {
        beneath.plain_file(entry.path.as_ref(), content).map_err(unwritable)
    })?;
    alone
        .iter()
        .try_for_each(|entry| write_converted(&attributes, entry, &root.join(entry.path)))?;

    // An image gets these modes, so they must not depend on the umask.
    Files::OWN.set_mode(root, 0o755).map_err(unwritable)?;
    for entry in folders.iter().chain(&files) {
        let mode = if entry.kind == EntryKind::File { 0o644 } else { 0o755 };
        Files::OWN.set_mode(&root.join(entry.path), mode).map_err(unwritable)?;
    }
    git.contents(&of_kind(&[EntryKind::Link]), |entry, target| {
        let target = String::from_utf8_lossy(target);
        beneath.link(entry.path.as_ref(), Path::new(&*target)).map_err(unwritable)
    })
}

/// The entries at and below `paths` and the folders above them, each folder before its content.
fn select<'l>(listing: &'l Listing, paths: &BTreeSet<String>) -> Vec<TreeEntry<'l>> {
    let mut entries = Vec::new();
    for path in paths.iter().map(Path::new) {
        match path.parent() {
            Some(_) => entries.extend(listing.within(path)),
            None => entries.extend(listing.entries()),
        }
        entries.extend(path.ancestors().filter_map(|above| listing.entry(above.to_str()?)));
    }
    entries.sort_by_key(|entry| entry.path);
    entries.dedup();
    entries
}

/// The paths that a checkout changes: by a filter, an encoding or its line endings.
fn converted(attributes: &Attributes<'_>) -> Result<BTreeSet<String>, Problem> {
    let found = attributes.look_up(&[&["eol"], ATTRIBUTES].concat())?;
    let words: Vec<&str> = found.split('\0').collect();
    let records = words.as_chunks().0.iter();
    let set = records.filter(|[_, _, value]| !["unspecified", "unset", "lf"].contains(value));
    Ok(set.map(|&[path, ..]| path.to_owned()).collect())
}

fn write_converted(
    attributes: &Attributes<'_>,
    entry: &TreeEntry<'_>,
    place: &Path,
) -> Result<(), Problem> {
    let to = Redirect::OutputTo(place.to_path_buf());
    if !attributes.convert(entry.path.as_ref(), entry.oid, Some(to))?.ok() {
        return Err(Unsupported::Filter(entry.path.to_owned()).problem());
    }
    match read_bounded(place, POINTER_BYTES_MAX) {
        Ok(content) if is_pointer(&content) => {
            Err(Unsupported::LargeFile(entry.path.to_owned()).problem())
        }
        Ok(_) | Err(_) => Ok(()),
    }
}
