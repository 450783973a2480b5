//! Everything that the runs of one pass share. A pass is one fetch, followed by a run of each
//! chosen service towards the same commit, the target.
//!
//! The context holds the clients, the state directory and the working tree. It also holds what the
//! runs have to know of each other, such as their order and which service creates a network, and
//! caches that spare each run from resolving the other services again. It runs nothing itself.

pub(crate) mod fix_search;
pub mod pass_facts;
mod providers;
pub mod run_queue;
pub mod searches;
pub mod shared_projects;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::report::{Commits, Report};
use pass_facts::PassFacts;
use renew_base::problem::Problem;
use renew_base::sys;
use renew_clients::connections::Clients;
use renew_clients::connections::freshness::Freshness;
use renew_clients::docker::compose::Compose;
use renew_clients::git::{Commit, Git};
use renew_core::config::Config;
use renew_core::config::discover::Moved;
use renew_core::state::repository::head::Head;
use renew_core::state::{Loaded, StateDir};
use renew_stacks::resolve::{Resolver, ResolverMemory, Revision};
use renew_stacks::source::folders::Folders;
use renew_stacks::source::worktree::{TreeMemory, Worktree};
use renew_stacks::stack::Stack;
use run_queue::RunQueue;
use shared_projects::SharedProjects;

/// The resolved stacks of a service, or the text of its compose files if they do not resolve.
pub type DeclaredStacks = Arc<Result<Vec<Stack>, String>>;

/// The state that all runs of a pass share.
pub struct Context<'a> {
    /// Engine, compose, registries and clock.
    pub clients: &'a Clients<'a>,
    /// What the pass has done to containers, and found out about them.
    pub facts: PassFacts,
    /// The state directory.
    pub state: StateDir,
    /// The repository, including the objects that a plan fetched.
    pub git: &'a Git<'a>,
    /// The target commit.
    pub target: &'a Commit,
    /// Resolves the stacks of the target commit.
    pub resolver: Resolver<'a>,
    /// The owners of compose services in projects that several services use.
    pub shared_projects: SharedProjects,
    /// Cache of the resources that each service creates: `network NAME`, `volume NAME` and
    /// `container NAME`, with the engine's names.
    provided: RefCell<BTreeMap<String, providers::Provided>>,
    /// The order of the runs.
    pub queue: RunQueue,
    /// Set while another service is previewed as the partner of a handover. That preview assumes
    /// that all other services release the ports, names, addresses and data that it needs.
    pub previews_partner: Cell<bool>,
    /// Cache of the stacks of other services, by service name.
    pub declared: RefCell<BTreeMap<String, DeclaredStacks>>,
    /// The record (a service's state file) that a run has loaded last, by which the run can tell
    /// that it has nothing new to store.
    pub loaded: RefCell<Option<Loaded>>,
    /// Cache of [`Context::directories`].
    pub directories: OnceCell<Arc<BTreeSet<String>>>,
    /// The newest commit, in a pass that has noted it.
    pub head: Option<Arc<Head>>,
    /// Looks for a newer commit while a run waits for a site, in a pass that follows the branch.
    pub search_fix: Option<fix_search::Search>,
    /// The configuration of this pass.
    pub config: &'a Config,
    /// The working tree.
    pub worktree: Worktree<'a>,
    /// The ids of the containers that the services previewed so far would replace.
    replaced: RefCell<BTreeSet<String>>,
}

/// The part of a [`Context`] that is kept while its pass waits. It borrows nothing.
pub struct ContextMemory {
    tree: TreeMemory,
    resolver: ResolverMemory,
    shared_projects: SharedProjects,
    provided: RefCell<BTreeMap<String, providers::Provided>>,
    queue: RunQueue,
    declared: RefCell<BTreeMap<String, DeclaredStacks>>,
    directories: OnceCell<Arc<BTreeSet<String>>>,
    head: Option<Arc<Head>>,
}

