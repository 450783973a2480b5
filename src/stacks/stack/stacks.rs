//! Resolves all stacks of one service at the start of a run. Their models (the output of
//! `docker compose config`) come from the cache, or from compose if an input has changed.
//!
//! A broken commit must not stop healing. So if the commit to deploy does not resolve, the last
//! model that did takes its place, and the problem is noted. That model may never have run, so it
//! is not deployed.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::containment::Contained;
use super::folders::TargetFiles;
use super::secrets::of_stack;
use super::settings::DeclaredSettings;
use super::{Stack, leaving};
use crate::model::difference;
use crate::model::storage::data::{Data, written_at};
use crate::model::storage::decrypted;
use crate::model::storage::mounts::writable;
use crate::resolve::decrypt::settings_hash;
use crate::resolve::env_command::env_of;
use crate::resolve::env_file::Env;
use crate::resolve::plain_files::PlainFiles;
use crate::resolve::reuse::{is_current, reuse_mounts};
use crate::resolve::spec::StackSpec;
use crate::resolve::{Resolver, jobs};
use crate::source::tree_diff::written::inputs_of_compose;
use crate::source::worktree::UsedPaths;
use renew_base::key_text::KeyText;
use renew_base::maps::IntoMap;
use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::sys::sha256::sha256;
use renew_clients::connections::Clients;
use renew_core::config::Service;
use renew_core::decide::effective_version::Unusable;
use renew_core::decide::needs::Graph;
use renew_core::decide::plan::{Leaving, Memory, MountSource, Renamed, ServiceKey};
use renew_core::decide::waves::Dependencies;
use renew_core::state::{Record, Resolved, ServiceLock, ServiceRecord, StateDir};

/// All stacks of a service.
pub struct Stacks {
    /// The stacks, in the order of the configuration.
    pub list: Vec<Stack>,
    /// The secret env file beside the repository.
    pub env: Env,
    /// The reason why the *target*, the commit to deploy, cannot be used. If a stack does not
    /// resolve, `list` has its last resolved model. An error in `x-renew` is noted here too.
    pub resolve_error: Option<Problem>,
    /// Recorded projects that the target renames. Each old name has a stack without services at the
    /// end of `list`.
    pub renamed: Vec<Renamed>,
    /// The limits on access to the host, if the service is contained.
    pub contained: Option<Contained>,
    /// Set if the service is to be taken down.
    pub leaving: Option<Leaving>,
    /// The settings in the compose files, if the target has usable stacks.
    pub settings: Option<DeclaredSettings>,
}

impl Stacks {
    /// Wraps stacks that have resolved, without the limits of `contained` or any settings.
    pub fn new(list: Vec<Stack>, env: Env) -> Stacks {
        Stacks {
            list,
            env,
            resolve_error: None,
            renamed: Vec::new(),
            contained: None,
            leaving: None,
            settings: None,
        }
    }

