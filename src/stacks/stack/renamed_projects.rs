//! Detects that a commit or a setting has renamed a compose project. Changes nothing.
//!
//! If the project `shop` becomes `store`, compose starts new containers on new, empty volumes, and
//! the old containers run on. The planner has to know that the two belong together. The name may
//! come from the compose file, its folder, the configuration or a variable, so a rename is found by
//! its effect: the service's record has a compose service in one project, and the new stacks
//! declare it in another.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::json;

use super::{Stack, Stacks};
use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::docker::temporary_name::is_temporary;
use renew_core::config::Service;
use renew_core::decide::plan::{Renamed, ServiceKey};
use renew_core::state::{Record, Resolved};

/// Finds the renames: compose services that the record (the service's state file) has in one
/// project, and that the stacks now declare in another. Returns one entry for each pair of old and
/// new project.
pub fn renamed(service: &Service, stacks: &[Stack], record: &Record) -> Vec<Renamed> {
    // A discovered folder that was moved in git continues the service of its old place. Its project
    // is then the heir of the recorded ones, even if no compose service has kept its name.
    let has_moved = service.discovered.as_ref().is_some_and(|member| member.continues().is_some());
    let heir = stacks.first().filter(|_| has_moved && !service.has_left_git()).map(Stack::project);
    let mut all: Vec<Renamed> = Vec::new();
    for (from, past) in &record.projects {
        // The compose services that the project `from` had and no longer declares.
        let mut gone: BTreeSet<String> = past.services.keys().cloned().collect();
        for stack in stacks.iter().filter(|stack| stack.project() == from) {
            gone.retain(|name| !stack.resolved.services.contains(name));
        }
        // Group them by the project that declares them now.
        let mut to: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
        for name in &gone {
            if let Some(stack) = stacks.iter().find(|stack| inherits(stack, from, name, record)) {
                to.entry(stack.project()).or_default().insert(name.clone());
            }
        }
        if !stacks.iter().any(|stack| stack.project() == from) {
            // The whole project has left git, so the compose services without a match go to its
            // successor too. That is a project that got some of the others, or else that of the
            // moved folder, or else a new project made of the same compose files.
            let successor_so_far = to.keys().next().copied().or(heir);
            if let Some(successor) = successor_so_far.or_else(|| successor_by_files(stacks, record))
            {
                to.entry(successor).or_default().extend(gone);
            }
        }
        all.extend(to.into_iter().map(|(to, services)| Renamed {
            from: from.clone(),
            to: to.to_owned(),
            services,
        }));
    }
    all
}

/// Returns true if the compose service `name` moves from the project `from` into `stack`. If the
/// record has that name in both projects, they are two separate compose services, unless an
/// operator has accepted this rename (`renew accept`) and it is still under way.
fn inherits(stack: &Stack, from: &str, name: &str, record: &Record) -> bool {
    let to = stack.project();
    let rename = Renamed { from: from.to_owned(), to: to.to_owned(), services: BTreeSet::new() };
    let is_new = record.service(&ServiceKey::new(to, name)).is_none()
        || record.accepted.contains(&rename.fingerprint());
    to != from && stack.resolved.services.contains(name) && is_new
}

/// Finds a project that the record does not know, although the service has used all its compose
/// files before. Only the project's name can have changed then.
fn successor_by_files<'s>(stacks: &'s [Stack], record: &Record) -> Option<&'s str> {
    for stack in stacks {
        let mut files = stack.spec.files.iter();
        if !record.projects.contains_key(stack.project())
            && files.all(|file| record.paths.contains(file.to_string_lossy().as_ref()))
        {
            return Some(stack.project());
        }
    }
    None
}

impl Stacks {
    /// Returns true if `project` is the old or the new name of a renamed project.
    pub fn had_another_name(&self, project: &str) -> bool {
        self.renamed.iter().any(|rename| rename.from == project || rename.to == project)
    }

    /// Adds an empty stack for the old name of each renamed project, so that its recorded compose
    /// services stay current until the new project is deployed. Skips an old project without
    /// containers, unless the service is held after `renew rollback`, or a deployment of the new
    /// project has begun or is quarantined.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn with_renamed(
        mut self,
        service: &Service,
        record: &Record,
        clients: &Clients<'_>,
        top: &Path,
    ) -> Result<Stacks, Problem> {
        for renamed in renamed(service, &self.list, record) {
            let containers = clients.engine()?.containers(&renamed.from)?;
            // Look for a container under the old name. One with a temporary name does not count.
            let remaining = containers.iter().find(|container| {
                renamed.services.contains(&container.compose_service)
                    && !is_temporary(&container.name)
            });
            let begun = record.attempts.contains_key(&renamed.to)
                || record.quarantine.contains_key(&renamed.to);
            if remaining.is_none() && !begun && record.hold.is_none() {
                continue;
            }
            // The old project needs no empty stack if git still has a stack for it.
            let known = self.list.iter().any(|stack| stack.project() == renamed.from);
            let successor = self.list.iter().find(|stack| stack.project() == renamed.to);
            if !known && let Some(successor) = successor {
                let folder = remaining.and_then(|container| container.working_dir.as_deref());
                let folder = folder.and_then(|folder| Path::new(folder).strip_prefix(top).ok());
                let former = former(successor, &renamed, folder, record);
                self.list.push(former);
            }
            self.renamed.push(renamed);
        }
        Ok(self)
    }
}

/// Builds the empty stack for a project's old name, in the `folder` that its containers came from.
fn former(successor: &Stack, renamed: &Renamed, folder: Option<&Path>, record: &Record) -> Stack {
    let mut spec = successor.spec.clone();
    spec.project = Some(renamed.from.clone());
    if let Some(folder) = folder {
        // Point the files at the old folder, from which the project directory is derived.
        spec.files =
            spec.files.iter().filter_map(|file| Some(folder.join(file.file_name()?))).collect();
    }
    // Keep the paths of the repository that the old containers mount.
    let mut sources = BTreeMap::new();
    if let Some(past) = record.projects.get(&renamed.from) {
        sources.extend(past.services.values().flat_map(|service| service.files.clone()));
    }
    // Take general facts, such as compose's version, from the successor, and clear those about its
    // files and compose services.
    let resolved = Resolved {
        model: json!({ "name": renamed.from, "services": {} }),
        services: BTreeSet::new(),
        tracked: BTreeMap::new(),
        untracked: Vec::new(),
        sources,
        behind: None,
        named: None,
        reached: None,
        warnings: Vec::new(),
        unset: BTreeMap::new(),
        encrypted: BTreeMap::new(),
        encrypted_files: BTreeMap::new(),
        commit: None,
        ..successor.resolved.clone()
    };
    Stack::with_hashed_inputs(spec, resolved)
}
