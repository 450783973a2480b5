//! Restores files from an earlier commit, for a rollback. The branch stays where it is.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{MoveCheck, Worktree};
use crate::source::formerly_tracked::FormerlyTracked;
use crate::source::path_owners::{covers, overlaps};
use crate::source::target::short;
use crate::source::tree_diff::Differences;
use renew_base::problem::{Cause, Problem};
use renew_clients::git::worktree::memo::Memo;
use renew_clients::git::worktree::moves::memo_of;
use renew_clients::git::worktree::untracking;
use renew_clients::git::{self, Move, Moves, Written};
use renew_core::config::Service;
use renew_core::state::repository::{formerly_tracked_files, torn_files};

/// Restores `paths` from an earlier `commit`, for a rollback. A path that another service uses
/// stays, unless it was part of this service's failed change or a power cut has torn (damaged)
/// it. Formerly tracked files stay too, as do written files that the service may not replace.
/// So does all that lies in `spared`. Fails like [`Worktree::follow_branch`], or if the commit is gone.
pub fn move_back(
    tree: &Worktree<'_>,
    service: &Service,
    paths: &BTreeSet<String>,
    spared: &BTreeSet<String>,
    commit: &str,
    check: MoveCheck,
) -> Result<(), Problem> {
    let is_wanted = |path: &str| overlaps(paths, path) && !covers(spared, path);
    // Each run of a rolled-back service comes here. While the tree differs from the target just as it did when
    // these paths were last found back, they still are.
    let differences = tree.diff().get_or_empty();
    let mut question = format!("back from {}", tree.choice.target.id);
    question.extend(paths.iter().chain([&String::new()]).chain(spared).flat_map(|it| ["\0", it]));
    let memo = memo_of(tree.git, commit, &question, differences.all());
    if let Some(()) = memo.as_ref().and_then(Memo::recall) {
        return Ok(());
    }
    let were_back = go_back(tree, service, &is_wanted, commit, check, Written::Removed)?;
    memo.filter(|_| were_back).inspect(|memo| memo.keep(&()));
    Ok(())
}

/// Like [`move_back`] for files under `git_wins`. They are saved and reset even if the
/// `commit` has the version that was put there last.
pub fn reset_written(
    tree: &Worktree<'_>,
    service: &Service,
    paths: &BTreeSet<String>,
    commit: &str,
    check: MoveCheck,
) -> Result<(), Problem> {
    go_back(tree, service, &|path| overlaps(paths, path), commit, check, Written::Kept).map(drop)
}