    /// Resolves every stack of a service. The `resolver` reads the target commit. Only a caller
    /// with the service's `lock` writes the cache.
    ///
    /// # Errors
    /// Fails if a stack does not resolve and has no earlier model, or if the run is interrupted.
    pub fn resolve(
        service: &Service,
        resolver: &Resolver<'_>,
        state: &StateDir,
        lock: Option<&ServiceLock>,
        clients: &Clients<'_>,
    ) -> Result<Stacks, Problem> {
        let base = resolver.git().base();
        // A service whose folder has left git has no compose files. It gets empty stacks.
        if let Some((list, leaving)) = leaving::stacks(service, base, state)? {
            return Ok(Stacks { leaving: Some(leaving), ..Stacks::new(list, Env::None) });
        }
        let mut list = Vec::new();
        // Get the secret variables, from the env file or `env_command`. If that fails, go on with
        // the earlier models, so that containers can still be healed.
        let (env, mut resolve_error) = match env_of(service, resolver, clients) {
            Ok(env) => (env, None),
            Err(problem) if problem.trouble == Trouble::Interrupted => return Err(problem),
            Err(problem) => (Env::Lost, Some(problem)),
        };
        let target = TargetFiles::find(service, resolver, state);
        // A problem that keeps every stack from resolving, so that compose need not be tried.
        let obstacle = resolve_error.clone().or(target.problem.clone());
        let now = clients.clock.now();
        for (index, files) in target.stacks.iter().enumerate() {
            let spec = StackSpec::new(service, files, base);
            let cached = state.cached(service.name.as_str(), index);
            if let Some(cached) = &cached {
                // Take compose's version from the cache if possible, which saves asking for it.
                resolver.reuse_version(cached);
            }
            // A cached model is valid if the stack's configuration, the settings for decrypting and
            // all inputs are unchanged. A contained service also needs `reached`, the paths outside
            // the commit, which a model from before it was contained lacks.
            let is_valid = |cached: &Resolved| {
                obstacle.is_none()
                    && cached.spec == spec.key_text()
                    && cached.decryption == settings_hash(service)
                    && (service.contained.is_none() || cached.reached.is_some())
                    && jobs::are_current(cached, &spec)
                    && is_current(resolver, cached, &spec, &env, now)
            };
            let result = match (&obstacle, cached) {
                (Some(problem), _) => Err(problem.clone()),
                (None, Some(cached)) if is_valid(&cached) => Ok(cached),
                (None, outdated) => {
                    if let Some(outdated) = &outdated {
                        reuse_mounts(resolver, outdated, &spec, &env);
                    }
                    let place = CachePlace { service, index, state, lock };
                    let compose = || run_compose(service, &spec, &env, resolver, clients);
                    place.fill(clients, resolver, &is_valid, &compose)
                }
            };
            let (spec, resolved) = match result {
                Ok(resolved) => (spec, resolved),
                Err(problem) => {
                    // Fall back on the last model that resolved. The target may have changed the
                    // stack's list of files, so look under the earlier list too.
                    let earlier = target.earlier(index, service, base, state);
                    let earlier = earlier.map(|files| StackSpec::new(service, &files, base));
                    let last = [spec].into_iter().chain(earlier).find_map(|spec| {
                        let last = state.last_resolved(service.name.as_str(), &spec.key_text())?;
                        Some((spec, last))
                    });
                    let Some(last) = last else { return Err(problem) };
                    resolve_error = Some(problem);
                    last
                }
            };
            list.push(Stack::with_hashed_inputs(spec, resolved));
        }
        if resolve_error.is_none() {
            // Remember which compose files the target has, so that the next run need not ask git.
            target.store(state, lock);
        }
        Stacks { resolve_error, ..Stacks::new(list, env) }
            .with_rules(service, resolver, state, clients)
    }

    /// Adds the limits of `contained` and the `x-renew` settings, and registers the secrets. An
    /// error in the settings counts like a commit that does not resolve.
    fn with_rules(
        mut self,
        service: &Service,
        resolver: &Resolver<'_>,
        state: &StateDir,
        clients: &Clients<'_>,
    ) -> Result<Stacks, Problem> {
        let git = resolver.git();
        self.contained =
            Contained::for_service(service, git.top(), [git.git_dir(), state.root()], clients);
        if let Some(contained) = &mut self.contained {
            self.list.iter().for_each(|stack| contained.learn(stack.model()));
            contained.drop_foreign_resources(
                &self.list,
                service,
                resolver.all_services(),
                state,
                clients,
            )?;
        }
        if self.resolve_error.is_none() {
            let settings = DeclaredSettings::read(
                service,
                &Vec::from_iter(self.list.iter().map(|it| it.declaration(git.top()))),
                || state.record(service.name.as_str()).unwrap_or_default(),
            );
            self.resolve_error = settings.problem();
            self.settings = self.resolve_error.is_none().then_some(settings);
        }
        self.keep_secret(git.top(), git.top());
        Ok(self)
    }

    /// Registers the secrets of the stacks for redaction. Reads repository files below `read_root`,
    /// so that an export can stand in for the working tree.
    pub fn keep_secret(&self, top: &Path, read_root: &Path) {
        self.list
            .iter()
            .for_each(|stack| renew_base::secrets::know(of_stack(stack, top, read_root)));
    }

