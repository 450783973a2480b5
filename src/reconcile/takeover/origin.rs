//! Builds the candidates for the *origin* of containers that renew has no record of: the version of
//! the stack from which they were created. Changes nothing.
//!
//! A candidate comes from a commit, or from the compose files that the containers' labels name.
//! Compose labels each container with a hash of its definition, so a candidate is confirmed if
//! compose computes the same hash for it. `takeover` decides which candidates to try.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::context::Context;
use crate::observe::definition::{Hashes, hashes_of};
use crate::observe::read_back;
use renew_base::problem::Problem;
use renew_clients::docker::compose::{Scope, UNVERSIONED};
use renew_clients::docker::engine::{Container, ContainerMount, Inspected, Shown};
use renew_clients::git::Commit;
use renew_core::config::Service;
use renew_core::decide::plan::{Changes, DesiredStack, Join, Shared};
use renew_core::state::Resolved;
use renew_stacks::model::complete::complete;
use renew_stacks::model::storage::decrypted;
use renew_stacks::model::{edit, variables};
use renew_stacks::resolve::env_file::Env;
use renew_stacks::resolve::plain_files::PlainFiles;
use renew_stacks::resolve::spec::DEADLINE;
use renew_stacks::stack::desired::read_desired;
use renew_stacks::stack::{Stack, Stacks, bare_version};

/// The number of commits to a stack that are searched for the definition of its containers.
pub(super) const COMMITS_MAX: usize = 6;

/// A compose service that has containers and no record.
pub struct Unrecorded {
    /// Its name.
    pub name: String,
    /// All of its containers, the first replica first.
    pub containers: Vec<Container>,
    /// The inspection of the first container.
    pub first: Inspected,
    /// The containers whose namespaces or volumes the first container shares.
    pub joins: Vec<Join>,
    /// All settings of the first container. They are read only if the version of compose is the
    /// sole reason why its hash cannot be compared.
    pub full_settings: Option<Shown>,
}

impl Unrecorded {
    /// The mounts of the first container.
    pub fn mounts(&self) -> &[ContainerMount] {
        self.containers.first().map_or(&[], |first| &first.mounts)
    }

    /// Returns true unless a container's label names another working directory.
    pub fn was_created_in(&self, folder: &Path) -> bool {
        let mut made_in = self.containers.iter().filter_map(|c| c.working_dir.as_deref());
        made_in.all(|dir| Path::new(dir) == folder)
    }

    /// The reason, if any, why its hash label cannot be compared with a hash computed here.
    pub fn incomparable_reason(&self, stack: &Stack, top: &Path) -> Option<String> {
        let here = bare_version(&stack.resolved.compose_version);
        let folder = stack.folder(top).to_string_lossy().into_owned();
        let from = self.containers.iter().find_map(|c| c.working_dir.as_ref());
        if self.containers.iter().any(|c| c.config_hash.is_none()) {
            return Some("it has no label that says what it was made from".to_owned());
        }
        if self.joins.iter().any(|join| join.shared == Shared::Volumes) {
            return Some("it has the volumes of another container".to_owned());
        }
        if let Some(key) = stack.unhashable_key(&self.name) {
            return Some(format!("docker compose {here} gives no hash for a service with {key}"));
        }
        if let Some(other) = self.containers.iter().find(|it| stack.is_other_compose_than(it)) {
            let made_by = Some(bare_version(other.compose_version())).filter(|it| !it.is_empty());
            let made_by = made_by.unwrap_or(UNVERSIONED);
            return Some(format!("it was made by docker compose {made_by}, and {here} is here"));
        }
        if self.containers.iter().any(|it| stack.may_hash_otherwise(it)) {
            return Some(format!(
                "docker compose {here} gives no hash for a service with pre_start"
            ));
        }
        from.filter(|from| **from != folder).map(|from| format!("it was made in {from}"))
    }
}

/// The compose files of a stack, and the other files in git that compose reads for it.
pub(super) fn defining_files(stack: &Stack) -> BTreeSet<String> {
    let listed = stack.spec.files.iter().map(|file| file.to_string_lossy().into_owned());
    listed.chain(stack.resolved.tracked.keys().cloned()).collect()
}

/// Resolves a stack as another commit declares it.
///
/// # Errors
/// Fails if the commit is missing, or compose cannot resolve the stack there.
pub fn resolve_at(
    cx: &Context<'_>,
    service: &Service,
    stack: &Stack,
    env: &Env,
    commit: &Commit,
) -> Result<Resolved, Problem> {
    let resolver = cx.resolver.of_commit(commit);
    resolver.begin_stack(&stack.spec)?;
    resolver.reuse_version(&stack.resolved);
    let plain = PlainFiles::decrypt_into_export(service, &stack.spec, env, &resolver, cx.clients)?;
    plain.conclude(resolver.resolve(&stack.spec, env, cx.clients.clock.now()))
}

/// A stack without the overrides that git has added since a commit.
///
/// # Errors
/// Fails if git cannot read a commit.
pub fn without_later_files(
    cx: &Context<'_>,
    stack: &Stack,
    commit: &Commit,
) -> Result<Stack, Problem> {
    let mut older = stack.clone();
    for file in stack.spec.files.iter().skip(1) {
        let is_in = |it: &Commit| cx.git.content_at(&it.id, &file.to_string_lossy());
        if is_in(commit)?.is_none() && is_in(cx.target)?.is_some() {
            older.spec.files.retain(|it| it != file);
        }
    }
    Ok(older)
}

