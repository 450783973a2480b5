//! Builds the desired state, which the planner compares with the containers that exist.
//!
//! The planner reads neither compose models nor the disk. So each run gathers here what every
//! compose service should be: its image, definition and mounted files, its policy from the
//! configuration, and any requests that `contained` refuses. Changes nothing.

use std::collections::BTreeMap;
use std::path::Path;

use super::builds::{Sources, asked};
use super::encrypted_env::encrypted_env_in;
use super::providers::{made_by, taken_by};
use super::{Stack, Stacks, own, policy};
use crate::model::build::Supplier;
use crate::model::inside;
use renew_base::sys::disk::fs::real;
use renew_core::config::{Config, Service};
use renew_core::decide::plan::{
    Blanks, Changes, Desired, DesiredService, DesiredStack, FilesAction, MountSource, Orphans,
    Policy,
};
use renew_core::decide::waves::reachable;

/// Builds the desired state of a service. Follows symbolic links and checks file types on disk, so
/// the result can change when another commit is checked out in the working tree at `top`.
pub fn read_desired(
    config: &Config,
    stacks: &Stacks,
    service: &Service,
    top: &Path,
    permission: &Changes,
) -> Desired {
    // Orphans are containers that git no longer declares. A service whose folder has left git
    // (`leaving`) is taken down by removing all its containers as orphans.

    let mut desired = Desired {
        service: service.name.as_str().to_owned(),
        orphans: if stacks.leaving.is_some() { Orphans::Remove } else { service.orphans.clone() },
        changes: policy::in_mode(service.policy.mode, permission),
        renamed: stacks.renamed.clone(),
        leaving: stacks.leaving.clone(),
        own_projects: stacks
            .list
            .iter()
            .filter(|it| own::is_observed(config, service, it))
            .map(|it| it.project().to_owned())
            .collect(),
        ..Desired::default()
    };
    let sources = Sources::of(stacks, service);
    for stack in &stacks.list {
        // Without a helper, a change of the stack that renew runs in would end renew itself.
        let permission =
            if own::is_observed(config, service, stack) { &Changes::Observed } else { permission };
        let mut declared = declared_stack(stack, service, top, permission);
        declared.directory = real(&stack.folder(top)).to_string_lossy().into_owned();
        if stacks.resolve_error.is_some() {
            // The target commit does not resolve, so this is an earlier model. Its unset variables
            // do not matter: nothing new starts from it, and the target may set them.
            declared.blanks.clear();
        }
        for (name, compose_service) in &mut declared.services {
            // `policy.beyond` lists the access to the host that the compose service asks for and
            // `contained` does not allow. Having renew build its image counts as such access.
            if let Some(contained) = &stacks.contained {
                let to_build = stack.model().service(name).and_then(|it| asked(service, name, it));
                let to_build = to_build.filter(|ask| !contained.allows(ask));
                compose_service.policy.beyond = contained.refused(stack, name);
                compose_service.policy.beyond.extend(to_build.map(|ask| ask.to_string()));
            }
            // The `build:` section may be that of another compose service with the same image.
            let source = sources.get_own(&compose_service.image);
            compose_service.build &= stack.suppliers.get(name) != Some(&Supplier::Registry);
            compose_service.build |= source.is_some();
            compose_service.policy.builder = source.map(|it| it.builder).unwrap_or_default();
            inspect_mounts(compose_service, top);
        }
        desired.stacks.push(declared);
        // This includes compose services of inactive profiles and compose's own jobs, whose containers are no orphans.
        let known = desired.known_services.entry(stack.project().to_owned()).or_default();
        known.extend(stack.resolved.services.iter().chain(stack.model().compose_jobs()).cloned());
    }
    desired
}

/// Builds the part of a stack's desired state that follows from its model and the configuration.
fn declared_stack(
    stack: &Stack,
    service: &Service,
    top: &Path,
    permission: &Changes,
) -> DesiredStack {
    let (model, oids_by_path) = (stack.model(), &stack.resolved.sources);
    let mut desired = DesiredStack {
        project: model.project().to_owned(),
        topology: model.topology(),
        real_names: model.real_names(),
        // The external networks and volumes that the stack needs, and those that it creates.
        takes: taken_by(stack),
        makes: made_by(stack),
        blanks: blanks(stack, service, top),
        ..DesiredStack::default()
    };
    for (name, value) in model.services() {
        let fetch = policy::fetch(service, name, value);
        let platform = stack.platform_of(value).map(str::to_owned);
        let configured = policy::for_compose_service(service, name, permission);
        let configured = if value.is_job() { configured.for_job() } else { configured };
        let policy = Policy { fetch, platform, ..configured };
        let mut declared = model.desired(name, value, policy, oids_by_path, top);
        declared.env.clone_from(&stack.resolved.env_sha256);
        declared.lifetime = stack.lifetimes.get(name).copied().unwrap_or(declared.lifetime);
        // The links that a mounted path leads through, and their targets, count as mounted files.
        // `resolved.behind` lists them for each such path.
        for source in model.host_sources(value) {
            let key = inside(&source, top).unwrap_or(source);
            let behind = stack.resolved.behind.as_ref().and_then(|behind| behind.get(&key));
            for path in behind.into_iter().flatten() {
                declared
                    .files
                    .extend(oids_by_path.get(path).map(|oid| (path.clone(), oid.clone())));
            }
        }
        // Leave out the files that containers get decrypted (`opened`). Encrypting such a file
        // again changes its object id, but nothing for the container.
        declared.files.retain(|path, _| !stack.resolved.plain_places.contains_key(path));
        desired.services.insert(name.clone(), declared);
    }
    desired
}

/// Finds the compose services whose first start has to wait because vital variables are unset,
/// together with the compose services that depend on them. A variable is *vital* if it is part of a
/// mount path, a password or a secret.
fn blanks(stack: &Stack, service: &Service, top: &Path) -> BTreeMap<String, Blanks> {
    let mut found: BTreeMap<String, Blanks> = BTreeMap::new();
    for (name, variables) in &stack.resolved.unset {
        for variable in variables.iter().filter(|variable| variable.is_vital) {
            found.entry(name.clone()).or_default().variables.push(variable.label.clone());
        }
    }
    if found.is_empty() {
        return found;
    }
    // If an encrypted env file may have these variables, the message is to point to it.
    let encrypted_env = encrypted_env_in(&stack.folder(top), top, service);
    found.values_mut().for_each(|blanks| blanks.encrypted_env_advice.clone_from(&encrypted_env));
    let depends_on = stack.model().depends_on();
    for dependent in depends_on.keys() {
        let needed = reachable(dependent, &depends_on);
        for (_, blanks) in found.iter_mut().filter(|(name, _)| needed.contains(name.as_str())) {
            blanks.dependents.insert(dependent.clone());
        }
    }
    found
}

/// Resolves the symbolic links in bind sources, and finds the mounts that are single files.
fn inspect_mounts(service: &mut DesiredService, top: &Path) {
    for source in service.mounts.declared.values_mut() {
        if let MountSource::Bind(path) = source {
            *path = real(Path::new(path)).to_string_lossy().into_owned();
        }
    }
    // A signal to reload does not help with a mount of a single file: the running container keeps
    // the old file when git replaces it. So the planner has to know those mounts.
    if let FilesAction::Signal(_) = service.policy.files {
        let files = service.files.keys().filter(|path| top.join(path).is_file());
        service.policy.single_files = files.cloned().collect();
    }
}
