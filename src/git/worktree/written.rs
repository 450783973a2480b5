//! Finds the tracked files that have been written on this host, and says how each stands to a commit.
//! Changes nothing.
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

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};

use super::differences::parse_raw;
use super::moves::{Move, Written};
use super::{index, torn, untracking, worktree_hash};
use crate::git::handle::Git;
use crate::git::objects::attributes::Attributes;
use crate::git::objects::{Blob, Commit, attributes};
use crate::git::push::incoming::PUSHED_REFS;
use crate::problem::Problem;

/// What the releases have from git.
#[derive(Default)]
pub(crate) struct Released {
    /// Pairs of a mounted path and its id. That of a folder is the id of a tree.
    pub mounts: BTreeSet<(String, ReleasedId)>,
    /// The commits by whose attributes git has converted those files.
    pub commits: BTreeSet<String>,
}

/// The id of a mounted file or folder.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ReleasedId {
    pub oid: String,
    pub is_program: bool,
}

/// Some versions of each of some paths.
type Versions = BTreeMap<String, Vec<Blob>>;

/// The content of a path: the path, and an object id.
type Content = (String, String);

/// Returns true for a tracked regular file that differs from the commit. Starts no process.
pub(crate) fn is_possible(git: &Git<'_>, change: &Move) -> bool {
    change.changes_file()
        && change.indexed.as_ref().is_some_and(Blob::is_file)
        && change.name == *change.path
        && git.top.join(&change.name).symlink_metadata().is_ok_and(|meta| meta.is_file())
}

/// Finds those of the `suspects` that have been written, each with the version that was put there last. They are
/// a part of all `differences` to `target`. A file that a power cut has torn does not count, nor one that git may
/// not read.
///
/// # Errors
/// When git fails.
pub(crate) fn find(
    git: &Git<'_>,
    target: &Commit,
    suspects: &[&Move],
    differences: &[Move],
    released: &Released,
) -> Result<BTreeMap<String, (Written, Blob)>, Problem> {
    let checked_out = index::checked_out(git, suspects.iter().map(|it| it.name.as_os_str()))?;
    let history = History { git, target, released: released_versions(git, suspects, released)? };
    let mut written = with_own_content(&history, suspects, &checked_out)?;
    for commit in released.commits.iter().filter(|it| **it != target.id) {
        let converted = history.converted_by(commit, &written)?;
        written.retain(|change| !converted.contains(&change.path));
    }

    let mut indexed = Vec::new();
    for change in written.iter().filter(|it| checked_out.contains_key(&it.name)) {
        indexed.extend(change.indexed.as_ref().map(|blob| (*change, blob.oid.clone())));
    }
    let put_by_git = history.committed(&indexed)?;

    let removed = untracking::removed(git, differences);
    let mut found = BTreeMap::new();
    for Move { path, to, indexed, .. } in written {
        let released = history.released.get(path).filter(|_| !put_by_git.contains(path));
        // Of several releases, the first to have the target's version has moved the file for all.
        let released =
            released.and_then(|all| all.iter().max_by_key(|it| Some(*it) == to.as_ref()));
        let Some(last) = released.or(indexed.as_ref()) else { continue };
        let written = match to {
            Some(to) if to == last => Written::Kept,
            None if removed.contains_key(path) => Written::Removed,
            Some(_) | None => Written::Contested,
        };
        found.insert(path.clone(), (written, last.clone()));
    }
    Ok(found)
}

/// Selects the files whose content git has not brought, and which is not the beginning of git's either. Git
/// itself wrote the indexed version of those that are `checked_out`.
fn with_own_content<'m>(
    history: &History<'_>,
    suspects: &[&'m Move],
    checked_out: &BTreeMap<OsString, u64>,
) -> Result<Vec<&'m Move>, Problem> {
    let (mut written, to_read): (Vec<&Move>, Vec<&Move>) =
        suspects.iter().partition(|change| change.has_grown);
    let put_by_git = |change: &'m Move| {
        change.indexed.as_ref().filter(|_| checked_out.contains_key(&change.name))
    };
    let (mut contents, mut unread) = (Vec::new(), Vec::new());
    for change in &to_read {
        // Line endings and filters are judged by the version that the file most likely is.
        let released = history.released.get(&change.path).and_then(|all| all.first());
        let expected = put_by_git(change).or(released).or(change.indexed.as_ref());
        match &change.on_disk {
            Some(file) if expected == change.to.as_ref() => {
                contents.push((*change, file.oid.clone()))
            }
            Some(_) | None => unread.extend(expected.map(|blob| (change.name.as_os_str(), blob))),
        }
    }
    let mut hashes = worktree_hash::hash_paths(history.git, &unread)?;
    for change in to_read {
        contents.extend(hashes.remove(change.name.as_os_str()).map(|file| (change, file.oid)));
    }

    let (rewritten, doubtful): (Vec<_>, Vec<_>) =
        contents.into_iter().partition(|(change, oid)| {
            put_by_git(change)
                .is_some_and(|put| change.to.iter().chain([put]).all(|it| it.oid != *oid))
        });
    let committed = history.committed(&doubtful)?;
    let mut own = Vec::from_iter(rewritten.iter().chain(&doubtful).map(|(change, _)| *change));
    own.retain(|change| !committed.contains(&change.path));
    let torn =
        torn::among(history.git, &Vec::from_iter(own.iter().copied().cloned()), BTreeSet::new)?;
    written.extend(own.into_iter().filter(|it| !torn.contains(&history.git.top.join(&it.name))));
    Ok(written)
}

