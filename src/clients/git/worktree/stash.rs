//! Saves local work that a move would destroy under `refs/renew/saved/`. Never decides which paths
//! move, and never mistakes an old committed version for local work.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

use super::index::{self, push_entry};
use super::moves::{Move, Moves, movable};
use super::worktree_hash::{self, DiskHash};
use super::{closed_files, differences};
use crate::git::fast_forward::is_ancestor;
use crate::git::flush;
use crate::git::handle::Git;
use crate::git::objects::description::is_known_parent;
use crate::git::objects::{Blob, Commit};
use crate::git::push::incoming::PUSHED_REFS;
use crate::git::submodules::connected::StoreLink;
use crate::git::submodules::updates::SubmoduleUpdate;
use crate::git::submodules::{connected, updates};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Need;
use renew_base::sys::disk::temp::TempDir;

/// The most objects in one search of the history, because arguments have a limit.
const SOUGHT_MAX: usize = 1000;

/// The number of commits to search before the whole history: more than a usual push has.
const NEWEST: &str = "--max-count=32";

/// The prefix of the references to saved work.
pub(super) const SAVED: &str = "refs/renew/saved";

/// The subject of a commit that records edits.
const SUBJECT: &str = "local work that renew moved aside";

/// The most local commits to name in a message.
const COMMITS_NAMED: &str = "--max-count=5";

/// The most saves with the same time in their name.
const NAMES_MAX: usize = 1000;

/// Edits and commits that exist only in this working tree.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LocalWork {
    /// The files whose content, staged or not, no commit has.
    pub edited: Vec<String>,
    /// The newest commits that the target does not contain: short ids and subjects.
    pub commits: Vec<String>,
}

/// Local work that was saved before a move.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SavedWork {
    /// The full name of the reference that keeps it.
    pub reference: String,
    /// The working tree: the repository's own, or that of a submodule.
    pub tree: PathBuf,
    /// The git directory that has the reference.
    pub repository: PathBuf,
    /// The saved edits and commits.
    pub work: LocalWork,
    /// The folder with the edited files that were closed to other users, which the reference lacks.
    pub closed_files: Option<PathBuf>,
}

impl SavedWork {
    pub(in crate::git) fn new(git: &Git<'_>, reference: String, work: LocalWork) -> SavedWork {
        let closed_files = closed_files::copies_of(git, &reference);
        SavedWork {
            reference,
            tree: git.top.clone(),
            repository: git.common_dir(),
            work,
            closed_files,
        }
    }
}

/// Lists the local edits and commits that a move would destroy. Changes nothing.
///
/// # Errors
/// When git fails.
pub fn local_work(git: &Git<'_>, moves: &Moves<'_>) -> Result<LocalWork, Problem> {
    let moving = movable(moves);
    let mut edited = edited_paths(git, moves, &moving)?;
    edited.extend(edited_in_submodules(git, &moving, moves.target)?);
    Ok(LocalWork { edited, commits: local_commits(git, moves)? })
}

/// The commits that are checked out and that the target does not contain.
fn local_commits(git: &Git<'_>, moves: &Moves<'_>) -> Result<Vec<String>, Problem> {
    let [head, target] = [&moves.from.head.id, &moves.target.id];
    if is_known_parent(head, target) || is_ancestor(git, head, target)? {
        return Ok(Vec::new());
    }
    let range = format!("{target}..{head}");
    // A pushed commit is nobody's local work.
    let pushed = format!("--glob={PUSHED_REFS}");
    let listed =
        git.check(&["log", COMMITS_NAMED, "--format=%h %s", &range, "--not", &pushed, "--"])?;
    Ok(listed.text().lines().map(str::to_owned).collect())
}

/// Saves local edits and local commits, if the move would lose any.
pub(super) fn save_local_work(
    git: &Git<'_>,
    moves: &Moves<'_>,
    moving: &[&Move],
) -> Result<Option<SavedWork>, Problem> {
    let work = LocalWork {
        edited: edited_paths(git, moves, moving)?,
        commits: local_commits(git, moves)?,
    };
    save_work(git, moves, moving, work)
}

/// Saves local edits only, for a move that leaves the branch where it is.
pub(super) fn save_edits(
    git: &Git<'_>,
    moves: &Moves<'_>,
    moving: &[&Move],
) -> Result<Option<SavedWork>, Problem> {
    let work = LocalWork { edited: edited_paths(git, moves, moving)?, commits: Vec::new() };
    save_work(git, moves, moving, work)
}

