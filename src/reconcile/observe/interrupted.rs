//! Reads back changes that were begun, and believes each only as far as the containers prove it.

use std::collections::BTreeSet;
use std::path::Path;

use crate::decide::plan::ServiceKey;
use crate::docker::engine::Container;
use crate::docker::temporary_name::is_temporary;
use crate::state::{Record, ServiceRecord};

/// The record as the containers prove it, and the changes in it that nobody saw to be good.
///
/// An attempt took place when the service has containers, none of which it had before, and all of
/// which were made from a model of ours or from the repository's `files`, as compose names them in its
/// label: what it was to become is then what it is. A person's `docker compose up` names those files as
/// well, so `is_else` says of containers that an earlier run may have made whether they were made from
/// something else. It is only asked where it is not known which hash they would have.
#[must_use]
pub fn settle(
    record: &Record,
    containers: &[Container],
    models: &Path,
    files: &BTreeSet<String>,
    mut is_else: impl FnMut(&Container, &ServiceRecord) -> bool,
) -> (Record, BTreeSet<ServiceKey>) {
    let mut settled = record.clone();
    let mut unproven = BTreeSet::new();
    for (project, services) in &record.attempts {
        for (name, attempt) in services {
            let key = ServiceKey::new(project, name);
            let now: Vec<&Container> = containers
                .iter()
                .filter(|c| c.belongs_to(&key))
                .filter(|c| !is_temporary(&c.name))
                .collect();
            let mut made = |c: &&Container| {
                let from = c.config_files.as_deref().unwrap_or_default();
                let labels = &attempt.goal.labels;
                let mut is_meant = || match &c.config_hash {
                    _ if attempt.begun_now => true,
                    Some(hash) if !labels.is_empty() => labels.contains(hash),
                    _ => !is_else(c, &attempt.goal),
                };
                !attempt.before.contains(&c.id.0)
                    && (Path::new(from).starts_with(models) || files.contains(from) && is_meant())
            };
            if now.is_empty() || !now.iter().all(&mut made) {
                continue;
            }
            let mut done = attempt.goal.clone();
            done.containers = now.iter().map(|c| c.id.0.clone()).collect();
            done.labels = now.iter().filter_map(|c| c.config_hash.clone()).collect();
            done.image_id = now.first().map(|c| c.image_id.0.clone()).unwrap_or_default();
            let project_record = settled.projects.entry(project.clone()).or_default();
            project_record.services.insert(name.clone(), done);
            unproven.insert(key);
        }
    }
    (settled, unproven)
}