/// Looks up the `suspects` in what the releases have mounted.
fn released_versions(
    git: &Git<'_>,
    suspects: &[&Move],
    released: &Released,
) -> Result<Versions, Problem> {
    let paths = BTreeSet::from_iter(suspects.iter().map(|change| change.path.as_str()));
    let mut versions = Versions::new();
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
pub(in crate::git) fn files_of_tree(text: &str) -> impl Iterator<Item = (&str, Blob)> {
    text.split_terminator('\0').filter_map(|record| {
        let (head, name) = record.split_once('\t')?;
        let [mode, _, oid] = head.split(' ').collect::<Vec<_>>()[..] else { return None };
        Some((name, Blob::new(mode, oid)))
    })
}

/// The versions that have come to this host by git.
struct History<'a> {
    git: &'a Git<'a>,
    target: &'a Commit,
    released: Versions,
}

impl History<'_> {
    /// Returns the paths that had the given content in some commit. Mostly the target or a release has it, or
    /// else git does not know it at all. Only the rest is searched for.
    fn committed(&self, sought: &[(&Move, String)]) -> Result<BTreeSet<String>, Problem> {
        let (mut committed, mut doubtful) = (BTreeSet::new(), BTreeSet::new());
        for (Move { path, to, .. }, oid) in sought {
            let mut usual = to.iter().chain(self.released.get(path).into_iter().flatten());
            match usual.any(|blob| blob.oid == *oid) {
                true => committed.insert(path.clone()),
                false => doubtful.insert((path.clone(), oid.clone())),
            };
        }
        self.retain_stored(&mut doubtful)?;
        if !doubtful.is_empty() {
            let found =
                self.contents_of(&Vec::from_iter(doubtful.iter().map(|(path, _)| &**path)))?;
            committed.extend(doubtful.intersection(&found).map(|(path, _)| path.clone()));
        }
        Ok(committed)
    }

    /// Returns those `files` that are a released version as the attributes of an earlier `commit` convert it. A
    /// hash does not show that once the filter or the line endings have changed.
    fn converted_by(&self, commit: &str, files: &[&Move]) -> Result<BTreeSet<String>, Problem> {
        let files = Vec::from_iter(files.iter().filter(|change| !change.has_grown));
        let names = Vec::from_iter(files.iter().map(|change| change.name.as_os_str()));
        let mut converted = BTreeSet::new();
        if !attributes::differ(self.git, commit, &self.target.id, &names)? {
            return Ok(converted);
        }
        let attributes = Attributes::of(self.git, commit, names)?;
        for Move { path, name, .. } in files {
            for version in self.released.get(path).into_iter().flatten() {
                let put = attributes.convert(name, &version.oid, None)?;
                let found =
                    self.git.files().read(&self.git.top.join(name), put.stdout.len() as u64 + 1);
                if put.ok() && found.is_ok_and(|content| content == put.stdout) {
                    converted.insert(path.clone());
                }
            }
        }
        Ok(converted)
    }

    /// Keeps the contents for which git has an object. A partial clone would ask its remote for the others.
    fn retain_stored(&self, contents: &mut BTreeSet<Content>) -> Result<(), Problem> {
        if contents.is_empty() || self.git.is_partial() {
            return Ok(());
        }
        let feed: String = contents.iter().flat_map(|(_, oid)| [oid, "\n"]).collect();
        let args = ["cat-file", "--batch-check=%(objectname)"];
        let answers = self.git.check_with_input(&args, Some(feed.into_bytes()))?.text();
        let stored = BTreeSet::from_iter(answers.lines());
        contents.retain(|(_, oid)| stored.contains(oid.as_str()));
        Ok(())
    }

    /// Lists all that these paths have held: before the target, in pushes, and on the branches of the remote,
    /// also before those were rewritten.
    fn contents_of(&self, paths: &[&str]) -> Result<BTreeSet<Content>, Problem> {
        let former_tips = self.git.run(&["rev-list", "--walk-reflogs", "--remotes"])?.stdout;
        let pushed = format!("--glob={PUSHED_REFS}");
        let list = ["rev-list", "--full-history", "--ignore-missing", "--stdin", "--remotes"];
        let diff =
            "diff-tree --stdin -r -m --root --raw -z --no-abbrev --no-renames --no-commit-id --";
        let mut contents = BTreeSet::new();
        for chunk in paths.chunks(index::PATHS_MAX) {
            let args = [&list[..], &[&pushed, &self.target.id, "--"], chunk].concat();
            let commits = self.git.check_with_input(&args, Some(former_tips.clone()))?.stdout;
            let args = Vec::from_iter(diff.split(' ').chain(chunk.iter().copied()).map(OsStr::new));
            for line in parse_raw(&self.git.check_with_input(&args, Some(commits))?.stdout) {
                contents.insert((line.name.to_string_lossy().into_owned(), line.new.oid));
            }
        }
        Ok(contents)
    }
}
