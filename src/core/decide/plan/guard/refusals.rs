//! Finds refusals by comparing the existing state with the declared one. Changes no action.

use std::collections::BTreeSet;

use super::refusal::{MOVE_DATA, Refusal, RefusalKind};
use super::removal::{dropped_by_host, removal, scaled_to_zero};
use super::renamed::renamed_project;
use super::unmounted::unmounted_databases;
use crate::decide::plan::Resource;
use crate::decide::plan::key::ServiceKey;
use crate::decide::plan::memory::Memory;
use crate::decide::plan::mounts::{Mount, MountSource, moved, moved_volumes};
use crate::decide::plan::types::{
    ContainerState, Definition, Desired, DesiredStack, EncryptedSecret, Observed,
};

/// All refusals in the stacks, including accepted ones and those that no planned action causes.
pub fn refusals(desired: &Desired, memory: &Memory, observed: &Observed) -> Vec<Refusal> {
    let mut found = foreign_projects(desired, observed);
    for renamed in &desired.renamed {
        found.extend(renamed_project(renamed, desired, memory, observed));
    }
    found.extend(desired.leaving.iter().flat_map(|leaving| removal(leaving, observed)));
    found.extend(dropped_by_host(desired, observed, &memory.accepted));
    for stack in &desired.stacks {
        add_files_elsewhere(&mut found, stack, desired, memory, observed);
        found.extend(moved_mounts(stack, memory, observed));
        found.extend(mounts_of_removed(stack, memory, observed));
        found.extend(scaled_to_zero(stack, memory, observed));
        found.extend(moved_by_images(stack, observed));
        found.extend(blank_first_starts(stack, desired, memory, observed));
        found.extend(made_otherwise(stack, memory, observed));
        found.extend(changed_topology(stack, memory));
        found.extend(encrypted_secrets(stack));
        found.extend(lacking_builds(stack, observed));
        found.extend(not_allowed(stack));
        found.extend(exposing(stack));
    }
    found.extend(unmounted_databases(desired, observed));
    for refusal in found.iter_mut().filter(|it| it.kind == RefusalKind::MountMoved) {
        // A copy would overwrite what has been written to one of them.
        if memory.accepted.contains(&once_used(&refusal.fingerprint)) {
            refusal.description += "; both places have been used";
            refusal.way_out = "if the new place has the data that you want".to_owned();
        }
    }
    found
}

/// The entry of [`Memory::accepted`] for a moved mount on which a change has begun before. It accepts nothing.
pub fn once_used(fingerprint: &str) -> String {
    format!("used {fingerprint}")
}

/// Returns true if a fingerprint is that of a moved mount of a compose service.
pub fn moves_mount_of(fingerprint: &str, key: &ServiceKey) -> bool {
    fingerprint.starts_with(&of_mount(key, "/"))
}

/// Returns true if a fingerprint is that of a project which belongs to another directory.
pub fn is_mismatch_of(fingerprint: &str, project: &str) -> bool {
    fingerprint.starts_with(&of_mismatch(project))
}

/// The beginning of such fingerprints.
fn of_mismatch(project: &str) -> String {
    format!("project_mismatch {project}: ")
}

/// The beginning of the fingerprints of a mount at this `target`.
fn of_mount(ServiceKey { project, service }: &ServiceKey, target: &str) -> String {
    format!("mount_moved {project}/{service} {target}")
}

/// Finds the mounts that a new container would lose. A container that never ran has no data, but a stopped
/// orphan that returns has, although it counts as missing.
fn moved_mounts(stack: &DesiredStack, memory: &Memory, observed: &Observed) -> Vec<Refusal> {
    let mut found: Vec<Refusal> = Vec::new();
    let in_project = observed.containers.iter().filter(|c| c.project == stack.project);
    let returns = |key: ServiceKey| observed.begun.contains(&key) && memory.service(&key).is_none();
    for container in in_project.filter(|c| c.state != ContainerState::Absent || returns(c.key())) {
        let name = &container.compose_service;
        let Some(service) = stack.services.get(name) else { continue };
        let image = observed.image_of(&container.key(), &service.image);
        let image = image.as_ref().and_then(|image| image.volumes.as_ref());
        for mount in &container.mounts {
            let Some((from, to)) = moved(mount, &service.mounts, image) else { continue };
            let refusal = mount_moved(&container.key(), &mount.target, &from, &to);
            if !found.contains(&refusal) && !is_borrowed(mount, stack, name, observed) {
                found.push(refusal);
            }
        }
    }
    found
}

