//! Builds the stacks of a discovered service whose folder has left git, and that is to be taken
//! down.
//!
//! After `git rm -r apps/wiki` there is no compose file to resolve. So each project in the
//! service's record gets an empty stack. An ordinary run then sees the containers as orphans and
//! removes them, dependents first, under the same rules as any other change.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::json;

use super::Stack;
use crate::model::Model;
use crate::resolve::spec::StackSpec;
use renew_base::key_text::KeyText;
use renew_base::maps::IntoMap;
use renew_base::problem::Problem;
use renew_core::config::Service;
use renew_core::decide::plan::{Leaving, ServiceKey};
use renew_core::decide::waves::waves;
use renew_core::state::{Resolved, StateDir};

/// Returns the empty stacks of a service that is leaving, and the list of what to remove. Returns
/// `None` for any other service.
///
/// # Errors
/// Fails if its record (the service's state file) cannot be read.
pub(super) fn stacks(
    service: &Service,
    relative_repo_dir: &Path,
    state: &StateDir,
) -> Result<Option<(Vec<Stack>, Leaving)>, Problem> {
    // Only a discovered folder that has left git is leaving.
    let Some(member) = &service.discovered else { return Ok(None) };
    let Some(departure) = member.departure else { return Ok(None) };
    let name = service.name.as_str();
    let spec = StackSpec::new(service, &Vec::from_iter(member.files()), relative_repo_dir);
    let (record, last) = (state.record(name)?, state.last_resolved(name, &spec.key_text()));
    // The record has no `depends_on`, so the order comes from the last model that resolved.
    let depends_on =
        last.as_ref().map(|last| Model::new(&last.model).depends_on()).unwrap_or_default();
    // `attempts` are changes that have begun, and may have created containers too.
    let projects = record.projects.keys().chain(record.attempts.keys());
    let (mut list, mut removed) = (Vec::new(), Vec::new());
    for project in projects.collect::<BTreeSet<_>>() {
        // `record.orphans` has compose services that git dropped earlier and that still have
        // containers.
        let recorded = [&record.projects, &record.orphans].map(|all| all.get(project));
        let recorded = recorded.into_iter().flatten().flat_map(|past| &past.services);
        let begun = record.attempts.get(project).into_iter().flat_map(|all| all.keys());
        let names = recorded.clone().map(|(name, _)| name).chain(begun).cloned().collect();
        // `waves` gives the order of starting. Removal goes the other way.
        let order = waves(&names, &depends_on).into_iter().rev().flatten();
        removed.extend(order.map(|name| ServiceKey::new(project, &name)));
        let resolved = Resolved {
            model: json!({ "name": project, "services": {} }),
            compose_version: last.as_ref().map(|it| it.compose_version.clone()).unwrap_or_default(),
            // The paths of the repository that the deployed containers mount.
            sources: recorded.flat_map(|(_, past)| past.files.clone()).into_map(),
            ..Resolved::default()
        };
        let spec = StackSpec { project: Some(project.clone()), ..spec.clone() };
        list.push(Stack::with_hashed_inputs(spec, resolved));
    }
    let volumes = Vec::from_iter(record.volumes());
    let leaving = Leaving {
        folder: member.folder.clone(),
        removed,
        depends_on,
        volumes,
        // Why the removal may be a mistake, as when many folders leave at once.
        doubt: departure.doubt(),
    };
    Ok(Some((list, leaving)))
}
