//! Chooses the files and flags with which compose creates containers, so that they are the same as
//! after `docker compose up -d` in the working tree.
//!
//! Compose notes in the labels of a container which files it has read and a hash of the definition.
//! If renew's containers differed there, a later `up -d` by hand could recreate them for no reason.
//! But the plan was made from a model (the output of `docker compose config`) that was resolved in
//! the export, a private copy of the commit, and the working tree may say something else. Suppose
//! that the commit gives `web` the image `shop:2`, and that somebody edits `compose.yml` to
//! `shop:3` during the pull. The plan has checked only `shop:2`, so that is what compose has to
//! create.
//!
//! The steps are these:
//!
//! - `scope` chooses the files before the first wave of a stack. It takes those of the working tree
//!   if they yield the planned model. Otherwise it writes that model to a file in the state
//!   directory, and compose reads this file instead.
//! - `up` checks the working tree again right before each call of compose, because minutes may have
//!   passed, and a script or a container may have written to it.
//! - `up_by_hand` chooses the flags. `--no-deps` would keep compose away from `db` while it creates
//!   `web`, but up to compose 2.26 it also drops `depends_on` from the hash and the labels. So
//!   `web` is created without that flag and started separately, provided that compose leaves `db`
//!   alone.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::work::{Apply, StackWork, Tree};
use super::{changed_networks, extra_networks};
use crate::observe::images::local_image::{is_here, local_id};
use crate::preflight::is_own;
use renew_base::maps::IntoMap;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::fs::{Stamp, read_own, real};
use renew_base::sys::exec::Done;
use renew_clients::connections::Clients;
use renew_clients::docker::compose::{DependencyScales, Existing, Scope, Up};
use renew_clients::docker::engine::State;
use renew_clients::git;
use renew_core::state::Resolved;
use renew_stacks::model::complete::complete;
use renew_stacks::model::storage::mounts::writable;
use renew_stacks::model::storage::private_paths::refuse_private;
use renew_stacks::model::{Model, edit, variables};
use renew_stacks::resolve::spec::{DEADLINE, env_files};
use renew_stacks::stack::Stack;

/// Chooses the files from which compose creates the named services: those of the working tree if
/// they match the plan, else a file with the planned model.
///
/// # Errors
/// When the plan uses a private path of renew, the model cannot be written, or the engine does not
/// answer.
pub(super) fn scope(work: &StackWork<'_>, names: &[&str]) -> Result<Scope, Problem> {
    let stack = work.stack;
    refuse_private(stack.model(), names.iter().copied(), work.apply.state)?;
    // Adjust the planned model to the host. Compose must not recreate a changed network by itself,
    // and must use the planned images even if their tags have moved.
    let mut model = model_for(work.apply.clients, stack, names)?;
    changed_networks::declare_external(work, &mut model)?;
    for &name in names {
        if let Some(id) = id_unless_named(work, name)? {
            edit::set_image(&mut model, name, &id);
        }
        pin_mounted_images(work.apply.clients, stack.model(), &mut model, name)?;
    }
    // The files in the working tree have none of the adjustments above.
    if model == stack.resolved.model
        && let Some(scope) = worktree_scope(work.apply, stack, names)
    {
        return Ok(scope);
    }
    write_model(work, &model)
}

/// Returns the id of the planned image of a compose service, if its reference (such as `db:latest`)
/// names another image by now. That other image may be an update that waits, or one that has
/// failed.
fn id_unless_named(work: &StackWork<'_>, name: &str) -> Result<Option<String>, Problem> {
    let model = work.stack.model();
    let Some((declared, service)) = work.services.get(name).zip(model.service(name)) else {
        return Ok(None);
    };
    let fact = work.apply.observation.observed.image_of(&work.key(name), &declared.image);
    let planned = fact.and_then(|fact| fact.local_id.clone()).unwrap_or(declared.image.clone());
    let reference = model.image(name, service);
    let is_named = planned == reference
        || local_id(work.apply.clients, &reference)?.is_some_and(|named| named.0 == planned);
    Ok((!is_named).then_some(planned))
}