fn save_work(
    git: &Git<'_>,
    moves: &Moves<'_>,
    moving: &[&Move],
    work: LocalWork,
) -> Result<Option<SavedWork>, Problem> {
    let edited: BTreeSet<&str> = work.edited.iter().map(String::as_str).collect();
    let names = moving.iter().map(|change| change.name.as_os_str());
    let names = Vec::from_iter(names.filter(|name| edited.contains(&*name.to_string_lossy())));
    let (closed, head) = (closed_files::among(git, &names), &moves.from.head);
    let mut edits = match edited.is_empty() {
        true => None,
        false => record_edits(git, moves, moving)?,
    };
    if edits.is_none() && !closed.is_empty() {
        // The copies are listed, and expire, with a reference.
        let made = git.check(&["commit-tree", "-p", &head.id, "-m", SUBJECT, &head.tree])?;
        edits = Some(made.text().trim().to_owned());
    }
    // The local commits are ancestors of the commit that records the edits.
    let commits = (!work.commits.is_empty()).then(|| head.id.clone());
    let Some(commit) = edits.or(commits) else { return Ok(None) };
    let reference = save(git, &commit, moves.save_as)?;
    closed_files::copy(git, &reference, &closed)?;
    Ok(Some(SavedWork::new(git, reference, work)))
}

/// Creates a reference to `commit` under the first free name, and returns that name.
pub(super) fn save(git: &Git<'_>, commit: &str, save_as: &str) -> Result<String, Problem> {
    for count in 1..=NAMES_MAX {
        let name = match count {
            1 => format!("{SAVED}/{save_as}"),
            _ => format!("{SAVED}/{save_as}-{count}"),
        };
        if git.run(&["rev-parse", "--quiet", "--verify", &name])?.ok() {
            continue;
        }
        git.check(&["update-ref", &name, commit, ""])?;
        flush::reference(git, &name)?;
        return Ok(name);
    }
    Err(Problem::setup(
        Cause::GitFailed,
        format!("local work cannot be saved: {NAMES_MAX} names for {save_as} are taken"),
        "delete old ones: `git for-each-ref refs/renew/saved`, `git update-ref -d NAME`",
    ))
}

/// A commit of all edits in the tree but its data and its closed files, as `git stash` makes it; nothing if
/// git sees none.
fn record_edits(
    git: &Git<'_>,
    moves: &Moves<'_>,
    moving: &[&Move],
) -> Result<Option<String>, Problem> {
    // Files that git was told not to look at would be missing from the record.
    let mut names = Vec::new();
    for change in moving.iter().filter(|change| change.indexed.is_some()) {
        names.extend_from_slice(change.name.as_bytes());
        names.push(0);
    }
    for flag in ["--no-assume-unchanged", "--no-skip-worktree"] {
        git.check_with_input(&["update-index", flag, "-z", "--stdin"], Some(names.clone()))?;
    }
    let data = Vec::from_iter(moves.staying.iter().copied().filter(|it| it.written.is_some()));
    let (git, _index) = blind_to(git, &data)?;
    let made = git.check(&["stash", "create", SUBJECT])?;
    let commit = made.text().trim().to_owned();
    Ok((!commit.is_empty()).then_some(commit))
}

/// A git that does not look at some `data`, nor at closed files, nor at those that it may not read: one of
/// those would fail the whole stash. It works on a copy of the index, in the returned folder.
fn blind_to<'g>(git: &Git<'g>, data: &[&Move]) -> Result<(Git<'g>, Option<TempDir>), Problem> {
    let entries = git.check(&["ls-files", "-z"])?.stdout;
    let names = entries.split(|byte| *byte == 0).filter(|name| !name.is_empty());
    let names = Vec::from_iter(names.map(OsStr::from_bytes));
    let closed = closed_files::among(git, &names);
    let mut unseen = git.files().denied(&git.top, names, Need::Read);
    unseen.extend(closed);
    unseen.extend(data.iter().map(|change| change.name.as_os_str()));
    let mut blind = git.clone();
    if unseen.is_empty() {
        return Ok((blind, None));
    }
    let (tree, dir) = (git.check(&["write-tree"])?.text(), git.temp_dir()?);
    blind.env.push(("GIT_INDEX_FILE".to_owned(), dir.path().join("index")));
    blind.check(&["read-tree", tree.trim()])?;
    // Somebody may have staged the data. And a stash adds a file again that has just left the index.
    let mut versions = Vec::new();
    for Move { name, to, indexed, .. } in data {
        if let Some(Blob { mode, oid }) = to.as_ref().or(indexed.as_ref()) {
            push_entry(&mut versions, mode, oid, name);
        }
    }
    index::update(&blind, versions)?;
    let feed = unseen.iter().flat_map(|name| [name.as_bytes(), b"\0"].concat()).collect();
    blind.check_with_input(&["update-index", "--assume-unchanged", "-z", "--stdin"], Some(feed))?;
    // A stash fails without a word if files seem changed by their times, and then none is.
    blind.check(&["update-index", "-q", "--refresh"])?;
    Ok((blind, Some(dir)))
}

