//! Everything that the runs of one pass share: clients, state, target, working tree, and their
//! knowledge of each other. Runs nothing.

pub mod providers;
pub mod run_queue;
pub mod shared_projects;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use crate::config::{Config, Service};
use crate::docker::compose::Compose;
use crate::git::{Commit, Git};
use crate::problem::Problem;
use crate::reconcile::clients::Clients;
use crate::reconcile::report::{Commits, Report};
use crate::reconcile::resolve::{Resolver, Revision};
use crate::reconcile::source::worktree::Worktree;
use crate::reconcile::stack::Stack;
use crate::state::StateDir;
use crate::sys;
use providers::Providers;
use run_queue::RunQueue;
use shared_projects::SharedProjects;

/// What a service declares, or else the text of its files.
pub type Declared = Rc<Result<Vec<Stack>, String>>;

/// What all runs of a pass share.
pub struct Context<'a> {
    /// The outside.
    pub clients: &'a Clients<'a>,
    /// The state directory.
    pub state: StateDir,
    /// The working tree, and what was fetched beside it.
    pub git: &'a Git<'a>,
    /// The commit that is worked towards.
    pub target: &'a Commit,
    /// Resolves stacks of it.
    pub resolver: Resolver<'a>,
    /// What the services know of each other.
    pub shared_projects: SharedProjects,
    /// What the services make for each other.
    providers: Providers,
    /// Who runs when.
    pub queue: RunQueue,
    /// Whether a service is only asked what it would do if all others gave way.
    pub previews_partner: Cell<bool>,
    /// What other services declare, where one had to know, or the text of what does not resolve.
    pub declared: RefCell<BTreeMap<String, Declared>>,
    /// The configuration of this pass.
    pub config: &'a Config,
    /// The working tree.
    pub worktree: Worktree<'a>,
    replaced: RefCell<BTreeSet<String>>,
}

impl<'a> Context<'a> {
    /// Creates the context of a pass towards the target of `worktree`.
    pub fn new(worktree: Worktree<'a>, compose: &'a Compose<'a>) -> Context<'a> {
        let Worktree { clients, config, state, git, repository, choice, .. } = worktree;
        let temp = repository.map_or_else(sys::trust::temp_dir, |_| state.temp());
        let skip = config.state_dir.clone();
        let revision = Revision {
            commit: &choice.target,
            listing: choice.listing.clone(),
            services: &config.services,
        };
        Context {
            clients,
            state: state.clone(),
            git,
            target: &choice.target,
            resolver: Resolver::new(git, repository, revision, compose, temp, skip),
            shared_projects: SharedProjects::default(),
            providers: Providers::default(),
            queue: RunQueue::default(),
            previews_partner: Cell::new(false),
            declared: RefCell::default(),
            config,
            worktree,
            replaced: RefCell::default(),
        }
    }

    /// From where to where it goes.
    pub fn commits(&self) -> Commits {
        let [current, target] =
            [&self.worktree.choice.position.head, self.target].map(|c| c.id.clone());
        Commits { current, target }
    }

    /// A report with what went wrong so far for the pass as a whole.
    pub fn report(&self, fetch_error: Option<Problem>) -> Report {
        let mut problems: Vec<_> =
            fetch_error.into_iter().chain(self.worktree.choice.refused.clone()).collect();
        problems.dedup();
        Report { commit: Some(self.commits()), problems, ..Report::default() }
    }

    /// Ids of the containers that the services planned so far would replace. A sync needs no
    /// foresight: it looks at what became of them.
    #[must_use]
    pub fn replaced(&self) -> BTreeSet<String> {
        self.replaced.borrow().clone()
    }

    /// Enters containers that a plan would replace.
    pub fn add_replaced(&self, replaced: impl IntoIterator<Item = String>) {
        self.replaced.borrow_mut().extend(replaced);
    }

    /// All services of the configuration, those of other hosts included.
    #[must_use]
    pub fn services(&self) -> &[Service] {
        &self.config.services
    }

    /// Whether compose may read the working tree: where commits are signed, nothing else has a say in what
    /// runs.
    #[must_use]
    pub fn trusts_tree(&self) -> bool {
        self.config.repo.allowed_signers.is_none()
    }

    /// How much must stay free on docker's disk.
    #[must_use]
    pub fn disk_floor_bytes(&self) -> u64 {
        self.config.disk_floor_bytes
    }
}