/// Makes the `type: image` mounts of a compose service name the planned images by their ids, where
/// the names have moved to other images, as in a rollback.
fn pin_mounted_images(
    clients: &Clients<'_>,
    in_git: Model<'_>,
    model: &mut Value,
    name: &str,
) -> Result<(), Problem> {
    let before = model.clone();
    let planned = Model::new(&before).service(name).unwrap_or_default();
    for (source, reference) in in_git.mounted_images(planned) {
        let image = match planned.mounted_image_id(source) {
            Some(id)
                if local_id(clients, &reference)?.is_none_or(|named| named.0 != id)
                    && is_here(clients, id)? =>
            {
                id
            }
            // A source may name a compose service, which compose would look for in a registry. So
            // the mount gets the reference of the image instead.
            Some(_) | None => &reference,
        };
        edit::replace_mounted_image(model, name, source, image);
    }
    Ok(())
}

/// Returns the planned model, narrowed to `names` if a network or volume that only other compose
/// services need is missing or foreign. Compose would try to create it or insist on it, and fail.
fn model_for(clients: &Clients<'_>, stack: &Stack, names: &[&str]) -> Result<Value, Problem> {
    let engine = clients.engine()?;
    let (model, narrow) = (stack.model(), stack.model().narrowed_to(names));
    let kept = Model::new(&narrow);
    let networks = model.networks().filter(|(key, _)| kept.networks().all(|(it, _)| it != *key));
    let networks = Vec::from_iter(networks);
    let existing = if networks.is_empty() { Vec::new() } else { engine.networks()? };
    for (key, declared) in networks {
        let name = model.network_name(key);
        let is_external = declared.is_external();
        let mut named =
            existing.iter().filter(|network| network.name == name || network.id == name);
        if !named.any(|network| is_external || is_own(network, key)) {
            return Ok(narrow);
        }
    }
    for (key, _) in model.volumes() {
        if kept.volumes().all(|(it, _)| it != key) && !engine.has_volume(&model.volume_name(key))? {
            return Ok(narrow);
        }
    }
    Ok(stack.resolved.model.clone())
}

/// Writes a model for compose to read instead of the repository's files. The file is kept, because
/// the labels of the containers point to it.
fn write_model(work: &StackWork<'_>, model: &Value) -> Result<Scope, Problem> {
    let stack = work.stack;
    let path = work.apply.state.model(work.apply.service.name.as_str(), work.index);
    let (text, variables) = variables::as_compose_file(model);
    let same = read_own(&path).is_ok_and(|before| before == text.as_bytes());
    if !same {
        renew_base::sys::disk::fs::replace(&path, text.as_bytes()).map_err(|cause| {
            Problem::setup(
                Cause::StateWrite,
                format!("cannot write {}: {cause}", path.display()),
                "free space or make the state directory writable; nothing was changed",
            )
        })?;
    }
    let directory = stack.folder(&work.apply.worktree_root);
    let directory = if directory.is_dir() { directory } else { work.apply.worktree_root.clone() };
    Ok(Scope {
        project: Some(stack.project().to_owned()),
        directory,
        files: vec![path],
        // An empty env file keeps compose from reading `.env` a second time.
        env_files: vec![PathBuf::from("/dev/null")],
        variables,
        // Compose treats a service with an inactive profile as undefined.
        profiles: stack.model().profiles(),
        ..Scope::default()
    })
}

