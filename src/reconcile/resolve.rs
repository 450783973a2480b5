//! From a commit to models: every stack is resolved by compose itself, out of an export of the
//! target, and the answer is kept until anything it depends on changes.

pub mod env_file;
pub mod export;
mod inputs;
mod outside_paths;
pub mod profiles;
pub mod referenced_files;
pub mod secrets;
pub mod spec;
pub mod survey;
pub mod unset_variables;

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use chrono::{DateTime, Utc};
use serde_json::Value;

use crate::config::Service;
use crate::docker::compose::{Compose, Scope};
use crate::git::{Commit, Git, Listing};
use crate::key_text::KeyText;
use crate::problem::{Cause, Problem};
use crate::reconcile::model::private_paths::refuse_private;
use crate::reconcile::model::{Model, parse, variables};
use crate::reconcile::source::repository::Repository;
use crate::reconcile::source::target::short;
use crate::state::{Resolved, StateDir};
use crate::sys::sha256::sha256;
use env_file::{Env, PrivateCopy};
use export::selection::Wanted;
use export::{Export, Opened};
use profiles::may_hide_services;
use spec::{DEADLINE, StackSpec};
use unset_variables::unset_variables;

/// Which version of this file made an answer: what it takes from one has changed.
const FORMAT: u32 = 3;

/// A model as compose prints it, and what it warned about.
type Answer = Result<(Vec<u8>, String), Problem>;

/// Resolves stacks of one target commit.
pub struct Resolver<'a> {
    git: &'a Git<'a>,
    repository: Option<Repository<'a>>,
    target: &'a Commit,
    pub(super) compose: &'a Compose<'a>,
    temp: PathBuf,
    skip: PathBuf,
    export: OnceCell<Export>,
    listing: Option<Rc<Listing>>,
    services: &'a [Service],
    version: OnceCell<String>,
}