/// A consent covers the contested files, and those that are written in the way `also`. Returns true if
/// no wanted file differed from the `commit`.
fn go_back(
    tree: &Worktree<'_>,
    service: &Service,
    is_wanted: &dyn Fn(&str) -> bool,
    commit: &str,
    check: MoveCheck,
    also: Written,
) -> Result<bool, Problem> {
    let Some(repository) = &tree.repository else { return Ok(false) };
    let (name, id) = (service.name.as_str(), short(commit));
    let Some(target) = tree.git.commit(commit)? else {
        return Err(Problem::setup(
            Cause::CommitGone,
            format!("the files of {name} cannot go back: commit {id} is not here"),
            "the containers stay as they are; push a good commit, or restore the files by hand",
        ));
    };
    tree.recover_checkout()?;
    let list = || git::worktree::differences::list(tree.git, &target);
    // Git can fail on a file that another run is just replacing, so retry under the lock.
    let changes = list().or_else(|_| repository.lock().and_then(|_lock| list()))?;
    // Read the list anew: a later pass may have untracked more files while this run waited.
    let formerly_tracked = FormerlyTracked::stored(tree.state);
    let Differences { moves, kept } = tree
        .diff()
        .set_written_apart(&target, Arc::new(formerly_tracked.protect(tree.git, changes)))?;
    if !moves.iter().chain(kept.iter()).any(|it| it.changes_file() && is_wanted(&it.path)) {
        return Ok(true);
    }
    let is_due = |it: &Move| it.written == Some(also) && is_wanted(&it.path);
    let (due, kept): (Vec<Move>, Vec<Move>) = kept.iter().cloned().partition(is_due);
    let changes = tree.diff().with_consents(name, Arc::new([&moves[..], &due].concat()));
    let (ownership, torn) = (tree.ownership.borrow(), torn_files::load(tree.state));
    let mut moving = Vec::new();
    for change in changes.iter() {
        // Restoring a shared path changes it for other services too, so that needs a reason.
        let may_restore = ownership.others(name, &change.path).is_empty()
            || ownership.has_failed_with(name, &change.path)
            || torn.iter().any(|file| file.path == change.path && file.is_in(tree.git.top()));
        // renew.json always follows the branch. Skip a path that differs only in the index.
        if may_restore
            && !tree.diff().is_config(change)
            && change.changes_file()
            && !change.is_formerly_tracked
            && change.written.is_none()
            && is_wanted(&change.path)
        {
            moving.push(change);
        }
    }
    // A formerly tracked file that the old commit lacks is untracked again, not deleted.
    let (tracked_again, moving): (Vec<&Move>, Vec<&Move>) = moving
        .into_iter()
        .partition(|change| change.to.is_none() && formerly_tracked.paths.contains(&change.path));
    untrack_again(tree, service, &tracked_again, check)?;
    if moving.is_empty() {
        return Ok(false);
    }
    let lock = repository.lock()?;
    check(tree, &target, &moving)?;
    let (from, save_as, count) = (&tree.position(), &tree.save_as(), moving.len());
    let staying = changes.iter().chain(kept.iter()).filter(|it| it.written.is_some()).collect();
    let moves = Moves { from, target: &target, moving, staying, save_as };
    tree.diff().forget();
    let saved =
        repository.with_repair(&lock, |git| git::worktree::checkout::go_back(git, &moves))?;
    tree.report_saved_work(
        &lock,
        git::worktree::saved::with_submodules(tree.git, saved, save_as),
        None,
    );
    let files = if count == 1 { "file" } else { "files" };
    log::info!("restored {count} {files} from commit {id}; git shows that as a local edit");
    // `go_back` does not correct git's index. A move to the target with no files does that.
    let remaining = tree.diff().get()?;
    tree.move_tree(tree.git, &[], &Vec::from_iter(remaining.all()))?;
    Ok(false)
}

/// Takes formerly tracked `files` out of the index again, in a rollback.
///
/// Suppose that a commit puts the host's `.env` back into git and then fails. The older commit
/// lacks the file, so the rollback would delete it. Untracking it keeps it on disk. If an older
/// renew has saved the host's content and replaced it with git's, that content is restored
/// first.
fn untrack_again(
    tree: &Worktree<'_>,
    service: &Service,
    files: &[&Move],
    check: MoveCheck,
) -> Result<(), Problem> {
    let Some(repository) = tree.repository.filter(|_| !files.is_empty()) else { return Ok(()) };
    let stored = formerly_tracked_files::load(tree.state);
    // Group the files by the commit in which an older renew has saved their content
    // (`saved_in`).
    let mut by_commit: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    for Move { path, .. } in files {
        if let Some(commit) = stored.get(path).and_then(|file| file.saved_in.as_deref()) {
            by_commit.entry(commit).or_default().insert(path.clone());
        }
    }
    for (commit, paths) in by_commit {
        // The saved content may have expired. Git's content is then better than no file.
        if tree.git.commit(commit)?.is_some() {
            move_back(tree, service, &paths, &BTreeSet::new(), commit, check)?;
        }
    }
    let paths = files.iter().map(|change| change.path.clone()).collect();
    tree.diff().forget();
    repository.with_repair(&repository.lock()?, |git| {
        untracking::untrack(git, &tree.choice.target, &paths)
    })
}
