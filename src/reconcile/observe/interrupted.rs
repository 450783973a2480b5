//! Finds out from the containers which recorded attempts took effect.
//!
//! Before a run replaces `web`, it writes an *attempt* with the intended version (the *goal*) into
//! the service's record. If the run is killed, the record does not say whether the new container
//! was created. Each observation settles that here, so that a container of the goal is verified
//! instead of being replaced once more.

use std::collections::BTreeSet;
use std::path::Path;

use renew_clients::docker::engine::Container;
use renew_clients::docker::temporary_name::is_temporary;
use renew_core::decide::plan::{Definition, ServiceKey};
use renew_core::state::{Record, ServiceRecord, StateDir};
use renew_stacks::model::storage::decrypted;

/// Returns the record with the goals of the attempts that took effect entered as released, and the
/// compose services that are therefore unverified.
///
/// An attempt took effect if its compose service has containers, all of them new, and their labels
/// name a compose file in renew's own folder of models or in the repository. A manual `docker
/// compose up` names those files too, so for an attempt of an earlier run the config hash must
/// match. If the attempt has no hash yet, `made_from` decides. No hash covers configs and secrets,
/// so those are checked separately.
pub fn apply_attempts(
    record: &Record,
    containers: &[Container],
    state: &StateDir,
    repo_compose_files: &BTreeSet<String>,
    mut made_from: impl FnMut(&Container, &ServiceRecord) -> Definition,
    has_configs_and_secrets: impl Fn(&Container, &ServiceRecord) -> bool,
) -> (Record, BTreeSet<ServiceKey>) {
    let mut updated = record.clone();
    let mut unverified = BTreeSet::new();
    for (project, services) in &record.attempts {
        for (name, attempt) in services {
            let key = ServiceKey::new(project, name);
            let present: Vec<&Container> = containers
                .iter()
                .filter(|c| c.belongs_to(&key) && !is_temporary(&c.name))
                .collect();
            // For each container the first matching arm decides.
            let all_from_attempt = present.iter().all(|container| {
                let compose_files = container.config_files.as_deref().unwrap_or_default();
                let goal_hashes = &attempt.goal.labels;
                match &container.config_hash {
                    // The container is older than the attempt.
                    _ if attempt.before.contains(&container.id.0) => false,
                    // Somebody has started this version by hand, and the container has its hash.
                    Some(hash) if attempt.by_hand && goal_hashes.contains(hash) => true,
                    // `renew retry` has made the attempt from a quarantined version. Its goal has
                    // no definition to compare with.
                    _ if attempt.is_reopened() => {
                        let origin = made_from(container, &attempt.goal);
                        shows_goal(container, origin, &attempt.goal, record.service(&key))
                    }
                    _ if attempt.goal.containers.contains(&container.id.0) => true,
                    // The container lacks the decrypted files of the goal.
                    _ if !decrypted::are_mounted(&attempt.goal.definition, &container.mounts) => {
                        false
                    }
                    // renew made it: from its own folder, or from the repository in this very run.
                    _ if state.is_model(Path::new(compose_files)) => true,
                    _ if repo_compose_files.contains(compose_files) && attempt.begun_now => true,
                    // From here on, somebody else may have made it, so its content must match.
                    _ if !has_configs_and_secrets(container, &attempt.goal) => false,
                    Some(hash)
                        if repo_compose_files.contains(compose_files)
                            && goal_hashes.contains(hash) =>
                    {
                        true
                    }
                    _ if repo_compose_files.contains(compose_files) && goal_hashes.is_empty() => {
                        made_from(container, &attempt.goal) != Definition::Foreign
                    }
                    // `docker compose up` by hand may have created the same version anew. That
                    // counts only if the attempt has not ended in a failure.
                    _ => {
                        !attempt.ended
                            && made_from(container, &attempt.goal) == Definition::Declared
                    }
                }
            });
            if present.is_empty() || !all_from_attempt {
                // After `renew retry`, a new container may be one that a failed rollback has left.
                // It has passed no check either.
                if attempt.is_reopened()
                    && present.iter().any(|it| !attempt.before.contains(&it.id.0))
                {
                    unverified.insert(key);
                }
                continue;
            }
            // The attempt took effect. Enter its goal, completed by what the containers show.
            let mut as_released = attempt.goal.clone();
            as_released.containers = present.iter().map(|c| c.id.0.clone()).collect();
            as_released.labels = present.iter().filter_map(|c| c.config_hash.clone()).collect();
            as_released.image_id =
                present.first().map(|c| c.image_id.0.clone()).unwrap_or_default();
            // If the compose service has kept its image, there may be no tag left that names it, so
            // the digests are carried over from the release.
            if let Some(past) =
                record.service(&key).filter(|past| past.image_id == as_released.image_id)
            {
                as_released.image_digests.clone_from(&past.image_digests);
            }
            let project_record = updated.projects.entry(project.clone()).or_default();
            project_record.services.insert(name.clone(), as_released);
            unverified.insert(key);
        }
    }
    (updated, unverified)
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
