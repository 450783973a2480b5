//! Makes sure that compose finds the commit's version of every file that a stack names.
//!
//! Compose runs in the export, a private copy of the commit. A relative path stays there, but
//! `env_file: /srv/stacks/shop/app.env` would bypass the export and read the old content in the
//! working tree. So would a path through a link of the host. Before compose resolves a stack, these
//! functions write missing files and point such paths at the export. The mirror is the imitation of
//! the host's root folder in which the export lies. Nothing outside the mirror is changed.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::selection::FILE_BYTES_MAX;
use super::{Export, WriteError};
use renew_base::problem::Problem;
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::fs::{read_bounded, real};
use renew_base::sys::disk::path::{is_yaml, normal};
use renew_base::text::decode::valid_yaml_text;
use renew_clients::git::{EntryKind, Git, TreeEntry};

/// Writes those of the `files` that the export lacks, and applies git's checkout filters to them.
/// Returns true if that changed the export, in which case the new content may name further files.
///
/// # Errors
/// As [`Export::check_inputs`] and [`Export::make`].
pub fn supply(export: &Export, git: &Git<'_>, files: &BTreeSet<PathBuf>) -> Result<bool, Problem> {
    // Compose would skip an optional file in a submodule, and read an absolute path from the host.
    for path in files.iter().flat_map(|file| [export.surroundings.without_alias(file), real(file)])
    {
        if let Ok(inside) = path.strip_prefix(&export.root).or(path.strip_prefix(&export.top)) {
            export.refuse_submodule(inside)?;
        }
    }
    let entries: Vec<_> =
        files.iter().filter_map(|file| file_of_commit(export, file, &export.root)).collect();
    let has_written = export.write_more(git, &entries)?;
    let has_filtered = export.filters.apply_to(git, &entries)?;
    entries.iter().try_for_each(|entry| export.check_readable(entry.path))?;
    Ok(has_filtered || has_written)
}

/// Relinks the mirror wherever a link of the host leads one of the `files` to a file of the commit.
/// Returns true if that changed the mirror.
///
/// # Errors
/// Fails if the mirror cannot be written.
pub fn follow_host_links(export: &Export, files: &BTreeSet<PathBuf>) -> Result<bool, Problem> {
    let mut has_changed = false;
    for file in files {
        let path = export.surroundings.to_host_path(file);
        if let Some((alias, real)) = alias_of_worktree(export, &path) {
            let relinked = export.surroundings.relink(alias, &real);
            has_changed |=
                relinked.map_err(|cause| WriteError::from(cause).into_problem(&export.root))?;
        }
    }
    Ok(has_changed)
}

/// Finds the part of `path` that is another name for a place in the working tree, and returns it
/// with its real path. With `/opt/stacks -> /srv/stacks`, that part of `/opt/stacks/shop/app.env`
/// is `/opt/stacks`. The shortest such part is taken. Returns `None` unless `path` leads to a file
/// of the commit that way.
fn alias_of_worktree<'p>(export: &Export, path: &'p Path) -> Option<(&'p Path, PathBuf)> {
    if path.starts_with(&export.top) || normal(path) != path {
        return None;
    }
    let ancestors: Vec<&Path> = path.ancestors().collect();
    for alias in ancestors.into_iter().rev() {
        let end = match (alias.canonicalize(), alias.read_link()) {
            (Ok(end), _) => end,
            // The commit may bring the target of a dangling link.
            (Err(_), Ok(target)) => real(&alias.parent()?.join(target)),
            (Err(_), Err(_)) => return None,
        };
        if end.starts_with(&export.top) {
            let file = end.join(path.strip_prefix(alias).ok()?);
            return file_of_commit(export, &file, &export.top).map(|_| (alias, end));
        }
    }
    None
}

/// Selects the tracked files that compose would read in the working tree, which still has their
/// old content.
pub fn bypassed(export: &Export, files: &BTreeSet<PathBuf>) -> BTreeSet<PathBuf> {
    let mut bypassed = files.clone();
    bypassed.retain(|file| {
        file_of_commit(export, file, &export.top).is_some() || has_stand_in(export, file)
    });
    bypassed
}

/// Returns true if `file` is a path of the working tree, and the export has a link to a file of the
/// commit in its place. With `encrypted_env`, the export has such a link from `.env` to
/// `.env.sops`.
fn has_stand_in(export: &Export, file: &Path) -> bool {
    let target = export.surroundings.place(file).read_link();
    file.starts_with(&export.top)
        && target.is_ok_and(|target| file_of_commit(export, &target, &export.root).is_some())
}

/// Rewrites the text of the exported `files`, so that each `bypassed` path that is spelled out
/// there leads into the export.
///
/// # Errors
/// Fails if the export cannot be written.
pub fn redirect(
    export: &Export,
    files: &BTreeSet<PathBuf>,
    bypassed: &BTreeSet<PathBuf>,
) -> Result<(), Problem> {
    // Only files of the commit are rewritten; the others are links to the host's own.
    for entry in files.iter().filter_map(|file| file_of_commit(export, file, &export.root)) {
        let place = export.root.join(entry.path);
        let content = read_bounded(&place, FILE_BYTES_MAX).unwrap_or_default();
        // An env file in UTF-16 stays as it is, for compose to refuse.
        let before = match is_yaml(entry.path) {
            true => valid_yaml_text(&content).map(String::from),
            false => String::from_utf8(content).ok(),
        };
        let Some(before) = before else { continue };
        let mut text = before.clone();
        for path in bypassed {
            let mirrored = export.surroundings.place(path);
            text = replace_path(&text, &path.to_string_lossy(), &mirrored.to_string_lossy());
        }
        if text != before && !place.is_symlink() {
            let written = Files::OWN.write(&place, text.as_bytes());
            written.map_err(|cause| WriteError::from(cause).into_problem(&export.root))?;
        }
    }
    Ok(())
}

/// The entry at which `path` ends after links, if it lies below `root` and is no folder.
fn file_of_commit<'e>(export: &'e Export, path: &Path, root: &Path) -> Option<TreeEntry<'e>> {
    let path = export.surroundings.without_alias(path);
    let end = export.links.inside(path.strip_prefix(root).ok()?).ok()?;
    let entry = export.entry(end.to_str()?)?;
    let kinds = [EntryKind::File, EntryKind::Program, EntryKind::LeftOut];
    kinds.contains(&entry.kind).then_some(entry)
}

/// Replaces an absolute path, except where it is the end of a longer one.
pub fn replace_path(text: &str, path: &str, with: &str) -> String {
    let (mut replaced, mut done) = (String::new(), 0);
    for (at, _) in text.match_indices(path) {
        let before = &text[..at];
        let is_start = before.ends_with(|c: char| c.is_whitespace() || "\"'[,=".contains(c));
        if is_start || before.ends_with(":-") {
            replaced.extend([&text[done..at], with]);
            done = at + path.len();
        }
    }
    replaced + &text[done..]
}

#[cfg(test)]
mod tests {
    use super::replace_path;

    #[test]
    fn only_whole_paths_are_replaced() {
        let text = "a: /r/e\nb: ['/r/e',/r/e]\nc: /copy/r/e\nd: ${E:-/r/e}\ne: ${X}/r/e";
        let once = "a: /copy/r/e\nb: ['/copy/r/e',/copy/r/e]\nc: /copy/r/e\nd: ${E:-/copy/r/e}\n\
                    e: ${X}/r/e";
        assert_eq!(replace_path(text, "/r/e", "/copy/r/e"), once);
        assert_eq!(replace_path(once, "/r/e", "/copy/r/e"), once);
    }
}
