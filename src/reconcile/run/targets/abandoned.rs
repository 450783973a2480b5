//! Keeps a renamed compose service from starting empty unasked. Changes nothing.
//!
//! Suppose that a commit renames `db` to `postgres`, or moves it to another stack, and that its data lies
//! in the image's `VOLUME`. Compose passes an anonymous volume on only under the same name. So the start
//! of the *heir*, a new compose service with an image of the same repository, is refused. The *dropped* one
//! stays in its release meanwhile, and the changes that are tied to either wait.
//!
//! The two may belong to different services, whose runs come in any order. So each run looks for the
//! other half itself, and only the record of the heir's service has the consent.

use std::collections::BTreeMap;
use std::path::Path;

use super::versions::Versions;
use super::{other_services, tied};
use crate::run::scope::RunScope;
use crate::snapshots::places::folder_of;
use renew_base::problem::Problem;
use renew_base::sys::disk::files::Files;
use renew_clients::docker::engine::Container;
use renew_clients::docker::reference::repository_of;
use renew_core::decide::effective_version::{WaitList, Waiter, Why};
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{Refusal, RefusalKind, ServiceKey};
use renew_core::state::Record;
use renew_stacks::model::storage::data::{Data, is_anonymous};
use renew_stacks::stack::Stack;

/// The depth to which a volume is searched for a file. One with deeper folders has data.
const DEPTH_MAX: u8 = 4;

/// The heirs of a service that would start without data.
#[derive(Default)]
pub struct Abandoned {
    /// Their refusals, accepted or not.
    pub refusals: Vec<Refusal>,
    /// The dropped compose service that has the data, by the fingerprint of the refusal.
    pub old_owners: BTreeMap<String, ServiceKey>,
}

/// An anonymous volume with data, in a container of a release that git has dropped.
struct LeftVolume {
    key: ServiceKey,
    /// The repository of its image.
    repository: String,
    volume: String,
    /// Its path in the container.
    target: String,
}

/// A compose service that git declares, and that has never run.
struct Heir {
    key: ServiceKey,
    repository: String,
}

/// Returns the refusals of this service's heirs, accepted or not, and adds the waits that follow from any
/// heir.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn guard(
    at: &Versions<'_>,
    record: &Record,
    waiting: &mut WaitList,
) -> Result<Abandoned, Problem> {
    let Versions { scope, stacks, desired, observation, .. } = *at;
    let mut heirs = heirs_in(&stacks.list, record, &observation.containers);
    heirs.retain(|it| desired.former_key(&it.key).is_none());
    let drops_any = record.services().any(|(key, _)| !stacks.declares_in(&key));
    let mut found = Abandoned::default();
    if heirs.is_empty() && !drops_any || stacks.resolve_error.is_some() {
        return Ok(found);
    }
    // The container that an heir follows is older than the round, whose runs can so share one list.
    let (clients, engine) = (scope.cx.clients, scope.cx.clients.engine()?);
    let containers = match clients.round.earlier_poll(clients.clock).filter(|_| !drops_any) {
        Some(poll) => poll.all_containers(engine)?.to_vec(),
        None => engine.all_compose_containers()?,
    };
    // Each compose service that has to stay as it is, with the heir that is refused.
    let mut roots = Vec::new();
    for left in left_volumes(at, record, &heirs, &containers)? {
        let is_own = record.service(&left.key).is_some();
        for heir in heirs.iter().filter(|it| it.repository == left.repository) {
            let refusal = left.refusal(&heir.key);
            if !record.accepted.contains(&refusal.fingerprint) {
                roots.push((heir.key.clone(), heir.key.service.clone()));
                roots.extend(is_own.then(|| (left.key.clone(), heir.key.service.clone())));
            }
            found.old_owners.insert(refusal.fingerprint.clone(), left.key.clone());
            found.refusals.push(refusal);
        }
        let elsewhere = is_own.then(|| refused_elsewhere(scope, &left, &containers)).flatten();
        roots.extend(elsewhere.map(|heir| (left.key.clone(), heir)));
    }
    let Some((_, heir)) = roots.first() else { return Ok(found) };
    let why = Why::EmptyHeir(heir.clone());
    let roots = Keys::from_iter(roots.into_iter().map(|(key, _)| key));
    // An heir gets no wait, which would hide its refusal.
    let is_heir = |key: &ServiceKey| roots.contains(key) && record.service(key).is_none();
    for waiter in tied::to_refusal(at, &roots)? {
        if !matches!(&waiter, Waiter::ComposeService(key) | Waiter::ImageOf(key) if is_heir(key)) {
            waiting.add(waiter, why.clone());
        }
    }
    Ok(found)
}

