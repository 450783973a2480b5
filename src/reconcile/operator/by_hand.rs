//! Prepares the options with which a person runs compose on a service's files in the working tree,
//! for `renew compose` and `renew leave`. Fetches nothing.
//!
//! Usually compose can read the files as they are. It cannot if they are encrypted, and it should
//! not if they declare a change that renew holds back: `renew compose shop -- up -d` would then
//! deploy a version that waits or has failed. In those cases compose gets a resolved *model* (the
//! stack as `docker compose config` prints it) from a file in memory.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use super::held_back::HeldBack;
use super::typed_files::{complete_older_files, copy_local_edits, shared_files};
use crate::images::tags::tag;
use crate::observe::images::local_image::local_id;
use renew_base::problem::{Cause, Problem};
use renew_base::sys;
use renew_base::sys::container;
use renew_base::sys::disk::fs::real;
use renew_base::sys::exec::attached::MemoryFile;
use renew_clients::connections::Clients;
use renew_clients::docker::compose::{Compose, Scope};
use renew_core::config::{Config, Service};
use renew_core::state::{Record, Resolved, STACKS_MAX, StateDir};
use renew_stacks::model::{Model, variables};
use renew_stacks::resolve::env_command::env_of;
use renew_stacks::resolve::env_file::Env;
use renew_stacks::resolve::plain_files::PlainFiles;
use renew_stacks::resolve::spec::{DEADLINE, StackSpec, scope_in_tree};
use renew_stacks::resolve::{Resolver, Revision};
use renew_stacks::source::open::{check_container, open};
use renew_stacks::source::target;

/// The stacks of a service, ready for compose.
pub struct ByHand {
    /// The options of each stack. They are valid while this value lives.
    pub scopes: Vec<Scope>,
    /// The files with secrets that the options name.
    files: Vec<MemoryFile>,
    /// The compose services that keep the version of the release, although the working tree has
    /// another.
    pub held_back: Vec<String>,
}

/// The files and tags of a service, compared with its release.
#[derive(Clone, Copy, PartialEq)]
enum Tree {
    /// They are those of the release.
    Released,
    /// They may declare or point to a newer version.
    MayBeAhead,
    /// The files are of two commits.
    Mixed,
}

impl ByHand {
    /// Prepares the stacks. `env_command` and `decrypt_command` run on the commit that is checked
    /// out, if a sync would accept that commit.
    ///
    /// # Errors
    /// Fails if such a command cannot be run or fails, or a decrypted stack does not resolve.
    pub fn new(
        clients: &Clients<'_>,
        config: &Config,
        service: &Service,
    ) -> Result<ByHand, Problem> {
        ByHand::keeping_to(clients, config, service, &Record::default())
    }

    /// Like `new`, but compose services with a change that is pending in `record` keep the version
    /// of their release, the version that is deployed.
    pub fn keeping_to(
        clients: &Clients<'_>,
        config: &Config,
        service: &Service,
        record: &Record,
    ) -> Result<ByHand, Problem> {
        check_container(clients, config)?;
        let in_tree = scopes(config, service, service.env_file.as_deref());
        let mut by_hand = ByHand { scopes: in_tree, files: Vec::new(), held_back: Vec::new() };
        let state = StateDir::at(&config.state_dir);
        let held_back = HeldBack::find(clients, service, record)?;
        let shared = shared_files(config, &state, service, record);
        // Compose could start another version than the release if a change waits or a tag has
        // moved, if another service may have updated a shared file, or if `up` pulls or builds.
        let may_differ = held_back.has_any()
            || !shared.paths.is_empty()
            || record.is_release() && fetches(&state, service);
        // Without that risk, and without a program that supplies secrets, the files do as they are.
        if !service.has_env_program() && !may_differ {
            return Ok(by_hand);
        }
        // The stacks are resolved in a private copy of the commit that is checked out.
        state.check()?;
        let git = open(clients, config, service.timeouts.git)?;
        let position = target::position(config, &git)?;
        let choice = target::choose(config, &state, &git, &position, position.head.clone(), None)?;
        let revision = Revision {
            commit: &choice.target,
            listing: None,
            services: &config.services,
            formerly_tracked: &choice.formerly_tracked,
        };
        let (compose, temp) = (clients.compose()?, sys::disk::trust::temp_dir());
        let resolver =
            Resolver::new(&git, None, revision, &compose, temp, config.state_dir.clone());
        let env = env_of(service, &resolver, clients)?;
        if !service.env_command.is_empty() {
            let output = by_hand.in_memory(&env.text(), Cause::EnvCommand)?;
            by_hand.scopes = scopes(config, service, Some(&output));
        }
        // Bring the edits of the working tree into that copy, and take back shared files that
        // another service has moved ahead.
        if !service.decrypt_command.is_empty() || may_differ {
            copy_local_edits(&resolver, &state, service)?;
            let is_mixed =
                complete_older_files(&resolver, &choice.target.id, record, &held_back, &shared)?;
            let tree = match (is_mixed, may_differ) {
                (true, _) => Tree::Mixed,
                (false, true) => Tree::MayBeAhead,
                (false, false) => Tree::Released,
            };
            by_hand.resolve(service, &env, &resolver, clients, &held_back, tree)?;
        }
        Ok(by_hand)
    }