impl<'a> Resolver<'a> {
    /// A resolver for `target`, which has what `listing` says, if that is known, and `services`. Temporary
    /// files go below `temp`; `skip` is the state directory. With a repository, damage met on the way is mended.
    #[must_use]
    pub fn new(
        git: &'a Git<'a>,
        repository: Option<Repository<'a>>,
        (target, listing, services): (&'a Commit, Option<Rc<Listing>>, &'a [Service]),
        compose: &'a Compose<'a>,
        temp: PathBuf,
        skip: PathBuf,
    ) -> Resolver<'a> {
        let (export, version) = (OnceCell::new(), OnceCell::new());
        Resolver {
            git,
            repository,
            target,
            compose,
            temp,
            skip,
            export,
            listing,
            services,
            version,
        }
    }

    /// The repository.
    #[must_use]
    pub fn git(&self) -> &'a Git<'a> {
        self.git
    }

    /// Where temporary files go.
    #[must_use]
    pub fn temp(&self) -> &Path {
        &self.temp
    }

    /// Learns the version of compose from an earlier answer, if that was made by the same one.
    pub fn learn(&self, earlier: &Resolved) {
        if earlier.compose == self.compose.executable() {
            self.version.get_or_init(|| earlier.compose_version.clone());
        }
    }

    /// What the cache must have been made for to be good.
    #[must_use]
    pub fn key(&self, spec: &StackSpec, env: &Env) -> String {
        let parts = [
            FORMAT.to_string(),
            self.target.tree.key_text(),
            spec.key_text(),
            self.compose.identity().key_text(),
            self.git.top().key_text(),
        ];
        let (env_hash, env_names) = (env.sha256().key_text(), self.env_names(spec).key_text());
        let more = if self.git.follows_submodules() { " submodules" } else { "" };
        sha256(&format!("({}) {env_hash} {env_names}{more}", parts.join(", ")))
    }

    /// Names beside the compose file that may be optional env files: one that appears is read.
    fn env_names(&self, spec: &StackSpec) -> BTreeSet<String> {
        let folder = self.git.top().join(spec.folder());
        let names = fs::read_dir(folder).into_iter().flatten().flatten();
        names
            .map(|entry| entry.file_name().to_string_lossy().to_lowercase())
            .filter(|name| name.contains("env"))
            .collect()
    }

    /// Resolves one stack with compose.
    ///
    /// # Errors
    /// When the target cannot be laid out or compose cannot resolve it.
    pub fn resolve(
        &self,
        spec: &StackSpec,
        env: &Env,
        now: DateTime<Utc>,
    ) -> Result<Resolved, Problem> {
        let key = self.key(spec, env);
        let export = self.export()?;
        let copy = env.copy_below(&self.temp)?;
        let scope = self.scope(export, spec, copy.as_ref().map(PrivateCopy::path))?;
        self.refuse_special_files(export, spec, &scope)?;
        let watch = export.watch();
        let (compose_version, answer) = self.version_and_config(&scope);
        // First of all: something else in its place was asked in vain, and does not say why.
        let compose_version = compose_version?;
        let opened = match watch.and_then(|watch| watch.opened()) {
            Ok(opened) => export.sort(&opened),
            Err(cause) => {
                log::debug!("cannot see what compose reads ({cause}): taking all it may read");
                export.anything_readable()
            }
        };
        let said = answer.as_ref().err().map_or("", |problem| problem.message.as_str());
        if let Some(problem) = export.links().left(&opened.leaving, said) {
            return Err(problem);
        }
        if export.bring_named(self.git, said)? {
            return self.resolve(spec, env, now);
        }
        let (text, warnings) = answer.map_err(|problem| {
            let texts = self.env_texts(export, spec, env, &opened);
            unresolved(problem, export, (env, copy.as_ref()), &opened, &texts)
        })?;
        let mut model = Self::relocate(export, &text)?;
        let more = variables::learn(self.compose, &scope, &mut model, &self.temp, DEADLINE)?;
        let warnings = format!("{warnings}\n{more}");
        let read = Model::new(&model);
        let active = read.services().map(|(name, _)| name.as_str());
        refuse_private(read, active, &StateDir::at(&self.skip))?;
        let mounted = Model::new(&model).all_mounted(self.git.top());
        let behind = export.behind(&mounted);
        let mounted: BTreeSet<&String> = mounted.iter().chain(behind.values().flatten()).collect();
        export.brings(self.git, opened.tracked.iter())?;
        let remote = self.repository.map(|repository| repository.remote);
        let large = export.brings_mounted(self.git, remote, mounted.iter().copied())?;
        let named = self.named(export, spec, env, &opened);
        export.links().refuse_named(&named, &referenced_files::mounted(&model))?;
        let services = self.services(&scope, &model)?;
        let object = |path: &String| export.object(path).map(|oid| (path.clone(), oid.to_owned()));
        let content = |path: &String| Some((path.clone(), export.mounted(path)?));
        let texts = self.env_texts(export, spec, env, &opened);
        Ok(Resolved {
            key,
            spec: spec.key_text(),
            made_at: now,
            services,
            compose_version,
            compose: self.compose.executable(),
            tracked: opened.tracked.iter().filter_map(object).collect(),
            untracked: self.stamps(export, spec, env, &opened, &model),
            submodules: export.submodules_of(opened.tracked.iter().chain(mounted.iter().copied())),
            large,
            sources: mounted.into_iter().filter_map(content).collect(),
            behind: Some(behind),
            named: Some(export.objects_of(spec, &named)),
            reached: None,
            linked: self.linked(export, Model::new(&model)),
            secrets: secrets::in_model(&model, &texts),
            warnings: unset_variables(&warnings, &texts),
            env_sha256: env.sha256().map(str::to_owned),
            model,
        })
    }

    /// The names of all compose services, those of inactive profiles included.
    fn services(&self, scope: &Scope, model: &Value) -> Result<BTreeSet<String>, Problem> {
        match may_hide_services(&scope.files) {
            true => self.compose.all_services(scope, DEADLINE),
            false => Ok(Model::new(model).services().map(|(name, _)| name.to_owned()).collect()),
        }
    }

    /// The target laid out in a private folder, once a pass.
    ///
    /// # Errors
    /// As [`Export::make`].
    pub fn export(&self) -> Result<&Export, Problem> {
        if let Some(export) = self.export.get() {
            return Ok(export);
        }
        let make = |git: &Git<'_>| {
            let wanted = Wanted::by(self.services, &git.top().join(git.base()));
            Export::make(git, self.target, self.listing.clone(), wanted, &self.temp, &self.skip)
        };
        let export = match &self.repository {
            Some(repository) => repository.read_with_repair(make)?,
            None => make(self.git)?,
        };
        Ok(self.export.get_or_init(|| export))
    }

    /// What compose makes of a stack, and its version: once for an executable, and then at the same
    /// time, since each starts a process that takes longer than all we do around it.
    fn version_and_config(&self, scope: &Scope) -> (Result<String, Problem>, Answer) {
        let compose = self.compose;
        let config = || compose.config(scope, DEADLINE);
        if let Some(version) = self.version.get() {
            return (Ok(version.clone()), config());
        }
        let (version, answer) = std::thread::scope(|threads| {
            let version = threads.spawn(|| compose.version());
            let answer = config();
            // A thread that panicked is asked again, here.
            (version.join().unwrap_or_else(|_| compose.version()), answer)
        });
        let version = version.map(|version| self.version.get_or_init(|| version).clone());
        (version, answer)
    }

    pub(super) fn scope(
        &self,
        export: &Export,
        spec: &StackSpec,
        env_copy: Option<&Path>,
    ) -> Result<Scope, Problem> {
        let directory = export.root().join(spec.folder());
        let names: Vec<String> =
            spec.files.iter().map(|file| file.to_string_lossy().into_owned()).collect();
        export.brings(self.git, names.iter())?;
        for file in &spec.files {
            export.links().inside(file)?;
            if !export.root().join(file).is_file() {
                return Err(Problem::setup(
                    Cause::ComposeFileMissing,
                    format!("commit {} has no file {}", short(&self.target.id), file.display()),
                    "correct compose_files, or push the file",
                ));
            }
        }
        // Naming any env file turns compose's own `.env` off, so it is named first. Without one compose
        // reads it by itself.
        export.links().inside(&spec.folder().join(".env"))?;
        let own = Some(directory.join(".env")).filter(|own| own.is_file());
        let own_and = |copy: &Path| own.into_iter().chain([copy.to_path_buf()]).collect();
        Ok(Scope {
            project: spec.project.clone(),
            files: spec.files.iter().map(|file| export.root().join(file)).collect(),
            env_files: env_copy.map_or_else(Vec::new, own_and),
            profiles: spec.profiles.clone(),
            pwd: Some(spec.folder_in(self.git.top())),
            directory,
            variables: BTreeMap::new(),
        })
    }

    /// Gives the model the paths of this host.
    fn relocate(export: &Export, text: &[u8]) -> Result<Value, Problem> {
        parse::read(text, |text| export.around().real_in_model(text))
    }
}

/// Turns a complaint of compose into one about the real files, without the values in the `texts` of env files.
fn unresolved(
    problem: Problem,
    export: &Export,
    (env, copy): (&Env, Option<&PrivateCopy>),
    opened: &Opened,
    texts: &[(PathBuf, String)],
) -> Problem {
    if let Some(unsupported) = export.unsupported_in(&problem.message) {
        return export.why(&unsupported);
    }
    let message = export.around().real(&problem.message);
    let resolution = export.around().real(&problem.resolution);
    let problem = env.blame(copy, problem.with_message(message).with_resolution(resolution));
    let hidden = secrets::of_compose(&problem.message, texts, &export.written(opened));
    problem.with_message(hidden)
}