    /// Converts a service's record into the planner's view of what was deployed (`Memory`), with a
    /// description of how each definition differs from git's.
    ///
    /// A definition counts as unchanged if only compose's version changed. While the env file is
    /// unreadable, so does a definition that has not yet received the last change of that file, so
    /// that nothing restarts. Reads no disk.
    pub fn memory(&self, record: &Record) -> Memory {
        let mut memory = record.memory();
        for stack in &self.list {
            let model = stack.model();
            // Adjust the planner's copy of the record. The planner sees a change where a hash in
            // the copy differs from git's.
            let Some(planner_project) = memory.projects.get_mut(model.project()) else { continue };
            let Some(recorded_project) = record.projects.get(model.project()) else { continue };
            for (name, value) in model.services() {
                let Some(recorded) = recorded_project.services.get(name) else { continue };
                let Some(planner_copy) = planner_project.services.get_mut(name) else { continue };
                let definition = model.definition(value);
                // The hash is lazy, because an unchanged compose service does not need it.
                let hash = LazyCell::new(|| sha256(&definition.to_string()));
                // `unlike` marks containers that differed from git when renew took them over.
                if recorded.unlike.is_some() && recorded.runs_as_declared(&hash) {
                    // Git now declares the definition that the container already had.
                    planner_copy.definition.clone_from(&recorded.definition_sha256);
                    planner_copy.unlike.clear();
                }
                let env = &stack.resolved.env_sha256;
                // The secret env file is unreadable, and the container was made from another
                // version of it than the model. Leave the container alone until the file is back.
                let awaits_env = self.env.is_lost() && planner_copy.env != *env;
                if stack.only_compose_changed(recorded) || awaits_env {
                    planner_copy.definition.clone_from(&hash);
                    if awaits_env {
                        planner_copy.env.clone_from(env);
                    }
                } else if recorded.definition != definition {
                    // The definition has really changed. Tell the planner where the data is now,
                    // which keys differ, and which decrypted files have new content.
                    if planner_copy.definition != *hash {
                        planner_copy.data_mounts = data_mounts(recorded);
                    }
                    planner_copy.difference = difference(&recorded.definition, &definition);
                    planner_copy.rotated_files =
                        decrypted::rotated(&recorded.definition, &definition);
                }
            }
        }
        memory
    }

    /// Returns the hash under which a `recorded` definition is to be compared with git's. If only
    /// compose's version has changed, that is the hash of git's definition, so that the two count
    /// as equal. Otherwise it is the recorded hash. Reads no disk.
    pub fn comparable_hash(&self, key: &ServiceKey, recorded: &ServiceRecord) -> String {
        for stack in &self.list {
            if stack.project() == key.project
                && recorded.unlike.is_none()
                && stack.only_compose_changed(recorded)
                && let Some(declared) = stack.model().service(&key.service)
            {
                return stack.model().definition_hash(declared);
            }
        }
        recorded.definition_sha256.clone()
    }

    /// Returns true if any stack declares the compose service, even in an inactive profile.
    pub fn declares(&self, name: &str) -> bool {
        self.list.iter().any(|stack| stack.resolved.services.contains(name))
    }

    /// Returns true if a stack has the compose service in an active profile.
    pub fn declares_in(&self, key: &ServiceKey) -> bool {
        super::declared(&self.list, key).is_some()
    }

    /// The projects these stacks belong to.
    pub fn projects(&self) -> BTreeSet<String> {
        self.list.iter().map(|stack| stack.project().to_owned()).collect()
    }

    /// The dependencies between compose services, by project.
    pub fn depends_on(&self) -> BTreeMap<String, Dependencies> {
        let mut all: BTreeMap<String, Dependencies> = BTreeMap::new();
        for stack in &self.list {
            all.entry(stack.project().to_owned()).or_default().extend(stack.model().depends_on());
        }
        all
    }

    /// The dependencies between compose services, as a graph.
    pub fn dependencies(&self) -> Graph {
        Graph::new(&self.depends_on())
    }

    /// Paths of the repository that the stacks use.
    pub fn paths(&self) -> BTreeSet<String> {
        let mut paths = BTreeSet::new();
        for Stack { spec, resolved, .. } in &self.list {
            paths.extend(spec.files.iter().map(|file| file.to_string_lossy().into_owned()));
            // `tracked` has the files that compose read, and `sources` those that containers mount.
            paths.extend(resolved.tracked.keys().chain(resolved.sources.keys()).cloned());
            paths.extend(resolved.submodules.iter().cloned());
        }
        paths
    }

    /// The paths of the host that the containers of the stacks can write.
    pub fn writable(&self) -> Vec<PathBuf> {
        self.list.iter().flat_map(|stack| writable(stack.model())).collect()
    }

    /// The files of the repository that compose reads for the stacks.
    pub fn inputs(&self) -> BTreeSet<String> {
        self.list.iter().flat_map(|stack| inputs_of_compose(&stack.resolved)).collect()
    }

