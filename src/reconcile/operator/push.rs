//! The host's side of `renew push`, by which an operator sends a commit straight to the host as a
//! git pack.
//!
//! The commit has to pass the same checks as a fetched one, must fit on the disk, and must not turn
//! off the listener for pushes. Only then is the pack kept, and the commit stored as the *target*,
//! the commit that runs deploy. The pass that follows changes the containers.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use crate::images::disk_space::bytes;
use crate::pass::{self, PassRequest};
use crate::report::Report;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::fs::free_bytes;
use renew_clients::connections::Clients;
use renew_clients::git::objects::object_format::ObjectFormat;
use renew_clients::git::push::incoming;
use renew_clients::git::push::incoming::IncomingPack;
use renew_clients::git::{self, AllowedSigners, Git, Listing, TreePosition};
use renew_core::config::{self, Config, PushFollow};
use renew_core::state::repository::pushed::PushedCommit;
use renew_core::state::repository::{commits, pushed};
use renew_core::state::{StateDir, releases};
use renew_stacks::source::folders::Folders;
use renew_stacks::source::open::{is_missing, open, open_or_clone};
use renew_stacks::source::pushed::follows_branch;
use renew_stacks::source::target;
use renew_stacks::source::target::TargetChoice;

/// Time that the remote gets before a push goes on without it.
const REMOTE_TIMEOUT: Duration = Duration::from_secs(15);

/// The new files of a push may be this many times `push.max_bytes`: text packs to about a quarter.
const EXPANSION_MAX: u64 = 4;

/// The repository of a host, ready for one push.
pub struct PushIntake<'a> {
    clients: &'a Clients<'a>,
    request: PassRequest<'a>,
    state: StateDir,
    git: Git<'a>,
}