impl<'a> Context<'a> {
    /// Creates the context of a pass towards the target of `worktree`.
    pub fn new(worktree: Worktree<'a>, compose: &'a Compose<'a>, facts: &PassFacts) -> Context<'a> {
        let Worktree { clients, config, state, git, repository, choice, .. } = worktree;
        // A sync has the `repository`, or relies on what another pass has read of it (`Shared`). It
        // keeps its temporary files in the state directory, and a preview does not.
        let is_sync = repository.is_some() || clients.round.freshness.get() == Freshness::Shared;
        let temp = if is_sync { state.temp() } else { sys::disk::trust::temp_dir() };
        let skip = config.state_dir.clone();
        let revision = Revision {
            formerly_tracked: &choice.formerly_tracked,
            commit: &choice.target,
            listing: choice.listing.clone(),
            services: &config.services,
        };
        Context {
            clients,
            facts: facts.clone(),
            state: state.clone(),
            git,
            target: &choice.target,
            resolver: Resolver::new(git, repository, revision, compose, temp, skip),
            shared_projects: SharedProjects::default(),
            provided: RefCell::default(),
            queue: RunQueue::default(),
            previews_partner: Cell::new(false),
            declared: RefCell::default(),
            loaded: RefCell::default(),
            directories: OnceCell::new(),
            head: None,
            search_fix: None,
            config,
            worktree,
            replaced: RefCell::default(),
        }
    }

    /// Ends the borrows, and keeps what has been learned. The export (a private copy of the target
    /// commit) takes disk space and memory, so it is kept only for runs that have yet to begin.
    pub fn into_memory(self) -> ContextMemory {
        let Context { shared_projects, provided, queue, declared, directories, head, .. } = self;
        let (tree, mut resolver) = (self.worktree.into_memory(), self.resolver.memory);
        if queue.is_empty() {
            resolver.remove_export();
        }
        ContextMemory {
            tree,
            resolver,
            shared_projects,
            provided,
            queue,
            declared,
            directories,
            head,
        }
    }

    /// Continues where an earlier context of the same pass ended.
    #[must_use]
    pub fn recall(mut self, memory: ContextMemory) -> Context<'a> {
        let ContextMemory { shared_projects, provided, queue, declared, directories, head, .. } =
            memory;
        self.worktree.recall(memory.tree);
        self.resolver.memory = memory.resolver;
        Context { shared_projects, provided, queue, declared, directories, head, ..self }
    }

    /// Returns the commit at the start of the pass and the target commit.
    pub fn commits(&self) -> Commits {
        let current = self.worktree.choice.position.head.id.clone();
        Commits { current, target: self.target.id.clone() }
    }

    /// Returns the directories that the containers of the configuration's stacks belong to.
    pub fn directories(&self) -> Arc<BTreeSet<String>> {
        Arc::clone(self.directories.get_or_init(|| {
            let place = self.git.top().join(self.git.base());
            let stacks = self.config.services.iter().flat_map(|service| &service.stacks);
            let folders = stacks.filter_map(|files| Some(place.join(files.first()?.parent()?)));
            // A stack that `discover` found may have moved, and its containers may still name an
            // earlier folder.
            let members = self.config.services.iter().flat_map(|service| &service.discovered);
            let earlier = members.flat_map(|member| &member.moved).flat_map(Moved::folders);
            let earlier = earlier.map(|folder| place.join(folder));
            let real =
                folders.chain(earlier).chain([place.clone()]).map(|dir| sys::disk::fs::real(&dir));
            Arc::new(real.map(|dir| dir.to_string_lossy().into_owned()).collect())
        }))
    }

    /// The stack folders of the target.
    pub fn folders(&self) -> Folders<'_> {
        let Context { clients, config, git, .. } = self;
        Folders { clients, config, git, choice: self.worktree.choice }
    }

    /// Starts a report with the problems that concern the whole pass.
    pub fn report(&self, fetch_error: Option<Problem>) -> Report {
        let mut problems: Vec<_> =
            fetch_error.into_iter().chain(self.worktree.choice.refused.clone()).collect();
        problems.dedup();
        problems.extend_from_slice(&self.config.discovery.clashes);
        Report { commit: Some(self.commits()), problems, ..Report::default() }
    }

    /// Returns the ids of the containers that the services previewed so far would replace.
    /// Empty in a sync, which observes the real containers instead.
    pub fn replaced(&self) -> BTreeSet<String> {
        self.replaced.borrow().clone()
    }

    /// Notes the ids of containers that a preview would replace.
    pub fn add_replaced(&self, replaced: impl IntoIterator<Item = String>) {
        self.replaced.borrow_mut().extend(replaced);
    }

    /// Returns true if compose may read the working tree. If commits must be signed, unsigned
    /// local files must not influence a container.
    pub fn trusts_tree(&self) -> bool {
        self.config.repo.allowed_signers.is_none()
    }
}