/// The moving paths that carry content, staged or not, that no commit has.
fn edited_paths(
    git: &Git<'_>,
    moves: &Moves<'_>,
    moving: &[&Move],
) -> Result<Vec<String>, Problem> {
    let tracked: Vec<(&Move, &Blob)> =
        moving.iter().filter_map(|change| Some((*change, change.indexed.as_ref()?))).collect();
    if tracked.is_empty() {
        return Ok(Vec::new());
    }
    // An index entry that equals the checked-out commit's is not local work.
    let index_is_target =
        tracked.iter().all(|(change, indexed)| change.to.as_ref() == Some(indexed));
    let staged = match moves.from.head.id == moves.target.id && index_is_target {
        true => Vec::new(),
        false => differences::raw_diff(git, &["--cached", &moves.from.head.id])?,
    };
    let staged: BTreeSet<&OsStr> = staged.iter().map(|line| line.name.as_os_str()).collect();
    let mut unread: Vec<(&OsStr, &Blob)> = tracked
        .iter()
        .filter(|(change, indexed)| cached_hash(git, change, indexed).is_none())
        .map(|(change, indexed)| (change.name.as_os_str(), *indexed))
        .collect();
    let committed = committed_as_they_are(git, moves, &unread)?;
    unread.retain(|(name, _)| !committed.contains(name));
    let disk = worktree_hash::hash_paths(git, &unread)?;
    let mut sought = Vec::new();
    for (change, indexed) in tracked {
        let name = change.name.as_os_str();
        let in_index = staged.contains(name).then_some(&indexed.oid);
        let on_disk = cached_hash(git, change, indexed).or_else(|| disk.get(name));
        let on_disk = on_disk.map(|file| &file.oid).filter(|oid| **oid != indexed.oid);
        let target = change.to.as_ref().map(|to| &to.oid);
        let work = in_index.into_iter().chain(on_disk).filter(|oid| Some(*oid) != target);
        sought.extend(work.map(|oid| (oid, name)));
    }
    let edited = uncommitted(git, moves, &sought)?;
    Ok(edited.into_iter().map(|name| name.to_string_lossy().into_owned()).collect())
}

/// Selects the `files` whose very bytes some commit has, although they are not the given blob. That is the
/// usual state of a file that is about to move, and git need not hash it.
fn committed_as_they_are<'n>(
    git: &Git<'_>,
    moves: &Moves<'_>,
    files: &[(&'n OsStr, &Blob)],
) -> Result<BTreeSet<&'n OsStr>, Problem> {
    let mut ids = Vec::new();
    for (name, blob) in files {
        let id = worktree_hash::raw_id(git, name, blob).filter(|id| *id != blob.oid);
        ids.extend(id.map(|id| (id, *name)));
    }
    let sought = Vec::from_iter(ids.iter().map(|(id, name)| (id, *name)));
    let edited = uncommitted(git, moves, &sought)?;
    Ok(ids.into_iter().map(|(_, name)| name).filter(|name| !edited.contains(name)).collect())
}

/// Returns the hash taken during the comparison with the target, if it also applies to a comparison
/// with the index and the file has not changed since.
fn cached_hash<'m>(git: &Git<'_>, change: &'m Move, indexed: &Blob) -> Option<&'m DiskHash> {
    let as_expected = change.to.as_ref() == Some(indexed);
    let found = change.on_disk.as_deref()?;
    let known = as_expected || found.oid == indexed.oid;
    (known && found.is_current(&git.top.join(&change.name))).then_some(found)
}