/// Finds the mounts that containers which are gone had, and that git does not declare. The data outlasts them.
fn mounts_of_removed(stack: &DesiredStack, memory: &Memory, observed: &Observed) -> Vec<Refusal> {
    let mut found = Vec::new();
    for (name, service) in &stack.services {
        let key = ServiceKey::new(&stack.project, name);
        let Some(past) = memory.service(&key).filter(|_| observed.present(&key).is_empty()) else {
            continue;
        };
        let mut had = past.data_mounts.clone();
        had.extend(past.mounted_otherwise.clone());
        for (target, source) in had {
            let mount = Mount { target, source };
            let step = moved(&mount, &service.mounts, None);
            found.extend(step.map(|(from, to)| mount_moved(&key, &mount.target, &from, &to)));
        }
    }
    found
}

fn mount_moved(key: &ServiceKey, target: &str, from: &str, to: &str) -> Refusal {
    Refusal {
        kind: RefusalKind::MountMoved,
        project: key.project.clone(),
        services: BTreeSet::from([key.service.clone()]),
        topology: None,
        description: format!("{target} is {from} and would be {to}"),
        way_out: MOVE_DATA.to_owned(),
        fingerprint: format!("{}: {from} -> {to}", of_mount(key, target)),
    }
}

/// Finds the new images that would start empty beside the mounted data.
fn moved_by_images(stack: &DesiredStack, observed: &Observed) -> Vec<Refusal> {
    let found = stack.services.iter().filter_map(|(name, service)| {
        let image = observed.images.get(&service.image)?;
        let old = image.replaced_volumes.get(&ServiceKey::new(&stack.project, name))?;
        let (from, to) = moved_volumes(&service.mounts, old, image.volumes.as_ref()?)?;
        Some(Refusal {
            kind: RefusalKind::VolumeMoved,
            project: stack.project.clone(),
            services: BTreeSet::from([name.clone()]),
            topology: None,
            description: format!(
                "the data is mounted at {from}, and the new image has its VOLUME at {to} instead, \
                 which would begin empty"
            ),
            way_out: "see the image's notes on upgrading, and move the data and its mount"
                .to_owned(),
            fingerprint: format!("mount_moved {}/{name} VOLUME {from} -> {to}", stack.project),
        })
    });
    found.collect()
}

/// Finds the compose services that never ran and would get a blank mount path or password, which
/// many programs keep for good. New ones that depend on them wait with them.
fn blank_first_starts(
    stack: &DesiredStack,
    desired: &Desired,
    memory: &Memory,
    observed: &Observed,
) -> Vec<Refusal> {
    let is_new = |name: &String| {
        let key = ServiceKey::new(&stack.project, name);
        let mut keys = [Some(key.clone()), desired.former_key(&key)].into_iter().flatten();
        keys.all(|key| memory.service(&key).is_none()) && observed.present(&key).is_empty()
    };
    let mut found = Vec::new();
    for (name, blanks) in stack.blanks.iter().filter(|(name, _)| is_new(name)) {
        let variables = blanks.variables.join(", ");
        let advice = match &blanks.encrypted_env_advice {
            Some(hint) => format!("set it: {hint}"),
            None => "set it in `.env` or env_file".to_owned(),
        };
        let dependents = blanks.dependents.iter().filter(|name| is_new(name));
        found.push(Refusal {
            kind: RefusalKind::UnsetVariable,
            project: stack.project.clone(),
            services: dependents.chain([name]).cloned().collect(),
            topology: None,
            description: format!("the first start of {name} needs {variables}, which nothing sets"),
            way_out: format!("{advice}; or if it may be blank"),
            fingerprint: format!("unset_variable {}/{name}: {variables}", stack.project),
        });
    }
    found
}

/// A database would keep the ciphertext as its password, which anybody can read in git.
fn encrypted_secrets(stack: &DesiredStack) -> impl Iterator<Item = Refusal> {
    stack.encrypted_files.iter().map(
        |EncryptedSecret { service, file, replaces_plain, dependents }| Refusal {
            kind: if *replaces_plain {
                RefusalKind::EncryptedInPlace
            } else {
                RefusalKind::EncryptedSecret
            },
            project: stack.project.clone(),
            services: dependents.iter().chain([service]).cloned().collect(),
            topology: None,
            description: format!("{service} would get {file} as it is, encrypted with sops"),
            way_out:
                "set \"decrypt_files\": true and a decrypt_command; or if the program decrypts it"
                    .to_owned(),
            fingerprint: format!("encrypted_value {}/{service}: {file}", stack.project),
        },
    )
}