    /// Returns the paths that the stacks use of the working tree at `top`.
    pub fn used_paths(&self, top: &Path) -> UsedPaths {
        let mut used =
            UsedPaths { all: self.paths(), large: BTreeSet::new(), mounted: BTreeMap::new() };
        for stack in &self.list {
            used.large.extend(stack.resolved.large.iter().cloned());
            let model = stack.model();
            for (name, service) in model.services() {
                used.mounted.entry(name.clone()).or_default().extend(model.mounted(service, top));
            }
        }
        used
    }

    /// Says what keeps the target from being used: its `x-renew` settings, the secret env file or
    /// the stack itself. `None` if nothing does.
    pub fn unusable(&self) -> Option<Unusable> {
        if self.resolve_error.as_ref()?.cause == Cause::StackSettings {
            return Some(Unusable::Settings);
        }
        Some(if self.env.is_lost() { Unusable::EnvFile } else { Unusable::Stack })
    }

    /// The variables that nothing defines, by project.
    pub fn unset_variables(&self) -> BTreeMap<&str, &[String]> {
        self.list
            .iter()
            .filter(|stack| !stack.resolved.warnings.is_empty())
            .map(|stack| (stack.project(), stack.resolved.warnings.as_slice()))
            .into_map()
    }
}

/// Resolves one stack with compose, with its encrypted files in plain text.
fn run_compose(
    service: &Service,
    spec: &StackSpec,
    env: &Env,
    resolver: &Resolver<'_>,
    clients: &Clients<'_>,
) -> Result<Resolved, Problem> {
    resolver.begin_stack(spec)?;
    let plain = PlainFiles::decrypt_into_export(service, spec, env, resolver, clients)?;
    let resolved = plain.conclude(resolver.resolve(spec, env, clients.clock.now()))?;
    match &service.contained {
        // The limits of `contained` apply to the host paths that files and links lead to.
        Some(_) => resolver.with_reached(resolved, spec, env),
        None => Ok(resolved),
    }
}

/// The place of a stack in the cache, which only the run with the `lock` may write.
struct CachePlace<'a> {
    service: &'a Service,
    index: usize,
    state: &'a StateDir,
    lock: Option<&'a ServiceLock>,
}

impl CachePlace<'_> {
    /// Returns a model that another run has just resolved, if it passes `is_valid`, and otherwise
    /// runs compose. A caller without the lock cannot write the cache, and leaves the model in
    /// memory for the next caller. A failure to store the model is only logged, because a full disk
    /// must not prevent healing.
    fn fill(
        self,
        clients: &Clients<'_>,
        resolver: &Resolver<'_>,
        is_valid: &dyn Fn(&Resolved) -> bool,
        compose: &dyn Fn() -> Result<Resolved, Problem>,
    ) -> Result<Resolved, Problem> {
        let CachePlace { service, index, state, lock } = self;
        // The slot is this stack's place in the memory of the process. Taking it waits for any
        // other run that is resolving the same stack, and yields a model that such a run could not
        // store.
        let slot =
            clients.process_cache().map(|it| it.models.of(service, index, resolver.all_services()));
        let slot = slot.unwrap_or_default();
        let (_turn, unstored) = slot.take();
        if let Some(stored) = state.cached(service.name.as_str(), index).filter(is_valid) {
            return Ok(stored);
        }
        let model = unstored
            .filter(is_valid)
            .map_or_else(|| clients.while_prefetching_info(compose), Ok)?;
        match lock.map(|lock| state.cache(lock, index, &model)) {
            None => slot.leave(&model),
            Some(Err(problem)) => log::warn!("{problem}"),
            Some(Ok(())) => {}
        }
        Ok(model)
    }
}

/// The mounts of a deployed compose service that hold data, by their path in the container. A host
/// path that is gone has no data to lose. Containers that were made in another directory are left
/// out, since a separate check protects their data.
fn data_mounts(past: &ServiceRecord) -> BTreeMap<String, MountSource> {
    let mut mounts = BTreeMap::new();
    // `elsewhere` is the other directory, for containers that were made in one.
    for (target, data) in written_at(&past.definition).filter(|_| past.elsewhere.is_none()) {
        let source = match data {
            Data::Volume(name) => MountSource::Volume(name),
            Data::Path(path) => {
                // Keep a folder, or a single file that does not come from git.
                let is_tracked = past.files.keys().any(|file| path.ends_with(file));
                if !path.is_dir() && (is_tracked || !path.is_file()) {
                    continue;
                }
                MountSource::Bind(path.to_string_lossy().into_owned())
            }
        };
        mounts.insert(target, source);
    }
    mounts
}