/// Finds the volumes that this service leaves behind, and those of others that its `heirs` would lack.
fn left_volumes(
    at: &Versions<'_>,
    record: &Record,
    heirs: &[Heir],
    containers: &[Container],
) -> Result<Vec<LeftVolume>, Problem> {
    let (cx, mut found) = (at.scope.cx, Vec::new());
    // A container that was stopped counts too, as people stop one to copy its data.
    let has_volume = |it: &&Container| it.mounts.iter().any(|mount| is_anonymous(&mount.name));
    for container in containers.iter().filter(has_volume) {
        let key = container.key();
        let is_renamed_project = at.stacks.renamed.iter().any(|it| it.leaves(&key));
        if at.stacks.declares_in(&key) || is_renamed_project {
            continue;
        }
        let owners = cx.worktree.ownership().recorded_owners(&key).to_vec();
        let theirs =
            || owners.iter().find_map(|it| cx.state.record(it).ok()?.service(&key).cloned());
        let Some(recorded) = record.service(&key).cloned().or_else(theirs) else { continue };
        let repository = repository_of(&recorded.image);
        let matters =
            record.service(&key).is_some() || heirs.iter().any(|it| it.repository == repository);
        if !matters || recorded.completed || cx.is_declared(&key) {
            continue;
        }
        for mount in container.mounts.iter().filter(|it| is_anonymous(&it.name)) {
            let folder = folder_of(cx.clients.engine()?, &Data::Volume(mount.name.clone()))?;
            if has_data(&folder, DEPTH_MAX) {
                let (volume, target) = (mount.name.clone(), mount.destination.clone());
                found.push(LeftVolume {
                    key: key.clone(),
                    repository: repository.clone(),
                    volume,
                    target,
                });
            }
        }
    }
    Ok(found)
}

impl LeftVolume {
    fn refusal(&self, heir: &ServiceKey) -> Refusal {
        let LeftVolume { key, volume, target, .. } = self;
        let (old, project) = (&key.service, &key.project);
        Refusal {
            kind: RefusalKind::MountMoved,
            project: heir.project.clone(),
            services: [heir.service.clone()].into(),
            topology: None,
            description: format!(
                "it would start without the data that {old} of project {project} has at {target}, in the \
                 anonymous volume {volume}"
            ),
            way_out: "keep the old name and stack; or if that data is copied to a named volume, or not needed".to_owned(),
            fingerprint: format!("mount_moved {}/{} without {volume}", heir.project, heir.service),
        }
    }
}

/// The compose services of some `stacks` that have neither an entry in the `record` nor a container.
fn heirs_in(stacks: &[Stack], record: &Record, containers: &[Container]) -> Vec<Heir> {
    let mut heirs = Vec::new();
    for model in stacks.iter().map(Stack::model) {
        for (name, definition) in model.services().filter(|(_, it)| it.replicas() > 0) {
            let key = ServiceKey::new(model.project(), name);
            if record.service(&key).is_none() && !containers.iter().any(|it| it.belongs_to(&key)) {
                let repository = repository_of(&model.image(name, definition));
                heirs.push(Heir { key, repository });
            }
        }
    }
    heirs
}

/// Names an heir in another service that nobody has allowed to start without a `left` volume.
fn refused_elsewhere(
    scope: RunScope<'_>,
    left: &LeftVolume,
    containers: &[Container],
) -> Option<String> {
    for other in other_services::all(scope) {
        let Some((stacks, _)) = other_services::resolve(scope, other) else { continue };
        let record = scope.cx.state.record(other.name.as_str()).unwrap_or_default();
        let is_refused = |heir: &Heir| {
            heir.repository == left.repository
                && !record.accepted.contains(&left.refusal(&heir.key).fingerprint)
        };
        if let Some(heir) = heirs_in(&stacks.list, &record, containers).into_iter().find(is_refused)
        {
            return Some(format!("{} of {}", heir.key.service, other.name));
        }
    }
    None
}

/// Returns false only if a folder is seen to hold nothing but empty folders.
fn has_data(folder: &Path, depth: u8) -> bool {
    let Ok(entries) = Files::OWN.list(folder) else { return true };
    entries
        .iter()
        .any(|it| depth == 0 || it.is_symlink() || !it.is_dir() || has_data(it, depth - 1))
}
