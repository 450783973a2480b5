//! Finds out from the containers which recorded attempts took effect.
//!
//! Before a run replaces `web`, it writes an *attempt* with the intended version (the *goal*) into
//! the service's record. If the run is killed, the record does not say whether the new container
//! was created. Each observation settles that here, so that a container of the goal is verified
//! instead of being replaced once more.

use std::collections::BTreeSet;
use std::path::Path;

use crate::decide::plan::{Definition, ServiceKey};
use crate::docker::engine::Container;
use crate::docker::temporary_name::is_temporary;
use crate::stacks::model::storage::opened;
use crate::state::{Record, ServiceRecord};

/// Returns the record with the goals of the attempts that took effect entered as released, and the
/// compose services that are therefore unverified.
///
/// An attempt took effect if its compose service has containers, all of them new, and their labels
/// name a compose file below `models` (renew's own folder) or the repository's `files`. A manual
/// `docker compose up` names those files too, so for an attempt of an earlier run the config hash
/// must match. If the attempt has no hash yet, `made_from` decides. No hash covers configs and
/// secrets, so `has_files` tells about those.
pub fn apply_attempts(
    record: &Record,
    containers: &[Container],
    models: &Path,
    files: &BTreeSet<String>,
    mut made_from: impl FnMut(&Container, &ServiceRecord) -> Definition,
    has_files: impl Fn(&Container, &ServiceRecord) -> bool,
) -> (Record, BTreeSet<ServiceKey>) {
    let mut settled = record.clone();
    let mut unproven = BTreeSet::new();
    for (project, services) in &record.attempts {
        for (name, attempt) in services {
            let key = ServiceKey::new(project, name);
            let now: Vec<&Container> = containers
                .iter()
                .filter(|c| c.belongs_to(&key) && !is_temporary(&c.name))
                .collect();
            let all_from_attempt = now.iter().all(|container| {
                let from = container.config_files.as_deref().unwrap_or_default();
                let labels = &attempt.goal.labels;
                match &container.config_hash {
                    _ if attempt.before.contains(&container.id.0) => false,
                    Some(hash) if attempt.by_hand && labels.contains(hash) => true,
                    _ if attempt.is_reopened() => {
                        let origin = made_from(container, &attempt.goal);
                        shows_goal(container, origin, &attempt.goal, record.service(&key))
                    }
                    _ if attempt.goal.containers.contains(&container.id.0) => true,
                    _ if !opened::are_mounted(&attempt.goal.definition, &container.mounts) => false,
                    _ if Path::new(from).starts_with(models) => true,
                    _ if files.contains(from) && attempt.begun_now => true,
                    _ if !has_files(container, &attempt.goal) => false,
                    Some(hash) if files.contains(from) && labels.contains(hash) => true,
                    _ if files.contains(from) && labels.is_empty() => {
                        made_from(container, &attempt.goal) != Definition::Foreign
                    }
                    // Compose by hand has created the same version anew.
                    _ => {
                        !attempt.ended
                            && made_from(container, &attempt.goal) == Definition::Declared
                    }
                }
            });
            if now.is_empty() || !all_from_attempt {
                // What a failed rollback has left has passed no check either.
                if attempt.is_reopened() && now.iter().any(|it| !attempt.before.contains(&it.id.0))
                {
                    unproven.insert(key);
                }
                continue;
            }
            let mut done = attempt.goal.clone();
            done.containers = now.iter().map(|c| c.id.0.clone()).collect();
            done.labels = now.iter().filter_map(|c| c.config_hash.clone()).collect();
            done.image_id = now.first().map(|c| c.image_id.0.clone()).unwrap_or_default();
            // If the compose service has kept its image, there may be no tag left that names it, so
            // the digests are carried over from the release.
            if let Some(past) = record.service(&key).filter(|past| past.image_id == done.image_id) {
                done.image_digests.clone_from(&past.image_digests);
            }
            let project_record = settled.projects.entry(project.clone()).or_default();
            project_record.services.insert(name.clone(), done);
            unproven.insert(key);
        }
    }
    (settled, unproven)
}

/// Returns true if a container fits a `goal`, and has an image or a definition that the `release`
/// lacks. After a rollback renew has made containers of both versions, so a new id is no proof.
fn shows_goal(
    container: &Container,
    origin: Definition,
    goal: &ServiceRecord,
    release: Option<&ServiceRecord>,
) -> bool {
    let fits = container.image_id.0 == goal.image_id && origin != Definition::Foreign;
    fits && release.is_none_or(|release| {
        release.image_id != goal.image_id
            || release.definition_sha256 != goal.definition_sha256 && origin == Definition::Declared
    })
}
