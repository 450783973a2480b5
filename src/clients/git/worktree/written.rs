//! Finds the tracked files that have been written on this host, and says how each stands to a commit.
//! Changes nothing in the repository.
//!
//! Suppose that git has an empty `acme.json`, and that a proxy has stored its certificates there. Two
//! questions decide what becomes of that file.
//!
//! *Which version was put there last?* The index knows if git has written the file itself. But the entry of
//! a file that stays behind is set to the target, so that it shows as modified. Such an entry has no size
//! and no time, and then the releases that mount the file know better.
//!
//! *Has it been written?* It has if it differs from what git itself wrote there. Otherwise it may only stay
//! behind while its change waits, or have come with a pull by hand. But then some commit of the remote has that
//! content at that path. Commits that were made on this host prove nothing, since `git commit -a` takes the
//! certificates along.
//!
//! A file that the target replaces is always looked up in that way. An old image may have copied an earlier
//! version there, and to replace that loses nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};

use super::differences::parse_raw;
use super::memo::Memo;
use super::moves::{Move, Written, memo_of};
use super::{index, torn, untracking, worktree_hash};
use crate::git::handle::Git;
use crate::git::objects::attributes::Attributes;
use crate::git::objects::{Blob, Commit, attributes};
use crate::git::push::incoming::PUSHED_REFS;
use renew_base::problem::Problem;

/// The largest grown file that is looked up in the history. Each run reads it while its change waits.
const LOOKED_UP_BYTES_MAX: u64 = 64 << 20;

/// What the releases have from git.
#[derive(Default)]
pub struct Released {
    /// Pairs of a mounted path and its id. That of a folder is the id of a tree.
    pub mounts: BTreeSet<(String, ReleasedId)>,
    /// The commits by whose attributes git has converted those files.
    pub commits: BTreeSet<String>,
}

/// The id of a mounted file or folder.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReleasedId {
    pub oid: String,
    pub is_program: bool,
}

type VersionsByPath = BTreeMap<String, Vec<Blob>>;

/// A content that a path has, or has had.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct FileContent {
    path: String,
    oid: String,
}

/// A file with the id of its content, on disk or in the index.
struct HashedFile<'m> {
    change: &'m Move,
    oid: String,
}

/// Returns true for a tracked regular file that differs from the commit. Starts no process.
pub fn is_possible(git: &Git<'_>, change: &Move) -> bool {
    change.changes_file()
        && change.indexed.as_ref().is_some_and(Blob::is_file)
        && change.name == *change.path
        && (change.seen.is_some_and(|seen| seen.file_bytes.is_some())
            || git.top.join(&change.name).symlink_metadata().is_ok_and(|meta| meta.is_file()))
}

/// Finds those of the `suspects` that have been written, each with the version that was put there last. They are
/// a part of all `differences` to `target`. A file that a power cut has torn does not count, nor one that git may
/// not read.
///
/// # Errors
/// When git fails.
pub fn find(
    git: &Git<'_>,
    target: &Commit,
    suspects: &[&Move],
    differences: &[Move],
    released: &Released,
) -> Result<BTreeMap<String, (Written, Blob)>, Problem> {
    let mut question = format!("written {}", String::from_iter(released.commits.iter().cloned()));
    question.extend(
        released.mounts.iter().map(|(path, id)| format!("\0{path}\0{} {}", id.oid, id.is_program)),
    );
    // Only the answer that none is written is kept.
    let memo = memo_of(git, &target.id, &question, suspects.iter().copied());
    if let Some(()) = memo.as_ref().and_then(Memo::recall) {
        return Ok(BTreeMap::new());
    }
    let checked_out = index::checked_out(git, suspects.iter().map(|it| it.name.as_os_str()))?;
    let released_versions = released_versions(git, suspects, released)?;
    let history = History { git, target, released_versions };
    let mut written_files = with_content_not_from_git(&history, suspects, &checked_out)?;
    for commit in released.commits.iter().filter(|it| **it != target.id) {
        let only_converted = history.paths_converted_by(commit, &written_files)?;
        written_files.retain(|change| !only_converted.contains(&change.path));
    }

    let mut checked_out_files = Vec::new();
    for change in &written_files {
        if let Some(blob) = checked_out_version(change, &checked_out) {
            checked_out_files.push(HashedFile { change, oid: blob.oid.clone() });
        }
    }
    let paths_put_by_git = history.committed_paths(&checked_out_files)?;

    let removed = untracking::removed(git, differences);
    let mut found = BTreeMap::new();
    for change in written_files {
        let last_put = match paths_put_by_git.contains(&change.path) {
            true => change.indexed.as_ref(),
            false => history.last_released_version(change).or(change.indexed.as_ref()),
        };
        let Some(last_put) = last_put else { continue };
        let written = match &change.to {
            Some(in_target) if in_target == last_put => Written::Kept,
            None if removed.contains_key(&change.path) => Written::Removed,
            Some(_) | None => Written::Contested,
        };
        found.insert(change.path.clone(), (written, last_put.clone()));
    }
    memo.filter(|_| found.is_empty()).inspect(|memo| memo.keep(&()));
    Ok(found)
}

