//! Compose projects that go by another name now: found by comparing what is recorded with what git declares.
//! The name may come from the compose file, from the folder that holds it, from the configuration, or from
//! a variable. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::json;

use super::{Stack, Stacks};
use crate::decide::plan::{Renamed, ServiceKey};
use crate::docker::engine::Container;
use crate::docker::temporary_name::is_temporary;
use crate::problem::Problem;
use crate::reconcile::clients::Clients;
use crate::state::{Record, Resolved};

/// The projects of a record that stacks have under another name. What is in force under a name that is still
/// declared for it stays; and what the new project has had on record is no news, unless a person accepted
/// this very move and it is under way.
#[must_use]
pub fn renamed(stacks: &[Stack], record: &Record) -> Vec<Renamed> {
    let mut all: Vec<Renamed> = Vec::new();
    for (from, past) in &record.projects {
        let here = |stack: &&Stack| stack.project() == from;
        let declared = |name: &String| {
            stacks.iter().filter(here).any(|stack| stack.resolved.services.contains(name))
        };
        let gone: BTreeSet<&String> = past.services.keys().filter(|name| !declared(name)).collect();
        let is_whole = !stacks.iter().any(|stack| stack.project() == from);
        let mut to: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
        for name in &gone {
            let takes = |stack: &&Stack| {
                let one = Renamed {
                    from: from.clone(),
                    to: stack.project().to_owned(),
                    services: BTreeSet::new(),
                };
                let is_new = record.service(&ServiceKey::new(stack.project(), name)).is_none()
                    || record.accepted.contains(&one.fingerprint());
                stack.project() != from && stack.resolved.services.contains(*name) && is_new
            };
            if let Some(stack) = stacks.iter().find(takes) {
                to.entry(stack.project()).or_default().insert((*name).clone());
            }
        }
        // Its compose services may have other names as well: then the files tell.
        let same_files = |stack: &&Stack| {
            let mut files = stack.spec.files.iter().map(|file| file.to_string_lossy());
            !record.projects.contains_key(stack.project())
                && files.all(|file| record.paths.contains(file.as_ref()))
        };
        if is_whole {
            let first = to.keys().next().copied();
            let first = first.or_else(|| stacks.iter().find(same_files).map(Stack::project));
            let rest = first.map(|first| to.entry(first).or_default());
            rest.into_iter().for_each(|rest| rest.extend(gone.iter().map(|name| (*name).clone())));
        }
        all.extend(to.into_iter().map(|(to, services)| Renamed {
            from: from.clone(),
            to: to.to_owned(),
            services,
        }));
    }
    all
}

impl Stacks {
    /// Whether a project is one of two names for the same.
    #[must_use]
    pub fn had_another_name(&self, project: &str) -> bool {
        self.renamed.iter().any(|one| one.from == project || one.to == project)
    }

    /// The same stacks, and beside them one for each project that goes by another name now: in it nothing is
    /// declared, and what is recorded stays in force until the new name is. Without any container
    /// of the old project there is nothing to lose, unless the new one did not come to stay.
    ///
    /// # Errors
    /// When the engine does not answer.
    pub fn with_renamed(
        mut self,
        record: &Record,
        host: &Clients<'_>,
        top: &Path,
    ) -> Result<Stacks, Problem> {
        for renamed in renamed(&self.list, record) {
            let containers = host.engine()?.containers(&renamed.from)?;
            let left = |one: &&Container| {
                renamed.services.contains(&one.compose_service) && !is_temporary(&one.name)
            };
            let there = containers.iter().find(left);
            let begun = record.attempts.contains_key(&renamed.to)
                || record.quarantine.contains_key(&renamed.to);
            if there.is_none() && !begun && record.hold.is_none() {
                continue;
            }
            let known = self.list.iter().any(|stack| stack.project() == renamed.from);
            let successor = self.list.iter().find(|stack| stack.project() == renamed.to);
            if let Some(successor) = successor.filter(|_| !known) {
                let folder = there.and_then(|one| one.working_dir.as_deref());
                let folder = folder.and_then(|folder| Path::new(folder).strip_prefix(top).ok());
                let former = former(successor, &renamed, folder, record);
                self.list.push(former);
            }
            self.renamed.push(renamed);
        }
        Ok(self)
    }
}

/// The stack of a project that goes by another name now: without a compose service, in the `folder` that its
/// containers were made from.
fn former(successor: &Stack, renamed: &Renamed, folder: Option<&Path>, record: &Record) -> Stack {
    let mut spec = successor.spec.clone();
    spec.project = Some(renamed.from.clone());
    if let Some(folder) = folder {
        let moved = |file: &PathBuf| Some(folder.join(file.file_name()?));
        spec.files = spec.files.iter().filter_map(moved).collect();
    }
    let past = record.projects.get(&renamed.from).into_iter();
    let files = past.flat_map(|past| past.services.values()).flat_map(|one| &one.files);
    let resolved = Resolved {
        model: json!({ "name": renamed.from, "services": {} }),
        services: BTreeSet::new(),
        tracked: BTreeMap::new(),
        untracked: Vec::new(),
        sources: files.map(|(path, content)| (path.clone(), content.clone())).collect(),
        behind: None,
        named: None,
        reached: None,
        warnings: Vec::new(),
        ..successor.resolved.clone()
    };
    Stack { spec, resolved, in_force: BTreeSet::new() }
}