impl<'a> PushIntake<'a> {
    /// Opens the repository for a push of the commit `id`. A host without one, and without a remote, gets
    /// a blank one, with the hash algorithm that this id has.
    ///
    /// # Errors
    /// Fails if the repository or the state directory is unusable, or others could write to them.
    pub fn open(
        clients: &'a Clients<'a>,
        config: &'a Config,
        id: &str,
    ) -> Result<PushIntake<'a>, Problem> {
        let format = ObjectFormat::of_id(id);
        let intake = PushIntake::open_or_create(clients, config, format)?;
        git::push::blank::adapt(&intake.git, format)?;
        Ok(intake)
    }

    fn open_or_create(
        clients: &'a Clients<'a>,
        config: &'a Config,
        format: ObjectFormat,
    ) -> Result<PushIntake<'a>, Problem> {
        let request = PassRequest::for_all(config);
        let deadline = pass::git_deadline(&request);
        // A missing repository is created blank, unless `push.follow` asks for the branch.
        let git = match open_or_clone(clients, config, deadline) {
            Err(problem)
                if is_missing(&problem)
                    && !matches!(
                        config.push.follow,
                        Some(PushFollow::Both | PushFollow::Branch)
                    ) =>
            {
                git::push::blank::create(
                    format,
                    &config.repo.dir,
                    deadline,
                    clients.exec.as_ref(),
                )?;
                open(clients, config, deadline)?
            }
            opened => opened?,
        };
        if let Some(problem) = git.distrust() {
            return Err(problem.clone());
        }
        let state = StateDir::at(&config.state_dir);
        state.prepare()?;
        Ok(PushIntake { clients, request, git: git.recorded_at(state.running_git()), state })
    }

    /// Returns the newest commits of the repository if it lacks any of `bases`.
    ///
    /// # Errors
    /// When git fails.
    pub fn other_bases(&self, bases: &[String]) -> Result<Option<Vec<String>>, Problem> {
        for base in bases {
            if self.git.commit(base)?.is_none() {
                return incoming::newest_commits(&self.git).map(Some);
            }
        }
        Ok(None)
    }

    /// Fetches the branch, if the host follows one. It has the history that a shallow clone, as in
    /// a CI job, cannot send.
    ///
    /// # Errors
    /// Fails if the repository is unusable. A remote that is down is no error.
    pub fn catch_up(&self) -> Result<(), Problem> {
        if follows_branch(self.request.config, &self.git)? {
            let child_record = self.state.running_git();
            let repository =
                pass::repository(self.clients, &self.request, &self.git, &child_record);
            let lock = repository.lock()?;
            self.fetch(&repository.with_repair(&lock, |_| self.position())?);
        }
        Ok(())
    }

    /// Checks that `disk_floor` stays free with a pack of this size, which is stored twice at
    /// first.
    ///
    /// # Errors
    /// `disk_low`.
    pub fn check_room(&self, pack_bytes: u64) -> Result<(), Problem> {
        let needed = pack_bytes.saturating_mul(2);
        self.check_floor(self.state.root(), needed)?;
        self.check_floor(self.git.git_dir(), needed)
    }

    /// Makes the commit `id` of the file `pack` the target.
    ///
    /// # Errors
    /// Fails if the pack or the commit is refused, or git fails. The target is unchanged then.
    pub fn accept(&self, operator: &str, run: &str, id: &str, pack: &Path) -> Result<(), Problem> {
        let config = self.request.config;
        let pack = incoming::index(&self.git, pack, id, config.push.max_bytes)?;
        let child_record = self.state.running_git();
        let repository = pass::repository(self.clients, &self.request, &self.git, &child_record);
        let lock = repository.lock()?;
        let mut position = repository.with_repair(&lock, |_| self.position())?;
        let has_branch = follows_branch(config, &self.git)?;
        if has_branch && self.fetch(&position) {
            position = self.position()?;
        }
        // Only a commit that passes the checks gets its pack kept. The tip of the branch is stored
        // with it only if the host follows a branch.
        let (mut push, _) = self.judge(operator, &pack, &position)?;
        push.run = run.to_owned();
        push.base = push.base.filter(|_| has_branch);
        let needed = self.needed_commits(&position)?;
        repository.with_repair(&lock, |git| pack.keep(git, &needed))?;
        pushed::save(&self.state, &lock, Some(push))
    }

    /// Reports what a push of the commit `id` would do, by the configuration that it would bring.
    ///
    /// # Errors
    /// As [`PushIntake::accept`].
    pub fn plan(&self, operator: &str, id: &str, pack: &Path) -> Result<Report, Problem> {
        let config = self.request.config;
        let pack = incoming::index(&self.git, pack, id, config.push.max_bytes)?;
        let (_, choice) = self.judge(operator, &pack, &self.position()?)?;
        let brought = self.brought_config(&pack)?;
        let (clients, config) = (self.clients, brought.as_ref().unwrap_or(config));
        // The commit may add or remove stack folders, and with them services.
        let folders = Folders { clients, config, git: &pack.reader, choice: &choice }.preview()?;
        let config = config.with_folders(&folders);
        pass::plan_choice(clients, &PassRequest::for_all(&config), &pack.reader, &choice)
    }

    /// Reads what is checked out. A repository without a commit first gets a blank branch.
    fn position(&self) -> Result<TreePosition, Problem> {
        let config = self.request.config;
        match target::position(config, &self.git) {
            Err(problem) if problem.cause == Cause::NothingCommitted => {
                git::push::blank::start_branch(&self.git, &config.repo.branch)?;
                target::position(config, &self.git)
            }
            read => read,
        }
    }

    /// Fetches the branch before a push is stored. The next scheduled run would otherwise mistake a
    /// commit that was on the branch before the push for one that came after it. Returns true if
    /// the branch has moved.
    fn fetch(&self, position: &TreePosition) -> bool {
        let (repo, known) = (&self.request.config.repo, position.upstream.as_ref());
        let git = self.git.clone().within(REMOTE_TIMEOUT);
        let fetched = git::remote::fetch::if_changed(&git, &repo.remote, &repo.branch, known);
        if let Err(problem) = &fetched {
            log::warn!("taking the push without a fetch: {}", problem.message);
        }
        fetched == Ok(git::FetchOutcome::Fetched)
    }

    /// Puts the commit through every check of a fetched one, and limits its size.
    fn judge(
        &self,
        operator: &str,
        pack: &IncomingPack<'_>,
        position: &TreePosition,
    ) -> Result<(PushedCommit, TargetChoice), Problem> {
        let (config, git, id) = (self.request.config, &pack.reader, &pack.commit.id);
        // The commit that is checked out stands in if none has passed these checks yet. A blank
        // repository has neither.
        let previous_push = pushed::load(&self.state)?;
        let head = (!git::push::blank::is_blank(&position.head)).then(|| position.head.id.clone());
        let last_accepted = head.map(|head| commits::accepted(&self.state).unwrap_or(head));
        if let Some(signers) = &config.repo.allowed_signers {
            AllowedSigners::read(signers, git)?.verify(git, id)?;
        }
        // With `fast_forward_only`, the commit has to build on the previous push, or else on the
        // last accepted commit.
        let last = previous_push.as_ref().map(|push| &push.commit).or(last_accepted.as_ref());
        if let Some(last) = last.filter(|_| config.repo.fast_forward_only) {
            git::fast_forward::check_push(git, id, last)?;
        }
        let tip = position.upstream.as_ref();
        let push = PushedCommit {
            commit: id.clone(),
            tree: pack.commit.tree.clone(),
            operator: operator.to_owned(),
            run: String::new(),
            at: self.clients.clock.now(),
            base: tip.map(|tip| tip.id.clone()),
            in_branch: tip
                .map_or(Ok(false), |tip| git::fast_forward::is_ancestor(git, id, &tip.id))?,
            accepted: previous_push.map_or(last_accepted, |push| push.accepted),
        };
        // Choose the target as a pass would after this push, which applies the remaining checks.
        let wanted = pack.commit.clone();
        let choice =
            target::choose_commit(config, &self.state, git, position, wanted, Some(&push), None)?;
        if let Some(problem) = choice.refused {
            return Err(problem);
        }
        if let Some(listing) = &choice.listing {
            self.check_size(listing, position)?;
        }
        if self.brought_config(pack)?.is_some_and(|brought| brought.push.listen.is_none()) {
            return Err(Problem::setup(
                Cause::Config,
                "the pushed configuration lacks push.listen, so it would lock you out",
                "add push.listen to it; turn the listener off through the branch or on the host",
            ));
        }
        Ok((push, choice))
    }

    /// Refuses a commit whose new files are out of proportion to `push.max_bytes`, or to the disk.
    fn check_size(&self, listing: &Listing, position: &TreePosition) -> Result<(), Problem> {
        // Most trees fit as a whole, which spares listing the present one.
        let all = listing.entries().map(|entry| entry.size);
        if self.check_growth(all.fold(0, u64::saturating_add)).is_ok() {
            return Ok(());
        }
        let present = git::objects::tree::list(&self.git, &position.head.tree)?;
        let mut growth = 0_u64;
        for entry in listing.entries() {
            if present.entry(entry.path).is_none_or(|old| old.oid != entry.oid) {
                growth = growth.saturating_add(entry.size);
            }
        }
        self.check_growth(growth)
    }

    fn check_growth(&self, growth: u64) -> Result<(), Problem> {
        let limit = self.request.config.push.max_bytes.saturating_mul(EXPANSION_MAX);
        if growth > limit {
            return Err(Problem::setup(
                Cause::PushTooLarge,
                format!("the new files unpack to {}, the limit is {}", bytes(growth), bytes(limit)),
                "keep large files out of the repository, or raise push.max_bytes on the host",
            ));
        }
        self.check_floor(self.git.top(), growth)
    }

    fn check_floor(&self, dir: &Path, needed: u64) -> Result<(), Problem> {
        let floor = self.request.config.disk_floor_bytes;
        let Some(free) = free_bytes(dir).ok().filter(|free| *free < floor.saturating_add(needed))
        else {
            return Ok(());
        };
        let [free, needed, floor] = [free, needed, floor].map(bytes);
        Err(Problem::setup(
            Cause::DiskLow,
            format!("{} has {free} free: the push needs {needed} above {floor}", dir.display()),
            "free space on the host, or lower disk_floor",
        ))
    }

    /// Parses the commit's version of the configuration file, if that lies in the repository.
    fn brought_config(&self, pack: &IncomingPack<'_>) -> Result<Option<Config>, Problem> {
        let config = self.request.config;
        let Some(path) = target::config_path(config, &self.git) else { return Ok(None) };
        let text = pack.reader.content_at(&pack.commit.id, &path.to_string_lossy())?;
        match text.map(|text| config::parse_in_tree(&text, &config.path)).transpose() {
            // A reload never moves the state directory either.
            Ok(loaded) => Ok(loaded.map(|loaded| Config {
                state_dir: config.state_dir.clone(),
                state_place: config.state_place.clone(),
                ..loaded.config
            })),
            Err(errors) => {
                let first = errors.first().map(|error| error.headline()).unwrap_or_default();
                let message = format!("the pushed configuration does not load: {first}");
                Err(Problem::setup(Cause::Config, message, "`renew validate` lists its errors"))
            }
        }
    }

    /// Lists the commits whose files are in use, or that a rollback could need.
    fn needed_commits(&self, position: &TreePosition) -> Result<BTreeSet<String>, Problem> {
        let mut needed = BTreeSet::from([position.head.id.clone()]);
        needed.extend(pushed::load(&self.state)?.map(|push| push.commit));
        for name in self.state.recorded() {
            let current = self.state.record(&name).map(|record| (record.commit, record.projects));
            let earlier = releases::load(&self.state, &name).into_iter();
            for (commit, projects) in earlier.map(|old| (old.commit, old.projects)).chain(current) {
                needed.insert(commit);
                for project in projects.into_values() {
                    needed.extend(project.services.into_values().map(|service| service.commit));
                }
            }
        }
        Ok(needed)
    }
}