/// Finds the compose services whose new image would lack untracked files.
fn lacking_builds(stack: &DesiredStack, observed: &Observed) -> Vec<Refusal> {
    let found = stack.services.iter().filter_map(|(name, service)| {
        let files = observed.images.get(&service.image)?.build_for(service)?.lacks.as_ref()?;
        Some(Refusal {
            kind: RefusalKind::UntrackedFiles,
            project: stack.project.clone(),
            services: BTreeSet::from([name.clone()]),
            topology: None,
            description: format!(
                "its image was built by hand, and renew would build it without {files}"
            ),
            way_out: "commit or mount what the image needs; or if it needs none of that".to_owned(),
            fingerprint: format!("untracked_files {}/{name}", stack.project),
        })
    });
    found.collect()
}

/// Finds adopted containers that differ from git. A new container would lose the difference.
fn made_otherwise(stack: &DesiredStack, memory: &Memory, observed: &Observed) -> Vec<Refusal> {
    let unlike = stack.services.keys().filter_map(|name| {
        let key = ServiceKey::new(&stack.project, name);
        let how = &memory.service(&key).filter(|past| !past.unlike.is_empty())?.unlike;
        let differs = observed.present(&key).iter().any(|c| c.definition != Definition::Declared);
        differs.then(|| Refusal {
            kind: RefusalKind::MadeOtherwise,
            project: stack.project.clone(),
            services: BTreeSet::from([name.clone()]),
            topology: None,
            description: format!("made {how}, which a new container would not be"),
            way_out: "commit the settings that you want to keep".to_owned(),
            fingerprint: format!("made_otherwise {}/{name}: {how}", stack.project),
        })
    });
    unlike.collect()
}

/// Finds the compose services that request host privileges beyond those allowed.
fn not_allowed(stack: &DesiredStack) -> impl Iterator<Item = Refusal> {
    let beyond = stack.services.iter().filter(|(_, service)| !service.policy.beyond.is_empty());
    beyond.map(|(name, service)| {
        let asked = service.policy.beyond.join(", ");
        Refusal {
            kind: RefusalKind::NotAllowed,
            project: stack.project.clone(),
            services: BTreeSet::from([name.clone()]),
            topology: None,
            fingerprint: format!("not_allowed {}/{name}: {asked}", stack.project),
            description: asked,
            way_out: "take it out of the compose file, or add it to `contained.allow`".to_owned(),
        }
    })
}

/// Finds the compose services that could write a directory of renew, except those that are already
/// refused as not allowed.
pub fn exposing(stack: &DesiredStack) -> Vec<Refusal> {
    let mut found = Vec::new();
    for (name, service) in
        stack.services.iter().filter(|(_, service)| service.policy.beyond.is_empty())
    {
        found.extend(service.policy.exposes.iter().map(|directory| Refusal {
            kind: RefusalKind::ExposesRepository,
            project: stack.project.clone(),
            services: BTreeSet::from([name.clone()]),
            topology: None,
            description: format!("it could write {directory}"),
            way_out:
                "mount less, or add `:ro`; or if the container may take over this host".to_owned(),
            fingerprint: format!("exposes_repository {}/{name}: {directory}", stack.project),
        }));
    }
    found
}

/// Returns true if a mount came through `volumes_from`, so that its owner is guarded instead.
fn is_borrowed(mount: &Mount, stack: &DesiredStack, name: &str, observed: &Observed) -> bool {
    let Some(service) = stack.services.get(name) else { return false };
    service.mounts.borrows_elsewhere
        || service.mounts.borrowed_from.iter().any(|owner| {
            let key = ServiceKey::new(&stack.project, owner);
            let mut containers = observed.containers_of(&key).peekable();
            // Without a container of the owner, the volumes of its image are unknown.
            stack
                .service(&key)
                .is_some_and(|owner| owner.mounts.declared.contains_key(&mount.target))
                || containers.peek().is_none()
                || containers.flat_map(|c| &c.mounts).any(|other| other.target == mount.target)
        })
}