/// A version of a stack from which containers may have been created.
pub struct Origin {
    /// The commit that declares it; empty if there is none.
    pub commit: String,
    /// The stack.
    pub stack: Stack,
    /// The planner's view of the stack.
    pub declared: DesiredStack,
    /// The hash of each compose service, for each variant of the stack that was hashed.
    hashes: Vec<Hashes>,
    /// By compose service, the configs and secrets whose content in a container differs from this
    /// version.
    other_files: BTreeMap<String, BTreeSet<String>>,
}

impl Origin {
    /// Computes the hashes of a stack. Each compose service is hashed with the image reference and
    /// the decrypted files that its containers have, so that a change of these alone does not
    /// prevent a match.
    ///
    /// # Errors
    /// Fails if compose or the engine cannot be asked.
    pub fn new(
        cx: &Context<'_>,
        stack: Stack,
        declared: DesiredStack,
        commit: &str,
        all_unrecorded: &[Unrecorded],
    ) -> Result<Origin, Problem> {
        // Adapt the stack to the containers: give it the containers that they join, their decrypted
        // (`opened`) files and their image references.
        let mut model = stack.resolved.model.clone();
        for unrecorded in all_unrecorded {
            edit::join(&mut model, &unrecorded.name, &unrecorded.joins);
            edit::take_plain_texts(&mut model, &unrecorded.name, unrecorded.mounts());
            if !unrecorded.first.image_ref.is_empty() {
                edit::replace_image(&mut model, &unrecorded.name, &unrecorded.first.image_ref);
            }
        }
        // Compose by hand mounts the encrypted files instead of their plain text, so that variant
        // is hashed too.
        let by_hand = (!stack.resolved.plain_places.is_empty()).then(|| decrypted::without(&model));
        let mut hashes = Vec::new();
        for model in by_hand.iter().chain([&model]) {
            hashes.extend(hashes_of(cx, &stack, variables::for_compose(model).0)?);
        }
        // Compare the content of the configs and secrets in each container too.
        let mut other_files: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for Unrecorded { name, containers, .. } in all_unrecorded {
            let Some(service) = stack.model().service(name) else { continue };
            let definition = stack.model().definition(service);
            for container in containers {
                let keys = read_back::differences(cx, &stack, &definition, container)?;
                other_files.entry(name.clone()).or_default().extend(keys);
            }
        }
        Ok(Origin { commit: commit.to_owned(), stack, declared, hashes, other_files })
    }

    /// The same stack as another commit declares it, without an override that git has added since.
    ///
    /// # Errors
    /// Fails if the commit is missing, or compose cannot resolve the stack there.
    pub fn at(
        cx: &Context<'_>,
        service: &Service,
        stack: &Stack,
        env: &Env,
        commit: &Commit,
        all_unrecorded: &[Unrecorded],
    ) -> Result<Origin, Problem> {
        let older = without_later_files(cx, stack, commit)?;
        let resolved = resolve_at(cx, service, &older, env, commit)?;
        let stack = Stack::with_hashed_inputs(older.spec, resolved);
        let stacks = Stacks::new(vec![stack.clone()], env.clone());
        let desired = read_desired(cx.config, &stacks, service, cx.git.top(), &Changes::Allowed);
        let declared = desired.stacks.into_iter().next().unwrap_or_default();
        Origin::new(cx, stack, declared, &commit.id, all_unrecorded)
    }

    /// Returns true if all containers of the compose service were created from this stack.
    pub fn matches(&self, unrecorded: &Unrecorded) -> bool {
        let expected: Vec<&String> =
            self.hashes.iter().filter_map(|all| all.get(&unrecorded.name)).collect();
        let mut labels = unrecorded.containers.iter().map(|c| c.config_hash.as_ref());
        labels.all(|label| label.is_some_and(|label| expected.contains(&label)))
            && self.other_files(unrecorded).is_empty()
    }

    /// The keys of the configs and secrets whose content in a container of the compose service
    /// differs from this version.
    pub fn other_files(&self, unrecorded: &Unrecorded) -> BTreeSet<String> {
        self.other_files.get(&unrecorded.name).cloned().unwrap_or_default()
    }
}

/// Resolves the compose files that a container's label names, and returns the definition if its
/// hash matches. This finds definitions that no commit has.
pub fn definition_from_labels(
    cx: &Context<'_>,
    stack: &Stack,
    unrecorded: &Unrecorded,
) -> Option<Value> {
    // Where commits must be signed, compose must not read these unsigned files.
    let container = unrecorded.containers.first().filter(|_| cx.trusts_tree())?;
    let (files, env_files) = (container.compose_files(), container.env_files());
    if files.is_empty() || !files.iter().chain(&env_files).all(|path| path.is_file()) {
        return None;
    }
    let scope = Scope {
        home: None,
        one_replica_host: None,
        view_host: None,
        project: Some(container.project.clone()),
        directory: PathBuf::from(container.working_dir.as_deref()?),
        files,
        env_files,
        profiles: stack.spec.profiles.clone(),
        pwd: None,
        variables: BTreeMap::new(),
    };
    let resolve = || {
        let compose = cx.clients.compose()?;
        let (text, _) = compose.config(&scope, DEADLINE)?;
        let mut model: Value = serde_json::from_slice(&text).unwrap_or_default();
        complete(&compose, &scope, &mut model, cx.resolver.temp(), DEADLINE)?;
        let mut stack = stack.clone();
        stack.resolved.model = model;
        Origin::new(cx, stack, DesiredStack::default(), "", std::slice::from_ref(unrecorded))
    };
    let origin: Result<Origin, Problem> = resolve();
    let origin = origin.inspect_err(|problem| log::debug!("{problem}")).ok()?;
    let model = origin.stack.model();
    let service = model.service(&unrecorded.name).filter(|_| origin.matches(unrecorded))?;
    Some(model.definition(service))
}