    /// Returns true if renew itself runs in one of the stacks.
    pub fn runs_renew(&self, compose: &Compose<'_>) -> Result<bool, Problem> {
        let Some(own_id) = container::compose().and(container::id()) else { return Ok(false) };
        for scope in &self.scopes {
            let is_own = match compose.config(scope, DEADLINE) {
                Ok((text, _)) => {
                    Model::new(&serde_json::from_slice(&text).unwrap_or_default()).runs_renew()
                }
                // Compose also stops a stack that does not resolve, if it can tell the project.
                Err(_) => compose.container_ids(scope, DEADLINE)?.contains(own_id),
            };
            if is_own {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Lets the next run see that `build` with these `arguments` has succeeded, by tagging the
    /// images again. That run goes by the time at which an image was tagged, which older engines do
    /// not update for a build from the cache.
    pub fn note_builds(clients: &Clients<'_>, record: &Record, arguments: &[OsString]) {
        let has = |word: &str| arguments.iter().any(|argument| argument == word);
        if ["--dry-run", "--check", "--print", "--help", "-h"].into_iter().any(has) {
            return;
        }
        // A `build` that names no compose service builds them all.
        let names_some = record.services().any(|(key, _)| has(&key.service));
        for (_, past) in record.services().filter(|(key, _)| !names_some || has(&key.service)) {
            if record.images.built.contains_key(&past.image)
                && let Ok(Some(id)) = local_id(clients, &past.image)
                && let Err(problem) = tag(clients, id.as_str(), &past.image)
            {
                log::debug!("{problem}");
            }
        }
    }

    /// Gives compose a resolved model in place of the files of a stack, where the files would
    /// mislead it: they are encrypted, declare a change that is held back, or come from two
    /// commits.
    fn resolve(
        &mut self,
        service: &Service,
        env: &Env,
        resolver: &Resolver<'_>,
        clients: &Clients<'_>,
        held_back: &HeldBack<'_>,
        tree: Tree,
    ) -> Result<(), Problem> {
        for (index, files) in service.stacks.iter().enumerate() {
            let spec = StackSpec::new(service, files, resolver.git().base());
            resolver.begin_stack(&spec)?;
            let plain_files =
                PlainFiles::decrypt_into_export(service, &spec, env, resolver, clients)?;
            if plain_files.is_empty() && tree == Tree::Released {
                continue;
            }
            let resolve = |spec: &StackSpec| {
                let resolved =
                    plain_files.conclude(resolver.resolve(spec, env, clients.clock.now()))?;
                plain_files.mounts().store(&resolved).map(|()| resolved)
            };
            let Resolved { mut model, services, decrypted, .. } = resolve(&spec)?;
            let profiles = Model::new(&model).profiles();
            // The arguments may name a compose service of an inactive profile.
            if services.len() > Model::new(&model).services().count() {
                match resolve(&StackSpec {
                    profiles: vec!["*".to_owned()],
                    has_jobs: false,
                    ..spec
                }) {
                    Ok(whole) => model = whole.model,
                    Err(problem) => log::debug!("inactive profiles are left out: {problem}"),
                }
            }
            // Take out the changes that wait, and put back the compose services whose removal
            // waits. If that changes nothing and nothing is decrypted or mixed, compose can read
            // the files.
            let as_typed = model.clone();
            self.held_back.extend(held_back.keep_to_release(&mut model));
            held_back.add_leaving(&mut model);
            if decrypted.is_empty()
                && !plain_files.has_env_files()
                && model == as_typed
                && tree != Tree::Mixed
            {
                continue;
            }
            let (text, variables) = variables::as_compose_file(&model);
            self.scopes[index] = Scope {
                project: Some(Model::new(&model).project().to_owned()),
                files: vec![self.in_memory(&text, Cause::DecryptCommand)?],
                // An empty env file keeps compose from reading `.env`.
                env_files: vec!["/dev/null".into()],
                profiles,
                variables,
                ..self.scopes[index].clone()
            };
        }
        Ok(())
    }

    /// Returns a path at which compose can read the `output` of a command.
    fn in_memory(&mut self, output: &str, command_field: Cause) -> Result<PathBuf, Problem> {
        let file = MemoryFile::new(output.as_bytes()).map_err(|cause| {
            let message =
                format!("cannot pass the output of {} to compose: {cause}", command_field.key());
            Problem::setup(command_field, message, "check the memory and the limits of this host")
        })?;
        let path = file.path();
        self.files.push(file);
        Ok(path)
    }
}

/// Returns true if compose may pull or build before a start, by the last models of a service.
fn fetches(state: &StateDir, service: &Service) -> bool {
    (0..STACKS_MAX).map_while(|index| state.cached(service.name.as_str(), index)).any(|last| {
        let model = Model::new(&last.model);
        model.services().any(|(_, declared)| declared.fetches_at_start())
    })
}

/// The options of each stack of a service, with this env file.
pub(super) fn scopes(config: &Config, service: &Service, env_file: Option<&Path>) -> Vec<Scope> {
    let here = real(&config.repo.dir);
    let record = StateDir::at(&config.state_dir).record(service.name.as_str()).ok();
    let released = record.map(|it| it.commit).filter(|commit| !commit.is_empty());
    let stacks = service.stacks.iter();
    let scopes =
        stacks.map(|files| scope_in_tree(service, files, &here, env_file.map(PathBuf::from)));
    scopes
        .map(|scope| Scope { variables: Resolved::variables_of(released.as_ref()), ..scope })
        .collect()
}
