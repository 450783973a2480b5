//! Checks out the target (the commit to deploy) path by path. Changes no container.
//!
//! Containers mount files from the working tree. Suppose that a commit changes `README.md` and
//! `shop/nginx.conf` while the window of `shop` is closed: `git pull` would give the old `web` the
//! new configuration. So paths "move", that is, get the content of a commit, in separate steps:
//!
//! - `follow_branch` moves the branch and the paths that no service uses, such as `README.md`. It
//!   comes before all runs, because it may bring a `renew.json` with other services.
//! - `move_files` moves `nginx.conf` in the run of `shop`, right before its containers change.
//! - `move_back` restores the old `nginx.conf` if that change fails. The branch stays where it is.
//!
//! Local edits are saved before a move. Two kinds of files belong to the host and stay: *written*
//! files (tracked, but changed in a writable mount) and *formerly tracked* ones (taken out of git).
//! Such a file is *contested* if the target has other content for it.

pub mod going_back;
mod local_work;
mod untracking;

use std::cell::{Ref, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use super::clean_tree;
use super::path_owners::{FailedFile, Ownership, covers, overlaps};
use super::repository::Repository;
use super::target::{self, TargetChoice, short};
use super::tree_diff::{DiffMemory, Differences, TreeDiff};
use super::unmoved::Unmoved;
use renew_base::problem::{Owner, Problem};
use renew_base::sys::disk::lock::Lock;
use renew_clients::connections::Clients;
use renew_clients::git::{self, Commit, Git, Move, Moves, SavedWork, TreePosition};
use renew_core::config::{Config, Service};
use renew_core::state::{Record, StateDir};

/// The files of a service that may move to the target.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Moving {
    /// No files: the changes of the service are deferred, or it is only observed.
    #[default]
    Nothing,
    /// All files except these, whose compose services wait or are only observed.
    AllBut(BTreeSet<String>),
}

impl Moving {
    /// Adds `paths` to the files that have to stay.
    #[must_use]
    pub fn except<'p>(mut self, paths: impl IntoIterator<Item = &'p String>) -> Moving {
        if let Moving::AllBut(staying) = &mut self {
            staying.extend(paths.into_iter().cloned());
        }
        self
    }

    /// Returns true if a changed path may move.
    pub fn includes(&self, path: &str) -> bool {
        matches!(self, Moving::AllBut(staying) if !overlaps(staying, path))
    }
}

/// The paths of the repository that the stacks of one service use.
pub struct UsedPaths {
    /// Every path that compose reads or a container mounts.
    pub all: BTreeSet<String>,
    /// Mounted paths with content in large file storage.
    pub large: BTreeSet<String>,
    /// Mounted paths by compose service.
    pub mounted: BTreeMap<String, BTreeSet<String>>,
}

/// A check that may refuse to move paths to a commit. It runs right before they move.
pub type MoveCheck = fn(&Worktree<'_>, &Commit, &[&Move]) -> Result<(), Problem>;

/// The working tree on its way to the target commit of a pass.
pub struct Worktree<'a> {
    /// Source of the time and of stop requests.
    pub clients: &'a Clients<'a>,
    /// The configuration of the pass.
    pub config: &'a Config,
    /// The state directory.
    pub state: &'a StateDir,
    /// The repository.
    pub git: &'a Git<'a>,
    /// Locks and repairs the repository. A plan has none and moves nothing.
    pub repository: Option<Repository<'a>>,
    /// The target commit, and the position of the tree when the pass began.
    pub choice: &'a TargetChoice,
    position: RefCell<TreePosition>,
    ownership: RefCell<Ownership>,
    diff: RefCell<DiffMemory>,
}

/// What a [`Worktree`] has learned, kept without its borrows while the pass waits.
pub struct TreeMemory {
    position: TreePosition,
    ownership: Ownership,
    diff: DiffMemory,
}

