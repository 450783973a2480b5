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
use crate::config::Service;
use crate::decide::plan::{Leaving, ServiceKey};
use crate::decide::waves::waves;
use crate::key_text::KeyText;
use crate::maps::IntoMap;
use crate::problem::Problem;
use crate::stacks::model::Model;
use crate::stacks::resolve::spec::StackSpec;
use crate::state::{Resolved, StateDir};

/// Returns the stacks of a service if it is leaving. `base` is `repo.dir` within the tree.
///
/// # Errors
/// Fails if its record cannot be read.
pub(super) fn stacks(
    service: &Service,
    base: &Path,
    state: &StateDir,
) -> Result<Option<(Vec<Stack>, Leaving)>, Problem> {
    let Some(member) = &service.discovered else { return Ok(None) };
    let Some(departure) = member.departure else { return Ok(None) };
    let name = service.name.as_str();
    let spec = StackSpec::new(service, &Vec::from_iter(member.files()), base);
    let (record, last) = (state.record(name)?, state.last_resolved(name, &spec.key_text()));
    let depends_on =
        last.as_ref().map(|last| Model::new(&last.model).depends_on()).unwrap_or_default();
    let projects = record.projects.keys().chain(record.attempts.keys());
    let (mut list, mut removed) = (Vec::new(), Vec::new());
    for project in projects.collect::<BTreeSet<_>>() {
        let recorded = [&record.projects, &record.left].map(|all| all.get(project));
        let recorded = recorded.into_iter().flatten().flat_map(|past| &past.services);
        let begun = record.attempts.get(project).into_iter().flat_map(|all| all.keys());
        let names = recorded.clone().map(|(name, _)| name).chain(begun).cloned().collect();
        let order = waves(&names, &depends_on).into_iter().rev().flatten();
        removed.extend(order.map(|name| ServiceKey::new(project, &name)));
        let resolved = Resolved {
            model: json!({ "name": project, "services": {} }),
            compose_version: last.as_ref().map(|it| it.compose_version.clone()).unwrap_or_default(),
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
        doubt: departure.doubt(),
    };
    Ok(Some((list, leaving)))
}
