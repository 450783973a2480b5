//! Caches the list of paths in which the working tree differs from the target commit.
//!
//! The runs of a pass ask for this list many times, and git may have to walk the whole tree to make
//! it. So the list is kept until files may have changed. It is split in two: the paths that are to
//! be checked out (`moves`), and tracked files that a container has written and that stay (`kept`,
//! see `written`). Nothing is checked out here.

pub mod written;

use std::cell::{Ref, RefCell};
use std::path::Path;
use std::sync::Arc;

use super::path_owners::Ownership;
use super::target::TargetChoice;
use renew_base::problem::Problem;
use renew_clients::git::{self, Git, Move};
use renew_core::config::Config;
use renew_core::state::StateDir;
use written::WrittenMemory;

/// Compares the working tree with the target. It asks git only if its memory has no answer.
pub struct TreeDiff<'a> {
    pub(super) config: &'a Config,
    pub(super) state: &'a StateDir,
    pub(super) git: &'a Git<'a>,
    pub(super) choice: &'a TargetChoice,
    pub(super) ownership: &'a RefCell<Ownership>,
    pub(super) memory: &'a RefCell<DiffMemory>,
}

/// The cached comparison of a pass.
#[derive(Default)]
pub(super) struct DiffMemory {
    known: CacheState,
    written: WrittenMemory,
}

/// How far the comparison with the target has got.
#[derive(Default)]
enum CacheState {
    #[default]
    Nothing,
    /// Git has failed to list the paths.
    Failed,
    /// The paths as git has listed them, with the written files still among them.
    Listed(Arc<Vec<Move>>),
    WrittenApart(Differences),
}

/// The paths in which the working tree differs from a commit.
#[derive(Clone, Default)]
pub struct Differences {
    /// The paths that are to be checked out.
    pub moves: Arc<Vec<Move>>,
    /// The tracked files that were written in a writable mount, and stay as they are.
    pub kept: Arc<Vec<Move>>,
}

impl DiffMemory {
    /// Starts the cache with the differences that were listed when the target was chosen, if any.
    pub fn of(choice: &TargetChoice) -> DiffMemory {
        let known = match (choice.differences.clone(), choice.kept.clone()) {
            (Some(moves), Some(kept)) => CacheState::WrittenApart(Differences { moves, kept }),
            (Some(listed), None) => CacheState::Listed(listed),
            (None, _) => CacheState::Nothing,
        };
        DiffMemory { known, ..DiffMemory::default() }
    }
}

impl Differences {
    /// All differing paths, whether they are to be checked out or stay.
    pub fn all(&self) -> impl Iterator<Item = &Move> {
        self.moves.iter().chain(self.kept.iter())
    }
}

impl TreeDiff<'_> {
    /// Returns all paths that differ from the target.
    pub(super) fn get(&self) -> Result<Differences, Problem> {
        let target = &self.choice.target;
        // Put `Failed` into the cache first, so that it remains there if a `?` below returns.
        let found = match self.replace(CacheState::Failed) {
            CacheState::WrittenApart(known) => known,
            CacheState::Listed(listed) => self.set_written_apart(target, listed)?,
            CacheState::Nothing | CacheState::Failed => {
                let listed = git::worktree::differences::list(self.git, target)?;
                self.set_written_apart(
                    target,
                    Arc::new(self.choice.formerly_tracked.protect(self.git, listed)),
                )?
            }
        };
        self.replace(CacheState::WrittenApart(found.clone()));
        Ok(found)
    }

    /// Like `get`, but returns no paths after an error, and does not try a failing git again. It is
    /// for callers that change nothing. The error is reported when files are to be checked out.
    pub(super) fn get_or_empty(&self) -> Differences {
        if matches!(self.memory.borrow().known, CacheState::Failed) {
            return Differences::default();
        }
        self.get().unwrap_or_default()
    }

    /// Drops the cached list, because files may have changed.
    pub(super) fn forget(&self) {
        self.replace(CacheState::Nothing);
    }

    /// Caches a list that the caller has derived, so that git need not be asked.
    pub(super) fn assume(&self, listed: Vec<Move>) {
        self.replace(CacheState::Listed(Arc::new(listed)));
    }

    /// Returns true for the configuration file.
    pub(super) fn is_config(&self, change: &Move) -> bool {
        self.ownership().config_file.as_deref() == Some(Path::new(&change.path))
    }

    /// Puts `known` into the cache, and returns what was there.
    fn replace(&self, known: CacheState) -> CacheState {
        std::mem::replace(&mut self.memory.borrow_mut().known, known)
    }

    fn ownership(&self) -> Ref<'_, Ownership> {
        self.ownership.borrow()
    }
}
