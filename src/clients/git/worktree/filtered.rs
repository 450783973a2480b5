//! Files that git converts on checkout, by filters (git-crypt, sops, transcrypt), encodings or
//! keywords. Writes nothing.

use std::collections::BTreeMap;
use std::ffi::OsStr;

use super::moves::Move;
use crate::git::handle::Git;
use crate::git::objects::attributes::Attributes;
use crate::git::objects::listing::TreeEntry;
use crate::git::objects::{Blob, Commit, SUBMODULE, attributes};
use renew_base::maps::IntoMap;
use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::sys::disk::fs::Stamp;

/// The attributes that convert a file on checkout (gitattributes(5)). Line endings do not matter to
/// the programs that read an export.
pub(in crate::git) const ATTRIBUTES: &[&str] = &["filter", "working-tree-encoding", "ident"];

/// Substrings that suggest one of [`ATTRIBUTES`] in an attributes file.
const SIGNS: &[&str] = &["filter", "encoding", "ident"];

/// The treatment of the filter of large file storage in a search for failing filters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::git) enum LfsFilter {
    Tried,
    Skipped,
}

/// No file with attributes is larger.
const ATTRIBUTES_BYTES_MAX: u64 = 1 << 20;

/// Returns true if `attributes`, or the repository's `info/attributes`, may convert files.
pub fn may_filter(git: &Git<'_>, attributes: &[u8]) -> bool {
    let own = git.files().read(&git.git_dir.join("info/attributes"), ATTRIBUTES_BYTES_MAX);
    let own = own.unwrap_or_default();
    let texts = [attributes, &own].map(String::from_utf8_lossy);
    texts.iter().any(|text| SIGNS.iter().any(|sign| text.contains(sign)))
}

/// The stamp of the attributes that no commit has.
pub fn attributes_stamp(git: &Git<'_>) -> Stamp {
    Stamp::of(&git.git_dir.join("info/attributes"))
}

/// The stamps of git's settings, which name the programs of filters.
pub fn settings_stamps(git: &Git<'_>) -> Vec<Stamp> {
    git.config_files().iter().map(|file| Stamp::of(file)).collect()
}

/// Returns the converted content of each of `files` that git converts on checkout, or `None` if its
/// filter fails or hangs. Skips files in large file storage.
///
/// # Errors
/// When git cannot be run.
pub fn contents(
    git: &Git<'_>,
    tree: &str,
    files: &BTreeMap<&str, TreeEntry<'_>>,
) -> Result<BTreeMap<String, Option<Vec<u8>>>, Problem> {
    let attributes = Attributes::of(git, tree, files.keys().map(OsStr::new).collect())?;
    let found = attributes.look_up(ATTRIBUTES)?;
    let words: Vec<&str> = found.split('\0').collect();
    let filters = words.as_chunks().0.iter().filter(|[_, name, _]| *name == "filter");
    let filters: BTreeMap<&str, &str> = filters.map(|&[path, _, value]| (path, value)).into_map();
    let (mut contents, mut hanging) = (BTreeMap::new(), Vec::new());
    for path in changed(&found) {
        let Some(entry) = files.get(path) else { continue };
        // A filter that hangs costs its deadline once, and not for each of its files.
        if hanging.contains(&filters.get(path)) {
            contents.insert(path.to_owned(), None);
            continue;
        }
        let content = match attributes.convert(path.as_ref(), entry.oid, None) {
            Ok(done) => done.ok().then_some(done.stdout),
            Err(problem) if problem.cause == Cause::GitTimeout => {
                hanging.push(filters.get(path));
                None
            }
            Err(problem) => return Err(problem),
        };
        contents.insert(path.to_owned(), content);
    }
    Ok(contents)
}

/// Like [`failing`], but starts no process unless the root attributes suggest filters or an
/// attributes file moves.
pub(super) fn failing_if_declared<'m>(
    git: &Git<'_>,
    target: &Commit,
    moving: &[&'m Move],
) -> Result<Vec<&'m Move>, Problem> {
    let there = git.files().read(&git.top.join(attributes::FILE), ATTRIBUTES_BYTES_MAX);
    let comes = moving.iter().any(|change| change.path.ends_with(attributes::FILE));
    match comes || may_filter(git, &there.unwrap_or_default()) {
        true => failing(git, target, moving, LfsFilter::Skipped),
        false => Ok(Vec::new()),
    }
}

/// Returns the moving paths whose filter fails on the target's content.
pub(super) fn failing<'m>(
    git: &Git<'_>,
    target: &Commit,
    moving: &[&'m Move],
    storage: LfsFilter,
) -> Result<Vec<&'m Move>, Problem> {
    let coming = moving.iter().filter_map(|change| Some((*change, change.to.as_ref()?)));
    let coming: Vec<(&Move, &Blob)> = coming.filter(|(_, to)| to.mode != SUBMODULE).collect();
    if coming.is_empty() {
        return Ok(Vec::new());
    }
    let paths = coming.iter().map(|(change, _)| &*change.name).collect();
    let attributes = Attributes::of(git, &target.tree, paths)?;
    let found = attributes.look_up(&["filter"])?;
    let values = found.split('\0').skip(2).step_by(3);
    let mut failing = Vec::new();
    for ((change, to), filter) in coming.into_iter().zip(values) {
        let is_storage = filter == "lfs" && storage == LfsFilter::Skipped;
        if is_storage || ["unspecified", "unset"].contains(&filter) {
            continue;
        }
        match attributes.convert(&change.name, &to.oid, None) {
            Ok(done) if !done.ok() => failing.push(change),
            Err(problem) if problem.trouble == Trouble::Interrupted => return Err(problem),
            // The filter hangs.
            Err(problem) if problem.cause == Cause::GitTimeout => failing.push(change),
            // Too much output is no failure: a checkout writes it straight to disk.
            Ok(_) | Err(_) => {}
        }
    }
    Ok(failing)
}

/// Parses records of `PATH\0ATTRIBUTE\0VALUE\0` into the paths that have an attribute set.
pub fn changed(found: &str) -> Vec<&str> {
    let words: Vec<&str> = found.split('\0').collect();
    let mut paths: Vec<&str> = Vec::new();
    for [path, _, value] in words.as_chunks().0 {
        let set = !matches!(*value, "unspecified" | "unset" | "lfs");
        if set && paths.last() != Some(path) {
            paths.push(path);
        }
    }
    paths
}

#[cfg(test)]
mod tests {
    use super::changed;

    #[test]
    fn files_with_a_filter_are_found() {
        let found = "a\0filter\0crypt\0a\0ident\0set\0b\0filter\0lfs\0b\0ident\0unspecified\0\
                     c d\0working-tree-encoding\0UTF-16\0e\0filter\0unset\0";
        assert_eq!(changed(found), ["a", "c d"]);
        assert!(changed("").is_empty());
    }
}
