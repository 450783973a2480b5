//! Finds the tracked files that have been written on this host, and says how each stands to a commit.
//! Changes nothing.
//!
//! Suppose that git has an empty `acme.json`, and that a proxy has stored its certificates there. Two
//! questions decide what becomes of that file.
//!
//! *Has it been written?* A file also differs from the target while its change waits, or after a pull by
//! hand. But then some commit of the remote has that content at that path. Commits that were made on this
//! host prove nothing, since `git commit -a` takes the certificates along.
//!
//! *Which version was put there last?* The index knows if git has written the file itself. But the entry of
//! a file that stays behind is set to the target, so that it shows as modified. Such an entry has no size
//! and no time, and then the releases that mount the file know better.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;

use super::differences::parse_raw;
use super::handle::Git;
use super::incoming::PUSHED_REFS;
use super::moves::{Move, Written};
use super::objects::{Blob, Commit};
use super::{ceding, index, torn, worktree_hash};
use crate::problem::Problem;

/// What the releases have mounted, as pairs of a path and its id. That of a folder is the id of a tree.
pub(crate) type Released = BTreeSet<(String, ReleasedId)>;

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

/// Finds those of the `suspects` that have been written. They are a part of all `differences` to `target`.
/// A file that a power cut has torn does not count, nor one that git may not read.
///
/// # Errors
/// When git fails.
pub(crate) fn find(
    git: &Git<'_>,
    target: &Commit,
    (suspects, differences): (&[&Move], &[Move]),
    released: &Released,
) -> Result<BTreeMap<String, Written>, Problem> {
    let history = History { git, target, released: released_versions(git, suspects, released)? };
    let written = with_own_content(&history, suspects)?;
    if written.is_empty() {
        return Ok(BTreeMap::new());
    }

    let checked_out = index::checked_out(git, written.iter().map(|it| it.name.as_os_str()))?;
    let mut indexed = Vec::new();
    for change in written.iter().filter(|it| checked_out.contains_key(&it.name)) {
        indexed.extend(change.indexed.as_ref().map(|blob| (*change, blob.oid.clone())));
    }
    let put_by_git = history.committed(&indexed)?;

    let removed = ceding::removed(git, differences);
    let mut found = BTreeMap::new();
    for Move { path, to, indexed, .. } in written {
        let has_last_version = match history.released.get(path) {
            Some(versions) if !put_by_git.contains(path) => {
                versions.iter().any(|it| Some(it) == to.as_ref())
            }
            Some(_) | None => indexed == to,
        };
        let written = match has_last_version {
            true => Written::Kept,
            false if removed.contains_key(path) => Written::Removed,
            false => Written::Contested,
        };
        found.insert(path.clone(), written);
    }
    Ok(found)
}

/// Selects the files whose content is in no commit, and is not the beginning of git's either.
fn with_own_content<'m>(
    history: &History<'_>,
    suspects: &[&'m Move],
) -> Result<Vec<&'m Move>, Problem> {
    let (mut written, to_read): (Vec<&Move>, Vec<&Move>) =
        suspects.iter().partition(|change| change.has_grown);
    let (mut contents, mut unread) = (Vec::new(), Vec::new());
    for change in &to_read {
        // Line endings and filters are judged by the version that the file most likely is.
        let released = history.released.get(&change.path).and_then(|all| all.first());
        let expected = released.or(change.indexed.as_ref());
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

    let committed = history.committed(&contents)?;
    contents.retain(|(change, _)| !committed.contains(&change.path));
    let own = Vec::from_iter(contents.iter().map(|(change, _)| (*change).clone()));
    let torn = torn::among(history.git, &own, BTreeSet::new)?;
    contents.retain(|(change, _)| !torn.contains(&history.git.top.join(&change.name)));
    written.extend(contents.into_iter().map(|(change, _)| change));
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
    for (mounted, ReleasedId { oid, is_program }) in released {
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
pub(super) fn files_of_tree(text: &str) -> impl Iterator<Item = (&str, Blob)> {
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
