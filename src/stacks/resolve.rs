//! Turns the stacks of a commit into models, the JSON that `docker compose config` prints.
//!
//! A run needs the models of its target (the commit to deploy) before the working tree moves, so
//! compose resolves each stack in an export, a private copy of that commit. Each result lists the
//! files that it depends on, so that it can be cached until one of those files changes. `inputs`
//! says how the files are found, and `reuse` decides whether a cached model is still valid.

pub mod clean_copy;
pub mod decrypt;
mod dropped_keys;
pub mod encrypted;
pub mod encrypted_mounts;
pub mod env_command;
pub mod env_file;
pub mod export;
mod failure;
mod input_set;
pub mod inputs;
pub mod jobs;
pub mod kept_output;
pub mod plain_files;
pub mod profiles;
pub mod recipe;
pub mod reuse;
mod scope;
pub mod secrets;
pub mod settings_places;
pub mod spec;
mod state_paths;
pub mod tree_change;
pub mod unset_uses;
pub mod unset_variables;
mod version;

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use chrono::{DateTime, Utc};
use serde_json::Value;

use crate::model::complete::complete;
use crate::model::privileges::all_asked_paths;
use crate::model::providers::refuse_providers;
use crate::model::storage::private_paths::refuse_private;
use crate::model::{Model, parse};
use crate::source::formerly_tracked::FormerlyTracked;
use crate::source::repository::Repository;
use dropped_keys::{hides_label_files, names_key};
use env_file::Env;
use export::formerly_tracked::HostContent;
use export::selection::Selection;
use export::{Export, Opened, data_folders};
use inputs::detour::Detour;
use inputs::mounted::MountedPaths;
use inputs::referenced_files;
use profiles::may_hide_services;
use renew_base::key_text::KeyText;
use renew_base::problem::Problem;
use renew_base::secrets::SecretScope;
use renew_base::sys::sha256::sha256;
use renew_clients::docker::compose::{Compose, Scope, TempFile, with_all_required};
use renew_clients::git::{self, Commit, EntryKind, Git, Listing};
use renew_core::config::Service;
use renew_core::config::discover::Catalogue;
use renew_core::state::repository::formerly_tracked_files;
use renew_core::state::repository::formerly_tracked_files::FormerlyTrackedFiles;
use renew_core::state::{Resolved, StateDir, UnsetVariable};
use spec::{DEADLINE, StackSpec};
use unset_uses::UnsetSearch;
use unset_variables::unset_variables;

/// Part of the cache key. Raise it when a [`Resolved`] is derived differently from the same inputs.
const FORMAT: u32 = 12;

/// The model and the warnings that `docker compose config` printed.
type ConfigOutput = Result<(Vec<u8>, String), Problem>;

/// The commit that a [`Resolver`] works on.
pub struct Revision<'a> {
    /// The commit.
    pub commit: &'a Commit,
    /// The files of the commit, if they have been listed already.
    pub listing: Option<Arc<Listing>>,
    /// The services whose stacks may be resolved.
    pub services: &'a [Service],
    /// The files that were taken out of git and stay on the host, as after `git rm --cached .env`.
    pub formerly_tracked: &'a FormerlyTracked,
}

/// Resolves stacks of one target commit.
pub struct Resolver<'a> {
    git: &'a Git<'a>,
    repository: Option<Repository<'a>>,
    revision: Revision<'a>,
    compose: &'a Compose<'a>,
    temp: PathBuf,
    state_dir: PathBuf,
    /// The stored list of formerly tracked files. Only `of_commit` fills it, for an older commit.
    untracked_earlier: FormerlyTrackedFiles,
    /// The results so far, which may be moved to another resolver of the same commit.
    pub memory: ResolverMemory,
    /// No stack is read outside a scope of secrets. Outside a run, they are forgotten with the resolver.
    _secrets: Option<SecretScope>,
}