/// Finds the recorded top-level networks and volumes whose declaration changed. New and dropped
/// ones are harmless.
///
/// Compose applies a changed network by stopping everything on it, and a changed volume by asking
/// to delete it. Done for a part of the stack, the first wedges and the second loses data.
pub fn changed_topology(stack: &DesiredStack, memory: &Memory) -> Vec<Refusal> {
    let Some(past) = memory.projects.get(&stack.project) else { return Vec::new() };
    let mut found = Vec::new();
    for (name, hash) in &stack.topology {
        let Some(before) = past.topology.get(name).filter(|before| *before != hash) else {
            continue;
        };
        let real = stack.real_names.get(name).cloned().unwrap_or_else(|| name.to_string());
        let (kind, description, way_out) = if name.is_volume() {
            (
                RefusalKind::Volume,
                format!("{name} ({real}) is declared differently now; the existing one is kept"),
                format!(
                    "look at `docker volume inspect {real}` and, in your own clone, `docker compose \
                     config`; to get the new one, give the volume another key in git, and another \
                     `name` if it has one; or to go on with the old one"
                ),
            )
        } else {
            (
                RefusalKind::Network,
                format!("{name} ({real}) changed, which is done for the whole stack or not at all"),
                "change a network in a commit of its own, since other changes may keep a rollback \
                 from undoing it; if the whole stack may stop and be recreated"
                    .to_owned(),
            )
        };
        found.push(Refusal {
            kind,
            project: stack.project.clone(),
            services: stack.services.keys().cloned().collect(),
            topology: Some(name.clone()),
            description,
            way_out,
            fingerprint: topology_fingerprint(&stack.project, name, before, hash),
        });
    }
    found
}

/// The fingerprint of the change of a network or a volume `from` one definition `to` another.
pub fn topology_fingerprint(project: &str, name: &Resource, from: &str, to: &str) -> String {
    format!("topology {project} {name}: {from} -> {to}")
}

/// Finds the projects that belong to another directory: another checkout of the same name, or this
/// one before it was moved. One container of ours makes a project ours. A container that was
/// recreated from elsewhere is drift, not another project. One that is free to move is no refusal.
fn foreign_projects(desired: &Desired, observed: &Observed) -> Vec<Refusal> {
    let ours: BTreeSet<&str> = observed
        .containers
        .iter()
        .filter(|c| c.working_dir.as_ref().is_none_or(|dir| desired.directories.contains(dir)))
        .map(|container| container.project.as_str())
        .collect();
    let mut found: Vec<Refusal> = Vec::new();
    for container in observed.containers.iter().filter(|c| c.definition == Definition::Known) {
        let Some(other) = &container.working_dir else { continue };
        let stack = desired.stacks.iter().find(|stack| stack.project == container.project);
        let Some(stack) = stack else { continue };
        // A renamed project may come from a directory that no longer exists.
        let renamed = desired.renamed.iter().any(|renamed| renamed.from == container.project);
        let is_free = observed.free_to_move.contains(&stack.project);
        if renamed || is_free || ours.contains(stack.project.as_str()) {
            continue;
        }
        let refusal = mismatch(stack, other);
        if !found.contains(&refusal) {
            found.push(refusal);
        }
    }
    found
}

/// Adds the compose services that have lost their containers, which mounted files of another
/// directory. Only the record shows that new ones would leave those behind.
fn add_files_elsewhere(
    found: &mut Vec<Refusal>,
    stack: &DesiredStack,
    desired: &Desired,
    memory: &Memory,
    observed: &Observed,
) {
    for (name, service) in &stack.services {
        let key = ServiceKey::new(&stack.project, name);
        let Some(past) = memory.service(&key) else { continue };
        let other = past.elsewhere.as_ref().filter(|other| !desired.directories.contains(*other));
        let Some(other) = other.filter(|_| observed.present(&key).is_empty()) else { continue };
        let moves = |(target, had): (&String, &String)| matches!(service.mounts.declared.get(target), Some(MountSource::Bind(path)) if path != had);
        if !past.binds_elsewhere.iter().any(moves) {
            continue;
        }
        let refusal =
            Refusal { services: BTreeSet::from([name.clone()]), ..mismatch(stack, other) };
        match found.iter_mut().find(|known| known.fingerprint == refusal.fingerprint) {
            Some(whole) if whole.services.is_empty() => {}
            Some(known) => known.services.extend(refusal.services),
            None => found.push(refusal),
        }
    }
}

/// The refusal of a project whose containers belong to the `other` directory.
fn mismatch(stack: &DesiredStack, other: &str) -> Refusal {
    let DesiredStack { project, directory, .. } = stack;
    Refusal {
        kind: RefusalKind::ProjectMismatch,
        project: project.clone(),
        services: BTreeSet::new(),
        topology: None,
        description: format!(
            "containers of project {project} belong to {other}, not to {directory}"
        ),
        way_out: "make sure that nobody else works on them".to_owned(),
        fingerprint: format!("{}{other} -> {directory}", of_mismatch(project)),
    }
}