/// Returns the stack's files in the working tree, if they may be used and match the plan.
fn worktree_scope(apply: &Apply<'_>, stack: &Stack, names: &[&str]) -> Option<Scope> {
    let directory = stack.folder(&apply.worktree_root);
    let files = stack.files(&apply.worktree_root);
    let all_exist = files.iter().all(|file| file.is_file());
    // The tree is `Barred` if commits must be signed and its files may have unsigned content. `env`
    // is the secret env file beside the repository.
    if apply.tree == Tree::Barred || !all_exist || !apply.stacks.env.is_unchanged() {
        return None;
    }
    // `discover` has found a flaw in the files of a stack, so it is not deployed from them.
    if apply.service.discovered.iter().any(|member| member.flaw.is_some()) {
        return None;
    }
    // The working tree has only the ciphertext.
    if !stack.resolved.decrypted.is_empty() {
        return None;
    }
    // What a `contained` service may read was checked in the export. In the working tree the same
    // path may lead to another file, and an optional file may exist: in the state directory, or
    // behind a link that a container has made.
    if apply.service.contained.is_some() {
        return None;
    }
    let env_files = env_files(
        stack.spec.variables_in(&apply.worktree_root),
        &directory,
        apply.stacks.env.path().map(PathBuf::from),
    );
    let scope = Scope {
        project: Some(stack.project().to_owned()),
        directory,
        files,
        env_files,
        profiles: stack.spec.profiles.clone(),
        variables: Resolved::variables_of(stack.resolved.commit.as_ref()),
        ..Scope::default()
    };
    let matches = is_as_resolved(apply, stack) || reads_as_planned(apply, &scope, stack, names);
    matches.then_some(scope)
}

/// Returns true if the working tree is known to have every input of the model as compose read it,
/// which saves a second `compose config`. That is never so for a model with parts of an earlier
/// version.
fn is_as_resolved(apply: &Apply<'_>, stack: &Stack) -> bool {
    // All files are at the target commit, and the model is that commit's own: it is not the last
    // one that resolved, and has no deployed definition in place of git's.
    // If paths were redirected into the export, compose may read other files here.
    apply.tree == Tree::Follows
        && apply.stacks.resolve_error.is_none()
        && stack.kept_at_release.is_empty()
        && !stack.resolved.is_redirected
        && untracked_unchanged(stack, &apply.worktree_root)
}

/// Returns true if no untracked input of the model was written since compose read it.
fn untracked_unchanged(stack: &Stack, worktree_root: &Path) -> bool {
    stack.resolved.untracked.iter().all(|(path, stamp)| {
        let relative = path.strip_prefix(worktree_root).ok().and_then(Path::to_str);
        let is_tracked = relative.is_some_and(|path| stack.resolved.tracked.contains_key(path));
        is_tracked || Stamp::of(path) == *stamp
    })
}

/// Returns true if the tracked inputs of the model match the commit, and no container can write any
/// input before compose reads it again. The files are hashed on disk, because git can overlook an
/// edit.
fn is_untouched(apply: &Apply<'_>, stack: &Stack) -> bool {
    // A model that an older renew has cached lacks this list.
    let Some(paths_in_compose_files) = &stack.resolved.named else { return false };
    let read = paths_in_compose_files.iter().chain(&stack.resolved.tracked);
    let read: BTreeMap<&str, &str> =
        read.map(|(path, oid)| (path.as_str(), oid.as_str())).into_map();
    let tracked = read.keys().map(|path| apply.worktree_root.join(path));
    let untracked = stack.resolved.untracked.iter().map(|(path, _)| path.clone());
    let inputs: Vec<PathBuf> = tracked.chain(untracked).map(|path| real(&path)).collect();
    let mut writable_paths: Vec<PathBuf> =
        apply.stacks.list.iter().flat_map(|stack| writable(stack.model())).collect();
    for mount in apply.observation.containers.iter().flat_map(|container| &container.mounts) {
        if mount.writable && mount.kind == "bind" {
            writable_paths.push(real(Path::new(&mount.source)));
        }
    }
    !writable_paths.iter().any(|folder| inputs.iter().any(|input| input.starts_with(folder)))
        && git::worktree::worktree_hash::matches(apply.git, &read).unwrap_or(false)
}

