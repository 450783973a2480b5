//! Finds out from the containers which recorded attempts took effect.

use std::collections::BTreeSet;
use std::path::Path;

use crate::decide::plan::{Definition, ServiceKey};
use crate::docker::engine::Container;
use crate::docker::temporary_name::is_temporary;
use crate::stacks::model::storage::opened;
use crate::state::{Record, ServiceRecord};

/// Returns the record with the goals of the attempts that took effect, and their compose services.
///
/// An attempt took effect if the service has containers, all of them new, and their labels name a
/// file below `models` or the repository's `files`. A manual `docker compose up` names those files
/// too, so for an attempt of an earlier run the config hash must match. If the attempt has no hash
/// yet, `made_from` decides. No hash covers configs and secrets, so `has_files` tells about those.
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
            // No reference may name an image that the compose service has kept.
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

/// Returns true if a container fits a `goal`, and has something of it that the `release` lacks. After a
/// rollback renew has made containers of both, so it is not enough that one is new.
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
