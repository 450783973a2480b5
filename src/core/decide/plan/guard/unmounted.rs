//! The refusal of deleting a database that lies in a container's own layer, or of deleting a
//! container that could not be searched for one.

use std::collections::BTreeSet;

use super::refusal::{Refusal, RefusalKind};
use crate::decide::plan::key::ServiceKey;
use crate::decide::plan::types::{Desired, Observed};
use crate::decide::plan::unmounted::{Database, UnmountedData, failed_search_fingerprint};

/// One refusal for each path of a compose service, in however many replicas it is, and one for each
/// unfinished search.
pub fn unmounted_databases(desired: &Desired, observed: &Observed) -> Vec<Refusal> {
    let mut found: Vec<Refusal> = Vec::new();
    for UnmountedData { key, container, container_id, databases, unfinished } in &observed.unmounted
    {
        found.extend(unfinished.iter().map(|why| Refusal {
            kind: RefusalKind::SearchFailed,
            project: key.project.clone(),
            services: staying_with(key, desired),
            topology: None,
            description: format!(
                "cannot search {container} for databases outside its mounts: {why}"
            ),
            way_out: "a later run tries again; or if that container has no data to keep".to_owned(),
            fingerprint: failed_search_fingerprint(key, container_id),
        }));
        for database in databases {
            let fingerprint = database.fingerprint(key);
            if let Some(known) = found.iter_mut().find(|it| it.fingerprint == fingerprint) {
                known.way_out = format!("{container} has one too; {}", known.way_out);
                continue;
            }
            found.push(Refusal {
                kind: RefusalKind::DataInContainer,
                project: key.project.clone(),
                services: staying_with(key, desired),
                topology: None,
                description: format!(
                    "{database} lies outside every mount, and would be deleted with the container of {}",
                    key.service
                ),
                way_out: way_to_save(database, container, &desired.service),
                fingerprint,
            });
        }
    }
    found
}

/// The compose services that the refusal keeps. A stack is not taken down or renamed in part.
fn staying_with(key: &ServiceKey, desired: &Desired) -> BTreeSet<String> {
    if desired.leaving.is_some() {
        return BTreeSet::new();
    }
    match desired.renamed.iter().find(|renamed| renamed.leaves(key)) {
        Some(renamed) => renamed.services.clone(),
        None => BTreeSet::from([key.service.clone()]),
    }
}

/// Without the pause, a run might start the container again, and the copy would lack what it writes then.
fn way_to_save(database: &Database, container: &str, service: &str) -> String {
    // The container has chosen the path, and a person will paste the command.
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "/._-".contains(it);
    let source = [database.folder(), &database.path].into_iter().find(|it| *it != "/");
    let source = source.filter(|it| it.chars().all(is_plain)).unwrap_or("FOLDER");
    format!(
        "to keep it, run `renew pause {service}`, `docker stop {container}` and `docker cp -a \
         {container}:{source} .`, and mount the copy; if it is saved, or may be lost at every change"
    )
}