/// Returns true if compose resolves `scope` to the planned definitions of the named services.
fn reads_as_planned(apply: &Apply<'_>, scope: &Scope, stack: &Stack, names: &[&str]) -> bool {
    let Ok(read) = read_model(apply, scope) else { return false };
    let (read, planned) = (Model::new(&read), stack.model());
    let all_match = names.iter().all(|name| match (read.service(name), planned.service(name)) {
        (Some(found), Some(wanted)) => {
            read.definition(found) == planned.definition(wanted)
                && read.image(name, found) == planned.image(name, wanted)
                && found.replicas() == wanted.replicas()
        }
        _ => false,
    });
    all_match && read.project() == planned.project()
}

fn read_model(apply: &Apply<'_>, scope: &Scope) -> Result<Value, Problem> {
    let compose = apply.clients.compose()?;
    let (text, _) = compose.config(scope, DEADLINE)?;
    // Invalid JSON becomes `null`, which matches no plan.
    let mut model: Value = serde_json::from_slice(&text).unwrap_or_default();
    complete(&compose, scope, &mut model, &apply.state.temp(), DEADLINE)?;
    Ok(model)
}

/// Lets compose create and start containers. Checks the files of the working tree once more, so
/// that an edit made since the run began, or hidden from git, is not deployed.
///
/// # Errors
/// When compose cannot be run or times out, the engine does not answer, or the planned model
/// cannot be written.
pub(super) fn up(work: &StackWork<'_>, up: &Up<'_>) -> Result<Done, Problem> {
    let stack = work.stack;
    // Other files than those of the working tree are the written model, which needs no check.
    if up.scope.files != stack.files(&work.apply.worktree_root)
        || still_matches_plan(work.apply, stack, up)
    {
        return up_by_hand(work, up);
    }
    log::debug!("the files of {} in the working tree may differ from the plan", stack.project());
    let Scope { one_replica_host, view_host, .. } = up.scope.clone();
    let scope = Scope { one_replica_host, view_host, ..write_model(work, &stack.resolved.model)? };
    up_by_hand(work, &Up { scope: &scope, ..*up })
}

/// Returns true if the working tree yields the planned model at this moment. If an untracked input
/// such as `.env` was written meanwhile, compose resolves the files again to tell.
fn still_matches_plan(apply: &Apply<'_>, stack: &Stack, up: &Up<'_>) -> bool {
    apply.stacks.env.is_unchanged()
        && is_untouched(apply, stack)
        && (untracked_unchanged(stack, &apply.worktree_root)
            || reads_as_planned(apply, up.scope, stack, up.services))
}

/// Creates the containers with their dependencies in the project, as an `up` by hand does, if
/// compose would leave the containers of those dependencies alone. Otherwise uses `--no-deps`.
fn up_by_hand(work: &StackWork<'_>, up: &Up<'_>) -> Result<Done, Problem> {
    let compose = work.apply.clients.compose()?;
    let dependencies = work.stack.model().below(up.services);
    if dependencies.is_empty() {
        return up_alone(work, up);
    }
    let containers = work.apply.clients.engine()?.containers(work.stack.project())?;
    // Each dependency is scaled to the number of containers that it has, so that compose adds and
    // removes none.
    let (mut own, mut of_dependencies) = (Vec::new(), Vec::new());
    let mut scales: DependencyScales = dependencies.into_iter().map(|name| (name, 0)).into_map();
    for container in &containers {
        if up.services.contains(&container.compose_service.as_str()) {
            own.push(container.name.as_str());
        }
        if let Some(count) = scales.get_mut(&container.compose_service) {
            *count += 1;
            of_dependencies.push(container.name.as_str());
        }
    }
    // If nothing is to be replaced, `--no-recreate` protects the dependencies. Otherwise a dry run
    // of compose has to show that they stay.
    let replaces_nothing = up.existing == Existing::Keep || own.is_empty();
    let is_own = |name: &str| {
        let owner = work.stack.model().container_owner(name);
        own.contains(&name) || owner.is_some_and(|owner| up.services.contains(&owner.as_str()))
    };
    if !replaces_nothing && !compose.leaves_others_alone(up, &scales, is_own, &of_dependencies)? {
        return up_alone(work, up);
    }
    let existing = if replaces_nothing { Existing::Keep } else { up.existing };
    match compose.create(&Up { existing, ..*up }, &scales)? {
        created if created.ok() => start_created(work, up, created),
        // A dependency may be at fault. Missing containers can be created without it.
        _ if replaces_nothing => up_alone(work, up),
        failed => Ok(failed),
    }
}