/// The indexed version of a file, if git itself wrote that to the disk.
fn checked_out_version<'m>(
    change: &'m Move,
    checked_out: &BTreeMap<OsString, u64>,
) -> Option<&'m Blob> {
    change.indexed.as_ref().filter(|_| checked_out.contains_key(&change.name))
}

/// Selects the files whose content git has not brought, and which is not the beginning of git's either.
fn with_content_not_from_git<'m>(
    history: &History<'_>,
    suspects: &[&'m Move],
    checked_out: &BTreeMap<OsString, u64>,
) -> Result<Vec<&'m Move>, Problem> {
    let (grown, to_hash): (Vec<&Move>, Vec<&Move>) =
        suspects.iter().partition(|change| is_known_to_be_written(history.git, change));
    let (mut uncommitted, mut to_look_up) = (Vec::new(), Vec::new());
    for file in hash_files(history, &to_hash, checked_out)? {
        match is_changed_since_checkout(&file, checked_out) {
            true => uncommitted.push(file.change),
            false => to_look_up.push(file),
        }
    }
    let committed = history.committed_paths(&to_look_up)?;
    for file in to_look_up {
        if !committed.contains(&file.change.path) {
            uncommitted.push(file.change);
        }
    }

    let differences = Vec::from_iter(uncommitted.iter().copied().cloned());
    let torn = torn::among(history.git, &differences, BTreeSet::new)?;
    uncommitted.retain(|change| !torn.contains(&history.git.top.join(&change.name)));
    Ok([grown, uncommitted].concat())
}

/// Hashes the files on disk, and leaves out those that cannot be read.
fn hash_files<'m>(
    history: &History<'_>,
    changes: &[&'m Move],
    checked_out: &BTreeMap<OsString, u64>,
) -> Result<Vec<HashedFile<'m>>, Problem> {
    let (mut hashed, mut to_read) = (Vec::new(), Vec::new());
    for change in changes {
        // Line endings and filters are judged by the version that the file most likely is.
        let expected = checked_out_version(change, checked_out)
            .or(history.released_versions_of(&change.path).first())
            .or(change.indexed.as_ref());
        if let Some(hash) = &change.on_disk
            && expected == change.to.as_ref()
        {
            hashed.push(HashedFile { change, oid: hash.oid.clone() });
        } else if let Some(expected) = expected {
            to_read.push((change.name.as_os_str(), expected));
        }
    }
    let mut hashes = worktree_hash::hash_paths(history.git, &to_read)?;
    for change in changes {
        if let Some(hash) = hashes.remove(change.name.as_os_str()) {
            hashed.push(HashedFile { change, oid: hash.oid });
        }
    }
    Ok(hashed)
}

/// Returns true if git has checked a file out, it now has other content, and the target brings none.
fn is_changed_since_checkout(file: &HashedFile<'_>, checked_out: &BTreeMap<OsString, u64>) -> bool {
    let Some(version) = checked_out_version(file.change, checked_out) else { return false };
    version.oid != file.oid && !is_replaced(file.change)
}

/// Returns true for a file that has grown, and is not worth reading.
fn is_known_to_be_written(git: &Git<'_>, change: &Move) -> bool {
    let meta = || git.top.join(&change.name).symlink_metadata();
    change.has_grown
        && !(is_replaced(change) && meta().is_ok_and(|it| it.len() <= LOOKED_UP_BYTES_MAX))
}

/// Returns true if the target has another version of a file than the index.
fn is_replaced(change: &Move) -> bool {
    change.to.is_some() && change.to != change.indexed
}

/// Looks up the `suspects` in what the releases have mounted.
fn released_versions(
    git: &Git<'_>,
    suspects: &[&Move],
    released: &Released,
) -> Result<VersionsByPath, Problem> {
    let paths = BTreeSet::from_iter(suspects.iter().map(|change| change.path.as_str()));
    let mut versions = VersionsByPath::new();
    for (mounted, ReleasedId { oid, is_program }) in &released.mounts {
        let folder = format!("{mounted}/");
        if paths.contains(mounted.as_str()) {
            versions.entry(mounted.clone()).or_default().push(Blob::file(oid, *is_program));
        } else if paths.iter().any(|path| path.starts_with(&folder)) {
            // The tree is gone after a new clone of a rewritten branch. The index has to do then.
            let listed = git.run(&["ls-tree", "--full-tree", "-r", "-z", oid])?;
            for (name, blob) in files_of_tree(&listed.text()) {
                let path = format!("{folder}{name}");
                if paths.contains(path.as_str()) {
                    versions.entry(path).or_default().push(blob);
                }
            }
        }
    }
    Ok(versions)
}

/// Records of `<mode> <type> <oid>\t<path>\0`.
pub fn files_of_tree(text: &str) -> impl Iterator<Item = (&str, Blob)> {
    text.split_terminator('\0').filter_map(|record| {
        let (fields, name) = record.split_once('\t')?;
        let [mode, _, oid] = fields.split(' ').collect::<Vec<_>>()[..] else { return None };
        Some((name, Blob::new(mode, oid)))
    })
}

