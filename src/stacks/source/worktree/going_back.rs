//! Restores files from an earlier commit, for a rollback. The branch stays where it is.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{MoveCheck, Worktree};
use crate::config::Service;
use crate::git::{self, Move, Moves, Written};
use crate::problem::{Cause, Problem};
use crate::stacks::source::formerly_tracked::FormerlyTracked;
use crate::stacks::source::path_owners::overlaps;
use crate::stacks::source::target::short;
use crate::stacks::source::tree_diff::Differences;
use crate::state::repository::torn_files;

impl Worktree<'_> {
    /// Restores `paths` from an earlier `commit`, for a rollback. A path that another service uses
    /// stays, unless it was part of this service's failed change or a power cut has torn (damaged)
    /// it. Formerly tracked files stay too, as do written files that the service may not replace.
    /// Fails like [`Worktree::follow_branch`], or if the commit is gone.
    pub fn move_back(
        &self,
        service: &Service,
        paths: &BTreeSet<String>,
        commit: &str,
        check: MoveCheck,
    ) -> Result<(), Problem> {
        self.go_back(service, paths, commit, check, Written::Removed)
    }

    /// Like [`Worktree::move_back`] for files under `git_wins`. They are saved and reset even if the
    /// `commit` has the version that was put there last.
    pub fn reset_written(
        &self,
        service: &Service,
        paths: &BTreeSet<String>,
        commit: &str,
        check: MoveCheck,
    ) -> Result<(), Problem> {
        self.go_back(service, paths, commit, check, Written::Kept)
    }

    /// A consent covers the contested files, and those that are written in the way `also`.
    fn go_back(
        &self,
        service: &Service,
        paths: &BTreeSet<String>,
        commit: &str,
        check: MoveCheck,
        also: Written,
    ) -> Result<(), Problem> {
        let Some(repository) = &self.repository else { return Ok(()) };
        let (name, id) = (service.name.as_str(), short(commit));
        let Some(target) = self.git.commit(commit)? else {
            return Err(Problem::setup(
                Cause::CommitGone,
                format!("the files of {name} cannot go back: commit {id} is not here"),
                "the containers stay as they are; push a good commit, or restore the files by hand",
            ));
        };
        self.recover_checkout()?;
        let list = || git::worktree::differences::list(self.git, &target);
        // Git can fail on a file that another run is just replacing, so retry under the lock.
        let changes = list().or_else(|_| repository.lock().and_then(|_lock| list()))?;
        // Read the list anew: a later pass may have untracked more files while this run waited.
        let formerly_tracked = FormerlyTracked::stored(self.state);
        let Differences { moves, kept } =
            self.diff().sort(&target, Arc::new(formerly_tracked.adjust(self.git, changes)))?;
        let is_due = |it: &Move| it.written == Some(also) && overlaps(paths, &it.path);
        let (due, kept): (Vec<Move>, Vec<Move>) = kept.iter().cloned().partition(is_due);
        let changes = self.diff().with_consents(name, Arc::new([&moves[..], &due].concat()));
        let (ownership, torn) = (self.ownership.borrow(), torn_files::load(self.state));
        let mut moving = Vec::new();
        for change in changes.iter() {
            // Restoring a shared path changes it for other services too, so that needs a reason.
            let may_restore = ownership.others(name, &change.path).is_empty()
                || ownership.has_failed_with(name, &change.path)
                || torn.iter().any(|file| file.path == change.path && file.is_in(self.git.top()));
            // renew.json always follows the branch. Skip a path that differs only in the index.
            if may_restore
                && !self.diff().is_config(change)
                && change.changes_file()
                && !change.is_formerly_tracked
                && change.written.is_none()
                && overlaps(paths, &change.path)
            {
                moving.push(change);
            }
        }
        // A formerly tracked file that the old commit lacks is untracked again, not deleted.
        let (tracked_again, moving): (Vec<&Move>, Vec<&Move>) =
            moving.into_iter().partition(|change| {
                change.to.is_none() && formerly_tracked.paths.contains(&change.path)
            });
        self.untrack_again(service, &tracked_again, check)?;
        if moving.is_empty() {
            return Ok(());
        }
        let lock = repository.lock()?;
        check(self, &target, &moving)?;
        let (from, save_as, count) = (&self.position(), &self.save_as(), moving.len());
        let staying = changes.iter().chain(kept.iter()).filter(|it| it.written.is_some()).collect();
        let moves = Moves { from, target: &target, moving, staying, save_as };
        self.diff().forget();
        let saved =
            repository.with_repair(&lock, |git| git::worktree::checkout::go_back(git, &moves))?;
        self.report_saved_work(
            &lock,
            git::worktree::saved::with_submodules(self.git, saved, save_as),
            None,
        );
        let files = if count == 1 { "file" } else { "files" };
        log::info!("restored {count} {files} from commit {id}; git shows that as a local edit");
        // `go_back` does not correct git's index. A move to the target with no files does that.
        let remaining = self.diff().get()?;
        self.move_tree(self.git, &[], &Vec::from_iter(remaining.all()))?;
        Ok(())
    }
}