/// The costly results of a [`Resolver`].
#[derive(Default)]
pub struct ResolverMemory {
    export: OnceCell<Export>,
    /// The files of the commit, if they were needed before the export.
    listing: OnceCell<Arc<Listing>>,
    version: OnceCell<String>,
    /// Cache of [`reuse::unchanged`].
    pub unchanged: OnceCell<Arc<BTreeSet<String>>>,
    /// The stack folders of the commit, if the configuration was loaded with other ones.
    pub newer_catalogue: Option<Catalogue>,
    /// The ids of the mounted files and folders in which earlier models have found no LFS pointer.
    without_pointers: RefCell<BTreeSet<String>>,
    /// The results of `env_command` by service, and of `decrypt_command` by service and file.
    command_outputs: RefCell<BTreeMap<String, Result<Vec<u8>, Problem>>>,
}

impl ResolverMemory {
    /// Removes the export. It is made again if it is needed.
    pub fn remove_export(&mut self) {
        self.export.take();
        self.listing.take();
    }
}

impl<'a> Resolver<'a> {
    /// Creates a resolver that writes its temporary files below `temp`. With a `repository`, it
    /// repairs damage that it meets during the export.
    pub fn new(
        git: &'a Git<'a>,
        repository: Option<Repository<'a>>,
        revision: Revision<'a>,
        compose: &'a Compose<'a>,
        temp: PathBuf,
        state_dir: PathBuf,
    ) -> Resolver<'a> {
        let memory = ResolverMemory::default();
        Resolver {
            git,
            repository,
            revision,
            compose,
            temp,
            state_dir,
            untracked_earlier: FormerlyTrackedFiles::new(),
            memory,
            _secrets: SecretScope::unless_open(),
        }
    }

    pub fn of_commit<'c>(&'c self, commit: &'c Commit) -> Resolver<'c> {
        let revision = Revision { commit, listing: None, ..self.revision };
        let resolver = Resolver::new(
            self.git,
            self.repository,
            revision,
            self.compose,
            self.temp.clone(),
            self.state_dir.clone(),
        );
        Resolver {
            untracked_earlier: formerly_tracked_files::load(&StateDir::at(&self.state_dir)),
            ..resolver
        }
    }

    /// The repository.
    pub fn git(&self) -> &'a Git<'a> {
        self.git
    }

    pub fn all_services(&self) -> &'a [Service] {
        self.revision.services
    }

    pub fn tree(&self) -> &str {
        &self.revision.commit.tree
    }

    /// Returns true if the commit has a file at `path`, also through a link to a folder.
    pub fn has_file(&self, path: &str) -> Result<bool, Problem> {
        let listing = match self.revision.listing.as_ref().or(self.memory.listing.get()) {
            Some(listing) => listing,
            None => {
                let listed = git::objects::tree::shared(self.git, self.tree())?;
                self.memory.listing.get_or_init(|| listed)
            }
        };
        let kind = |path: &Path| listing.entry(path.to_str()?).map(|entry| entry.kind);
        let path = Path::new(path);
        if path.ancestors().any(|part| kind(part) == Some(EntryKind::Link)) {
            let export = self.export()?;
            export.provide(self.git, &[self.git.top().join(path)])?;
            return Ok(export.root().join(path).is_file());
        }
        Ok(kind(path).is_some_and(|kind| !matches!(kind, EntryKind::Folder | EntryKind::Submodule)))
    }

    /// The folder for temporary files.
    pub fn temp(&self) -> &Path {
        &self.temp
    }

    /// Saves a `compose version` call if an `earlier` result comes from the same executable.
    pub fn reuse_version(&self, earlier: &Resolved) {
        if earlier.compose == self.compose.executable() {
            self.memory.version.get_or_init(|| earlier.compose_version.clone());
        }
    }

    /// The cache key of a stack, without the commit. It is stored, so its text must not change.
    fn key(&self, spec: &StackSpec, env: &Env) -> String {
        let parts = [
            FORMAT.to_string(),
            spec.key_text() + &spec.variables_key(),
            self.compose.identity().key_text(),
            self.git.top().key_text(),
        ];
        let env_hash = env.sha256().key_text();
        let more = if self.git.follows_submodules() { " submodules" } else { "" };
        let sparse =
            git::worktree::sparse::stamp(self.git).map(|it| it.key_text()).unwrap_or_default();
        let formerly_tracked = self.revision.formerly_tracked.key();
        sha256(&format!("({}) {env_hash}{more}{sparse}{formerly_tracked}", parts.join(", ")))
    }

    /// Puts the folder of a stack into the export. From now on, every path of the commit that is
    /// looked up counts as an input of that stack, and no earlier one does.
    ///
    /// # Errors
    /// The target cannot be exported.
    pub fn begin_stack(&self, spec: &StackSpec) -> Result<(), Problem> {
        let export = self.export()?;
        export.trail().clear();
        self.with_repair(&mut || export.provide_stack(self.git, spec))
    }

    /// Resolves one stack with compose, after [`Resolver::begin_stack`].
    ///
    /// # Errors
    /// The target cannot be exported, or compose cannot resolve it.
    pub fn resolve(
        &self,
        spec: &StackSpec,
        env: &Env,
        now: DateTime<Utc>,
    ) -> Result<Resolved, Problem> {
        let export = self.export()?;
        self.with_repair(&mut || self.resolve_in(export, spec, env, now))
    }

    fn resolve_in(
        &self,
        export: &Export,
        spec: &StackSpec,
        env: &Env,
        now: DateTime<Utc>,
    ) -> Result<Resolved, Problem> {
        let (key, tree) = (self.key(spec, env), &self.revision.commit.tree);
        let copy = env.copy_below(&self.temp)?;
        let scope = self.scope(export, spec, copy.as_ref())?;
        // Export the stack's files. A detour points variables such as `PWD` at the export.
        let (detour, scanned) = self.prepare_inputs(export, spec, &scope)?;
        let (compose_version, output, opened) = self.watched_config(export, spec, &detour.scope)?;
        // Refuse a read through a link out of the tree. Retry if the export lacked a file.
        let message = output.as_ref().err().map_or("", |problem| problem.message.as_str());
        if let Some(problem) = export.links().escape_problem(&opened.escaping, message) {
            return Err(problem);
        }
        if export.write_missing_files(self.git, message)? {
            return self.resolve_in(export, spec, env, now);
        }
        // Collect the texts of the stack's files first: an error of compose may quote secrets.
        let named = self.named_files(export, spec, env, &opened, &scanned);
        export.provide(self.git, &Vec::from_iter(named.iter().cloned()))?;
        let texts = self.env_texts(export, spec, env, &opened, &named);
        let all_texts = [self.compose_texts(export, spec), texts.clone()].concat();
        let (text, warnings) = output.map_err(|problem| {
            let is_safe = |it: &Scope| self.check_stand_ins(spec, it, &all_texts).is_ok();
            let (Ok(problem) | Err(problem)) =
                with_all_required(problem, self.compose, &detour.scope, &self.temp, &is_safe);
            failure::explain(problem, export, env, copy.as_ref(), &opened, &texts)
        })?;
        // Parse the model, and refuse a stack that renew cannot deploy.
        let (model, more) = self.read_model(export, &detour, &detour.scope, &text)?;
        let view = Model::new(&model);
        refuse_providers(view)?;
        let active = view.services().map(|(name, _)| name.as_str());
        refuse_private(view, active, &StateDir::at(&self.state_dir))?;
        export.check_inputs(self.git, opened.tracked.iter())?;
        let (mounted, large) = self.prepare_mounts(export, spec, view)?;
        export.links().refuse_named(&named, &referenced_files::mounted(&model))?;
        let recipes = recipe::of_model(self.git, export, view)?;
        let yamls = export.opened_texts(&opened);
        let commit = input_set::named_commit(self.revision.commit, &yamls.concat(), &all_texts);
        let whole = input_set::whole_paths(&mounted.all, &recipes, commit.as_ref());
        let services = self.services(&detour.scope, &model)?;
        let unset = unset_variables(&format!("{warnings}\n{more}"), &all_texts);
        Ok(Resolved {
            key,
            commit,
            spec: spec.key_text(),
            made_at: now,
            services,
            compose_version,
            compose: self.compose.executable(),
            tracked: export.object_ids(&opened.tracked),
            untracked: self.stamps(export, spec, &opened, &named, scanned, &model),
            submodules: export.submodules_of(opened.tracked.iter().chain(&mounted.all)),
            large,
            sources: export.mount_ids(&mounted.all),
            behind: Some(mounted.behind),
            named: Some(export.input_ids(spec, &named)),
            linked: self.linked_paths(export, view),
            is_redirected: detour.is_taken(),
            settings: self.settings_places(export, spec, &opened, &named),
            hides_label_files: hides_label_files(&yamls, view),
            names_gw_priority: names_key(&yamls, "gw_priority"),
            recipes,
            default_platform: env.default_platform(&spec.folder_in(self.git.top()), &texts),
            secrets: secrets::in_model(&model, &texts, &spec.variables_in(self.git.top())),
            places: secrets::places(view),
            unset: self.unset_uses(spec, &detour, view, &all_texts, &unset)?,
            warnings: Vec::from_iter(unset.into_values().collect::<BTreeSet<String>>()),
            encrypted: encrypted::by_service(view, &all_texts),
            env_sha256: env.sha256().map(str::to_owned),
            // The input set comes last, because the other fields add looked-up paths to it.
            input_set: input_set::take(self.git, export, tree, spec, &whole),
            model,
            ..Resolved::default()
        })
    }

    /// Runs `docker compose config`. Also returns compose's version, and the files that it opened.
    fn watched_config(
        &self,
        export: &Export,
        spec: &StackSpec,
        scope: &Scope,
    ) -> Result<(String, ConfigOutput, Opened), Problem> {
        let watch = export.watch();
        let compose = self.compose;
        let (version, output) =
            version::beside(compose, &self.memory.version, || jobs::config(compose, spec, scope));
        // This error comes first: if the program is not compose, its other output explains nothing.
        let version = version?;
        let opened = match watch.and_then(|watch| watch.opened()) {
            Ok(opened) => export.classify(&opened),
            Err(cause) => {
                log::debug!("cannot watch which files compose reads ({cause}): assuming all");
                self.widen(export)?;
                export.possible_inputs()
            }
        };
        Ok((version, output, opened))
    }

    /// Finds out which compose services of `model` use each of the `unset` variables.
    fn unset_uses(
        &self,
        spec: &StackSpec,
        detour: &Detour,
        model: Model<'_>,
        texts: &[(PathBuf, String)],
        unset: &BTreeMap<String, String>,
    ) -> Result<BTreeMap<String, Vec<UnsetVariable>>, Problem> {
        let export = self.export()?;
        let resolve = &|scope: &Scope| {
            self.check_stand_ins(spec, scope, texts)?;
            let (text, _) = jobs::config(self.compose, spec, scope)?;
            Ok(self.read_model(export, detour, scope, &text)?.0)
        };
        let (compose, scope, temp) = (self.compose, &detour.scope, &*self.temp);
        UnsetSearch { compose, scope, temp, resolve, model, texts }.uses(unset)
    }

    /// Parses and completes compose's output, with the host's paths. Returns new warnings too.
    fn read_model(
        &self,
        export: &Export,
        detour: &Detour,
        scope: &Scope,
        text: &[u8],
    ) -> Result<(Value, String), Problem> {
        let to_host = |text: &str| export.surroundings().to_host_in_model(text);
        let mut model = parse::read(text, to_host)?;
        let warnings = complete(self.compose, scope, &mut model, &self.temp, DEADLINE)?;
        if detour.is_taken() {
            model = parse::read(model.to_string().as_bytes(), to_host)?;
        }
        Ok((model, warnings))
    }

    /// Checks and returns the commit's mounted paths, and those of them that have Git LFS files.
    fn prepare_mounts(
        &self,
        export: &Export,
        spec: &StackSpec,
        model: Model<'_>,
    ) -> Result<(MountedPaths, BTreeSet<String>), Problem> {
        let top = self.git.top();
        for path in all_asked_paths(model) {
            if let Some(inside) = self.git.inside(Path::new(&path)) {
                export.follow(Path::new(&path));
                export.check_way_to(inside)?;
            }
        }
        let mounted = MountedPaths::of(model, export, &spec.folder_in(top), top);
        for path in &mounted.all {
            export.follow(&top.join(path));
        }
        if mounted.has_root {
            self.widen(export)?;
        }
        let of_root = if mounted.has_root { export.top_level() } else { Vec::new() };
        let remote = self.repository.map(|repository| repository.remote);
        export.know_without_pointers(&self.memory.without_pointers.borrow());
        let large = export.prepare_mounts(self.git, remote, mounted.all.iter().chain(&of_root))?;
        Ok((mounted, large))
    }

    /// The names of all compose services, those of inactive profiles included.
    fn services(&self, scope: &Scope, model: &Value) -> Result<BTreeSet<String>, Problem> {
        match may_hide_services(&scope.files) {
            true => self.compose.all_services(scope, DEADLINE),
            false => Ok(Model::new(model).services().map(|(name, _)| name.to_owned()).collect()),
        }
    }

    /// The export of the target, created on first use.
    ///
    /// # Errors
    /// As [`Export::make`].
    pub fn export(&self) -> Result<&Export, Problem> {
        if let Some(export) = self.memory.export.get() {
            return Ok(export);
        }
        let Revision { commit, listing, .. } = &self.revision;
        let listing = listing.as_ref().or(self.memory.listing.get());
        let (git, temp) = (self.git, &self.temp);
        let state_dir = &state_paths::state_in_tree(git, &self.state_dir);
        let formerly_tracked =
            HostContent::of(git, self.revision.formerly_tracked, &self.untracked_earlier)?;
        let export = self.with_repair(&mut || {
            Export::make(git, commit, listing.cloned(), formerly_tracked.clone(), temp, state_dir)
        })?;
        Ok(self.memory.export.get_or_init(|| export))
    }

    /// The export with all files, for a program that may read any of them and runs as `command`.
    ///
    /// # Errors
    /// As [`Export::make`].
    pub fn whole_export(&self, command: &str) -> Result<&Export, Problem> {
        let export = self.export()?;
        self.with_repair(&mut || data_folders::complete(export, self.git, command).map(|()| export))
    }

    fn scope(
        &self,
        export: &Export,
        spec: &StackSpec,
        env_copy: Option<&TempFile>,
    ) -> Result<Scope, Problem> {
        scope::in_export(self.git, self.revision.commit, export, spec, env_copy)
    }

    /// Makes the stack depend on the whole commit, because its inputs cannot be determined.
    fn widen(&self, export: &Export) -> Result<(), Problem> {
        let (services, here) = (self.revision.services, self.git.top().join(self.git.base()));
        data_folders::widen(export, self.git, &|| Selection::for_services(services, &here))
    }

    /// Runs `work`, and once more after a repair if it meets a damaged object.
    fn with_repair<T>(&self, work: &mut dyn FnMut() -> Result<T, Problem>) -> Result<T, Problem> {
        match &self.repository {
            Some(repository) => repository.read_with_repair(|_| work()),
            None => work(),
        }
    }
}