/// Returns the paths in `sought` whose content is in no commit.
fn uncommitted<'n>(
    git: &Git<'_>,
    moves: &Moves<'_>,
    sought: &[(&String, &'n OsStr)],
) -> Result<BTreeSet<&'n OsStr>, Problem> {
    if sought.is_empty() {
        return Ok(BTreeSet::new());
    }
    // Usually the content is that of the commit that was checked out before the branch moved. If another
    // pass has moved it, that is mostly the parent, whose files a partial clone might have to download.
    let head = &moves.from.head;
    let before = match &moves.from.before {
        Some(before) => before.id.clone(),
        None if head == moves.target && !git.is_partial() => format!("{}^", head.id),
        None => head.id.clone(),
    };
    let mut feed = Vec::new();
    for (oid, name) in sought {
        feed.extend_from_slice(format!("{oid}\n{before}:").as_bytes());
        feed.extend(name.as_bytes().iter().filter(|byte| **byte != b'\n'));
        feed.push(b'\n');
    }
    let done = git.check_with_input(&["cat-file", "--batch-check"], Some(feed))?;
    let text = done.text();
    let answers: Vec<&str> = text.lines().collect();
    if answers.len() != 2 * sought.len() {
        return Ok(sought.iter().map(|(_, name)| *name).collect());
    }
    let mut edited = BTreeSet::new();
    let mut elsewhere: Vec<(&String, &OsStr)> = Vec::new();
    for ((oid, name), answer) in sought.iter().zip(answers.chunks(2)) {
        let was_checked_out = answer[1].split(' ').next() == Some(oid);
        if answer[0].ends_with(" missing") {
            edited.insert(*name);
        } else if !was_checked_out {
            elsewhere.push((oid, name));
        }
    }
    let unknown = never_committed(git, &moves.target.id, elsewhere.iter().map(|(o, _)| *o))?;
    edited.extend(elsewhere.iter().filter(|(o, _)| unknown.contains(o)).map(|(_, name)| name));
    Ok(edited)
}

/// Returns the objects that no reachable commit added or removed. The commits just before the
/// target usually account for all of them. Only files that stayed behind in earlier moves cause a
/// search of the whole history.
fn never_committed<'o>(
    git: &Git<'_>,
    target: &str,
    oids: impl Iterator<Item = &'o String>,
) -> Result<BTreeSet<&'o String>, Problem> {
    let mut unknown: BTreeSet<&String> = oids.collect();
    for list in [&["rev-list", NEWEST, target][..], &["rev-list", "--all"]] {
        if !unknown.is_empty() {
            let found = added_or_removed(git, list, &unknown)?;
            unknown.retain(|oid| !found.contains(*oid));
        }
    }
    Ok(unknown)
}

/// Searches the commits that `list_command` prints. The result contains each of `oids` that one of
/// them added or removed.
pub(super) fn added_or_removed(
    git: &Git<'_>,
    list_command: &[&str],
    oids: &BTreeSet<&String>,
) -> Result<BTreeSet<String>, Problem> {
    let commits = git.check(list_command)?.stdout;
    let fixed = "diff-tree --stdin -r -m --root --raw --no-abbrev --no-renames --no-commit-id";
    let sought: Vec<&&String> = oids.iter().collect();
    let mut found = BTreeSet::new();
    for chunk in sought.chunks(SOUGHT_MAX) {
        let mut args: Vec<String> = fixed.split(' ').map(str::to_owned).collect();
        args.extend(chunk.iter().map(|oid| format!("--find-object={oid}")));
        let done = git.check_with_input(&args, Some(commits.clone()))?;
        found.extend(done.text().split_whitespace().map(str::to_owned));
    }
    Ok(found)
}

/// Lists the local edits in submodules that move, relative to this tree.
fn edited_in_submodules(
    git: &Git<'_>,
    moving: &[&Move],
    target: &Commit,
) -> Result<Vec<String>, Problem> {
    let mut edited = Vec::new();
    for SubmoduleUpdate { change, commit, module, .. } in updates::list(git, moving, target)? {
        let link = connected::connection(git, &change.name);
        if !matches!(link, StoreLink::Own(store) if store == module.git_dir) {
            continue;
        }
        let (from, changes) =
            (updates::position(&module, &commit)?, differences::list(&module, &commit)?);
        let (moving, staying) = (changes.iter().collect(), Vec::new());
        let moves = Moves { from: &from, target: &commit, moving, staying, save_as: "" };
        let work = local_work(&module, &moves)?.edited.into_iter();
        edited.extend(work.map(|path| format!("{}/{path}", change.path)));
    }
    Ok(edited)
}

/// Saves the commit that is checked out if only this submodule has it, and returns the reference.
pub(super) fn save_submodule_commits(
    git: &Git<'_>,
    head: &str,
    known: Option<&Blob>,
    save_as: &str,
) -> Result<Option<String>, Problem> {
    if known.is_some_and(|known| known.oid == head) {
        return Ok(None);
    }
    let which = ["for-each-ref", "--count=1", "--format=%(refname)", "--contains", head];
    let known = git.check(&[&which[..], &["refs/remotes", "refs/renew"]].concat())?;
    known.stdout.is_empty().then(|| save(git, head, save_as)).transpose()
}