/// The versions that have come to this host by git.
struct History<'a> {
    git: &'a Git<'a>,
    target: &'a Commit,
    released_versions: VersionsByPath,
}

impl History<'_> {
    fn released_versions_of(&self, path: &str) -> &[Blob] {
        self.released_versions.get(path).map_or(&[], Vec::as_slice)
    }

    /// Of several releases, the first to have the target's version has moved the file for all.
    fn last_released_version(&self, change: &Move) -> Option<&Blob> {
        let versions = self.released_versions_of(&change.path);
        versions.iter().find(|it| Some(*it) == change.to.as_ref()).or(versions.last())
    }

    /// Returns the paths that had the given content in some commit. Mostly the target or a release has it, or
    /// else git does not know it at all. Only the rest is searched for.
    fn committed_paths(&self, files: &[HashedFile<'_>]) -> Result<BTreeSet<String>, Problem> {
        let (mut committed, mut to_search) = (BTreeSet::new(), BTreeSet::new());
        for HashedFile { change, oid } in files {
            let path = change.path.clone();
            let mut known_versions = change.to.iter().chain(self.released_versions_of(&path));
            if known_versions.any(|blob| blob.oid == *oid) {
                committed.insert(path);
            } else {
                to_search.insert(FileContent { path, oid: oid.clone() });
            }
        }
        self.retain_existing_objects(&mut to_search)?;
        if to_search.is_empty() {
            return Ok(committed);
        }
        let paths = Vec::from_iter(to_search.iter().map(|content| content.path.as_str()));
        for content in to_search.intersection(&self.past_contents_of(&paths)?) {
            committed.insert(content.path.clone());
        }
        Ok(committed)
    }

    /// Returns those `files` that are a released version as the attributes of an earlier `commit` convert it. A
    /// hash does not show that once the filter or the line endings have changed.
    fn paths_converted_by(
        &self,
        commit: &str,
        files: &[&Move],
    ) -> Result<BTreeSet<String>, Problem> {
        let files = Vec::from_iter(files.iter().filter(|change| !change.has_grown));
        let names = Vec::from_iter(files.iter().map(|change| change.name.as_os_str()));
        let mut converted = BTreeSet::new();
        if !attributes::differ(self.git, commit, &self.target.id, &names)? {
            return Ok(converted);
        }
        let attributes = Attributes::of(self.git, commit, names)?;
        for Move { path, name, .. } in files {
            for version in self.released_versions_of(path) {
                let conversion = attributes.convert(name, &version.oid, None)?;
                let bytes_max = conversion.stdout.len() as u64 + 1;
                let on_disk = self.git.files().read(&self.git.top.join(name), bytes_max);
                if conversion.ok() && on_disk.is_ok_and(|content| content == conversion.stdout) {
                    converted.insert(path.clone());
                }
            }
        }
        Ok(converted)
    }

    /// Keeps the contents for which git has an object. A partial clone would ask its remote for the others.
    fn retain_existing_objects(&self, contents: &mut BTreeSet<FileContent>) -> Result<(), Problem> {
        if contents.is_empty() || self.git.is_partial() {
            return Ok(());
        }
        let oid_lines: String = contents.iter().flat_map(|it| [it.oid.as_str(), "\n"]).collect();
        let args = ["cat-file", "--batch-check=%(objectname)"];
        let output = self.git.check_with_input(&args, Some(oid_lines.into_bytes()))?.text();
        let existing = BTreeSet::from_iter(output.lines());
        contents.retain(|content| existing.contains(content.oid.as_str()));
        Ok(())
    }

    /// Lists all that these paths have held: before the target, in pushes, and on the branches of the remote,
    /// also before those were rewritten.
    fn past_contents_of(&self, paths: &[&str]) -> Result<BTreeSet<FileContent>, Problem> {
        let former_tips = self.git.run(&["rev-list", "--walk-reflogs", "--remotes"])?.stdout;
        let pushed_refs = format!("--glob={PUSHED_REFS}");
        let rev_list = ["rev-list", "--full-history", "--ignore-missing", "--stdin", "--remotes"];
        let diff_tree =
            "diff-tree --stdin -r -m --root --raw -z --no-abbrev --no-renames --no-commit-id --";
        let mut contents = BTreeSet::new();
        for chunk in paths.chunks(index::PATHS_MAX) {
            let args = [&rev_list[..], &[&pushed_refs, &self.target.id, "--"], chunk].concat();
            let commits = self.git.check_with_input(&args, Some(former_tips.clone()))?.stdout;
            let args =
                Vec::from_iter(diff_tree.split(' ').chain(chunk.iter().copied()).map(OsStr::new));
            for line in parse_raw(&self.git.check_with_input(&args, Some(commits))?.stdout) {
                let path = line.name.to_string_lossy().into_owned();
                contents.insert(FileContent { path, oid: line.new.oid });
            }
        }
        Ok(contents)
    }
}