impl<'a> Worktree<'a> {
    /// Reads from the state which service uses which path. Moves nothing yet.
    pub fn new(
        clients: &'a Clients<'a>,
        config: &'a Config,
        state: &'a StateDir,
        git: &'a Git<'a>,
        repository: Option<Repository<'a>>,
        choice: &'a TargetChoice,
    ) -> Worktree<'a> {
        let ownership = Ownership::read(clients, config, git, state, choice);
        let worktree = Worktree::read_only(clients, config, state, git, choice, ownership);
        Worktree { repository, ..worktree }
    }

    /// Creates a working tree that moves nothing, with known owners.
    pub fn read_only(
        clients: &'a Clients<'a>,
        config: &'a Config,
        state: &'a StateDir,
        git: &'a Git<'a>,
        choice: &'a TargetChoice,
        ownership: Ownership,
    ) -> Worktree<'a> {
        Worktree {
            clients,
            config,
            state,
            git,
            repository: None,
            choice,
            position: RefCell::new(choice.position.clone()),
            ownership: RefCell::new(ownership),
            diff: RefCell::new(DiffMemory::of(choice)),
        }
    }

    /// Ends the borrows, and keeps what has been learned.
    pub fn into_memory(self) -> TreeMemory {
        let (ownership, diff) = (self.ownership.take(), self.diff.take());
        TreeMemory { position: self.position.into_inner(), ownership, diff }
    }

    /// Restores what `into_memory` has kept, when a pass goes on with the same target after a wait.
    pub fn recall(&self, memory: TreeMemory) {
        self.position.replace(memory.position);
        self.ownership.replace(memory.ownership);
        self.diff.replace(memory.diff);
    }

    /// Returns the position of the tree after the moves so far.
    pub fn position(&self) -> TreePosition {
        self.position.borrow().clone()
    }

    /// Returns the choice of target, updated by the moves so far, for other passes to reuse.
    pub fn remaining(&self) -> Result<TargetChoice, Problem> {
        let mut choice = self.choice.clone();
        choice.position = self.position();
        let Differences { moves, kept } = self.diff().get()?;
        (choice.differences, choice.kept, choice.listing) = (Some(moves), Some(kept), None);
        Ok(choice)
    }

    /// If the tree equals the remote's commit, stores that, so later passes can skip `git status`.
    pub fn remember_if_clean(&self) {
        let TreePosition { head, upstream, .. } = &self.position();
        let has_arrived = *head == self.choice.target && upstream.as_ref() == Some(head);
        if has_arrived && self.diff().get().is_ok_and(|it| it.all().next().is_none()) {
            clean_tree::remember(self.config, self.state, self.git, head, self.clients.clock);
        }
    }

    /// Returns the cached comparison of the working tree with the target.
    pub fn diff(&self) -> TreeDiff<'_> {
        let Worktree { config, state, git, choice, ownership, diff, .. } = self;
        TreeDiff { config, state, git, choice, ownership, memory: diff }
    }

    /// Returns the owners of paths and compose services.
    pub fn ownership(&self) -> Ref<'_, Ownership> {
        self.ownership.borrow()
    }

    /// Notes the containers whose namespaces or volumes those of the service share.
    pub fn add_parents(&self, service: &str, record: &Record) {
        self.ownership.borrow_mut().add_parents(service, record);
    }

    /// Replaces the files with which a service has failed. Returns the other services affected.
    pub fn set_failed_files(&self, service: &str, files: Vec<FailedFile>) -> BTreeSet<String> {
        self.ownership.borrow_mut().set_failed(service, files)
    }

    /// Moves the branch, and each path that no service uses. Returns true if renew.json moved. If
    /// all services are only observed (never changed), nothing moves unless that file changes.
    /// Fails if `check` refuses, an untracked file is in the way, or git fails.
    pub fn follow_branch(&self, lock: &Lock, check: MoveCheck) -> Result<bool, Problem> {
        // Kept files stay as they are, whichever service runs.
        let Differences { moves: changes, kept } = self.diff().get()?;
        self.diff().store_written(lock);
        if let Some(repository) = &self.repository {
            // Note containers that started on a file damaged by a power cut, before it is repaired.
            let (head, target) = (&self.choice.position.head, &self.choice.target);
            repository.witness(lock).find(&changes, head, target);
        }
        let (free, mut staying): (Vec<&Move>, Vec<&Move>) =
            changes.iter().partition(|change| self.ownership.borrow().is_free(change));
        let (immovable, moving): (Vec<&Move>, Vec<&Move>) =
            free.into_iter().partition(|change| change.cannot_move());
        staying.extend(immovable.iter().copied().chain(kept.iter()));
        let config = target::config_path(self.config, self.git);
        let config_moves =
            moving.iter().any(|change| config.as_deref() == Some(Path::new(&change.path)));
        if self.only_observes() && !config_moves {
            return Ok(false);
        }
        let is_branch_behind = self.position.borrow().head != self.choice.target;
        if let Some(change) = immovable.first().filter(|_| is_branch_behind) {
            let why = match change.is_contested() {
                true => "it had left git, and this host has other content",
                false if change.written.is_some() => "it was written on this host",
                false => "the tree's owner may not read or replace it",
            };
            log::warn!("{} does not follow git: {why}", change.path);
        }
        // Written and ignored files that the target removes leave the index, but stay on disk.
        let removed = self.diff().removed_data();
        let untracks = !removed.is_empty() || !self.choice.formerly_tracked.leaving.is_empty();
        if is_branch_behind || !moving.is_empty() || untracks {
            check(self, &self.choice.target, &moving)?;
            self.untrack(lock, &removed)?;
            let saved = self.move_tree(self.git, &moving, &staying)?;
            self.report_saved_work(lock, saved, None);
        }
        self.tidy_saved_work(lock);
        Ok(config_moves)
    }

    /// Returns true if this host has services and all of them are only observed.
    fn only_observes(&self) -> bool {
        let mut here = self.config.here().peekable();
        here.peek().is_some() && here.all(Service::is_observed)
    }

    /// Notes that a service uses `paths`, and returns its paths that still differ from the target.
    pub fn unmoved(&self, service: &str, paths: BTreeSet<String>) -> Result<Unmoved, Problem> {
        self.ownership.borrow_mut().add(service, paths.clone());
        let ownership = self.ownership.borrow();
        let changes = match self.differences() {
            // No path moves during an unfinished merge, or while git cannot compare the tree.
            Err(problem) if problem.cause.owner() == Owner::Repository => {
                return Ok(Unmoved(ownership.paths(service)));
            }
            changes => changes?,
        };
        let used = changes.iter().filter(|change| ownership.uses(service, &change.path));
        // A contested file may never move, so count it only if the service still has it in `paths`.
        let used = used.filter(|change| change.written.is_none() || covers(&paths, &change.path));
        Ok(Unmoved(used.map(|change| change.path.clone()).collect()))
    }

    /// Selects the `unmoved` paths that cannot move: they are contested, or permission is lacking.
    pub fn denied(&self, service: &str, unmoved: &Unmoved) -> Vec<String> {
        let changes = self.diff().moves_for(service);
        let denied = changes.iter().filter(|it| it.cannot_move() && unmoved.0.contains(&it.path));
        denied.map(|change| change.path.clone()).collect()
    }

    /// Moves the paths of one service to the target, as far as `moving` allows. Fails like
    /// [`Worktree::follow_branch`].
    pub fn move_files(
        &self,
        service: &Service,
        used: &UsedPaths,
        moving: &Moving,
        check: MoveCheck,
    ) -> Result<(), Problem> {
        if *moving == Moving::Nothing {
            return Ok(());
        }
        self.recover_checkout()?;
        self.ownership.borrow_mut().add(service.name.as_str(), used.all.clone());
        let changes = self.differences_for(service.name.as_str())?;
        let due = Vec::from_iter(changes.iter().filter(|it| self.moves_with(service, moving, it)));
        let large = &used.large;
        if due.is_empty() && large.is_empty() {
            return Ok(());
        }
        let Some(repository) = &self.repository else { return Ok(()) };
        let lock = repository.lock()?;
        // From here on a stop request waits, so that new files do not stay under old containers.
        if !self.clients.stop.may_change() {
            return Err(Problem::interrupted());
        }
        // Image pulls may have taken minutes, in which a container may have written a due file.
        if self.diff().has_writable(&due) {
            self.diff().forget();
        }
        let (changes, kept) =
            (self.differences_for(service.name.as_str())?, self.diff().get()?.kept);
        let (moving, mut staying): (Vec<&Move>, Vec<&Move>) =
            changes.iter().partition(|change| self.moves_with(service, moving, change));
        staying.extend(kept.iter());
        if !moving.is_empty() {
            check(self, &self.choice.target, &moving)?;
            // Lets a rollback restore these files even if the new container writes them meanwhile.
            self.diff().note_replaced(&moving);
            let saved =
                repository.with_repair(&lock, |git| self.move_tree(git, &moving, &staying))?;
            self.report_saved_work(&lock, saved, Some(used));
            self.compare_after_move(service, &moving, &staying);
        }
        // Replace the pointer files of Git LFS with their real content.
        if !large.is_empty() {
            repository.with_repair(&lock, |git| git::worktree::lfs::fill_pointers(git, large))?;
        }
        Ok(())
    }

    /// Compares the tree while the lock is still held: later, git could fail on a file that another run
    /// is just replacing. If all paths of the service have arrived, those of others are not read again.
    fn compare_after_move(&self, service: &Service, moved: &[&Move], staying: &[&Move]) {
        let mut paths = self.ownership.borrow().paths(service.name.as_str());
        paths.extend(moved.iter().map(|change| change.path.clone()));
        if let Some(remaining) = after_index_update(staying)
            && git::worktree::differences::is_none_within(self.git, &self.choice.target, &paths)
        {
            self.diff().assume(remaining);
        }
        // An error is ignored, since it recurs when the differences are needed.
        let _ = self.differences();
    }

    /// Returns true if a path moves with the files of a service.
    fn moves_with(&self, service: &Service, moving: &Moving, change: &Move) -> bool {
        self.ownership.borrow().uses(service.name.as_str(), &change.path)
            && moving.includes(&change.path)
            && !change.cannot_move()
    }

    /// Cleans up after a checkout that a crash has interrupted. Taking the lock does that work.
    fn recover_checkout(&self) -> Result<(), Problem> {
        if let Some(repository) = self
            .repository
            .filter(|repository| git::worktree::partial_checkout::exists(repository.git))
        {
            drop(repository.lock()?);
            self.diff().forget();
        }
        Ok(())
    }

    /// Returns the timestamp under which local work is saved.
    fn save_as(&self) -> String {
        self.clients.clock.now().format("%Y%m%dT%H%M%S%.3fZ").to_string().replace('.', "-")
    }

    /// Checks out `moving`, leaves `staying` on disk as it is, and sets the branch to the target.
    /// Returns the local edits and commits that had to be saved first.
    fn move_tree(
        &self,
        git: &Git<'_>,
        moving: &[&Move],
        staying: &[&Move],
    ) -> Result<Vec<SavedWork>, Problem> {
        // Drop the cache first: the checkout may fail halfway.
        self.diff().forget();
        let (from, save_as, count) = (&self.position(), &self.save_as(), moving.len());
        let target = &self.choice.target;
        let moves =
            Moves { from, target, moving: moving.to_vec(), staying: staying.to_vec(), save_as };
        // If the checkout fails, still tell the user of edits that it has saved in submodules.
        let saved = git::worktree::checkout::follow(git, &moves).inspect_err(|_| {
            for SavedWork { tree, reference, .. } in
                git::worktree::saved::with_submodules(git, None, save_as)
            {
                log::warn!("local work in {} was put aside as {reference}", tree.display());
            }
        })?;
        if count > 0 {
            let files = if count == 1 { "file" } else { "files" };
            log::info!("checked out {count} {files} of commit {}", short(&target.id));
        } else if let Some(remaining) = after_index_update(staying) {
            // Only the branch moved, so the differences can be derived without git.
            self.diff().assume(remaining);
        }
        let mut position = self.position.borrow_mut();
        if position.head != *target {
            position.before = Some(std::mem::replace(&mut position.head, target.clone()));
        }
        Ok(git::worktree::saved::with_submodules(git, saved, save_as))
    }

    /// Returns the paths that are to move to the target.
    fn differences(&self) -> Result<Arc<Vec<Move>>, Problem> {
        Ok(self.diff().get()?.moves)
    }

    /// Like `differences`, but a written file may move if this service may replace it.
    fn differences_for(&self, service: &str) -> Result<Arc<Vec<Move>>, Problem> {
        Ok(self.diff().with_consents(service, self.differences()?))
    }

    /// Returns a note for each changed path that a service shares with others. Such a path changes
    /// for all of them as soon as the first moves its files.
    pub fn shared_paths(&self, service: &str, paths: BTreeSet<String>) -> Vec<String> {
        let Ok(changes) = self.differences() else { return Vec::new() };
        self.ownership.borrow_mut().add(service, paths);
        let ownership = self.ownership.borrow();
        let mut notes = Vec::new();
        for Move { path, .. } in changes.iter() {
            let others = ownership.others(service, path);
            if ownership.uses(service, path) && !others.is_empty() {
                let others = others.join(", ");
                notes.push(format!("{path} is also used by {others} and changes for all at once"));
            }
        }
        notes
    }
}

/// The differences that are left of the `staying` paths after a checkout, if that is certain.
fn after_index_update(staying: &[&Move]) -> Option<Vec<Move>> {
    staying.iter().map(|change| change.after_index_update()).collect()
}