/// Runs compose with `--no-deps`. One call creates and starts the containers, unless a `pre_start`
/// hook, a network that was joined by hand or a snapshot has to come before the start.
fn up_alone(work: &StackWork<'_>, up: &Up<'_>) -> Result<Done, Problem> {
    let compose = work.apply.clients.compose()?;
    if !work.has_pre_start(up.services)
        && extra_networks::owed(work, up.services).is_empty()
        && work.before_start(up.services).is_none()
    {
        return compose.up(up);
    }
    let created = compose.create_alone(up)?;
    if created.ok() { start_created(work, up, created) } else { Ok(created) }
}

/// Starts new containers through the engine. Compose starts them instead if it has to copy files
/// in, run hooks or order containers that share a namespace or volumes. It also tries after a
/// failure, because its error messages are better. Containers with a `pre_start` hook are left for
/// `wave` to start.
fn start_created(work: &StackWork<'_>, up: &Up<'_>, created: Done) -> Result<Done, Problem> {
    extra_networks::join(work, up.services)?;
    if let Some(prepare) = work.before_start(up.services) {
        prepare();
    }
    if work.has_pre_start(up.services) {
        return Ok(created);
    }
    let model = work.stack.model();
    let mut names = up.services.iter();
    if names.all(|name| !work.is_created_together(name) && model.is_simply_started(name)) {
        let engine = work.apply.clients.engine()?;
        let containers = engine.containers(work.stack.project())?;
        let mut stopped = containers.iter().filter(|c| {
            up.services.contains(&c.compose_service.as_str()) && c.state != State::Running
        });
        if stopped.all(|container| engine.start(&container.id).is_ok()) {
            return Ok(created);
        }
    }
    work.apply.clients.compose()?.up(&Up { existing: Existing::Keep, ..*up })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use renew_stacks::model::Model;

    #[test]
    fn transitive_dependencies_are_found() {
        let on = |names: &[&str]| -> serde_json::Value {
            let on = names.iter().map(|name| ((*name).to_owned(), json!({ "required": true })));
            json!({ "depends_on": serde_json::Map::from_iter(on) })
        };
        let model = json!({ "services": {
            "web": on(&["api", "absent"]), "api": on(&["db", "mig"]), "mig": on(&["db"]),
            "db": {}, "alone": {},
        } });
        let model = Model::new(&model);
        for (names, below) in [
            (&["web"][..], &["api", "db", "mig"][..]),
            (&["web", "api"], &["db", "mig"]),
            (&["db", "alone"], &[]),
            (&["gone"], &[]),
        ] {
            assert_eq!(model.below(names).into_iter().collect::<Vec<_>>(), below, "{names:?}");
        }
    }

    #[test]
    fn containers_that_need_only_a_start_are_selected() {
        let model = json!({
            "services": {
                "plain": { "secrets": [{ "source": "file" }] },
                "put_in": { "secrets": [{ "source": "variable" }] },
                "text": { "configs": [{ "source": "text" }] },
                "hooked": { "post_start": [{ "command": ["true"] }] },
            },
            "secrets": { "file": { "file": "/f" }, "variable": { "environment": "V" } },
            "configs": { "text": { "content": "t" } },
        });
        let model = Model::new(&model);
        for (name, simply) in [
            ("plain", true),
            ("put_in", false),
            ("text", false),
            ("hooked", false),
            ("gone", false),
        ] {
            assert_eq!(model.is_simply_started(name), simply, "{name}");
        }
    }
}
