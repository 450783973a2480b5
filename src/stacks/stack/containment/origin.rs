//! Decides which existing projects and volumes a contained service has a right to.
//!
//! A commit can set `name: bank` in its compose file, and would then get the volumes of that
//! project. So a name from a commit proves nothing. What counts is that renew.json has chosen the
//! project, or that the service has used the project or volume before. Changes nothing.

use std::collections::BTreeSet;
use std::path::Path;

use crate::config::Service;
use crate::config::value::name::normalised_project;
use crate::docker::engine::Engine;
use crate::problem::Problem;
use crate::stacks::model::Model;
use crate::stacks::stack::Stack;
use crate::state::{Record, StateDir};

/// The facts that show what a service has deployed and used so far.
pub(super) struct Origin<'a> {
    pub service: &'a Service,
    pub record: &'a Record,
    pub state: &'a StateDir,
    pub engine: &'a Engine,
    /// The root of the working tree.
    pub top: &'a Path,
}

impl Origin<'_> {
    /// Returns true if renew.json has chosen the project of a stack, by its name or by its folder.
    pub fn is_configured(&self, stack: &Stack) -> bool {
        let folder = stack.folder(self.top);
        let by_folder =
            normalised_project(&folder.file_name().unwrap_or_default().to_string_lossy());
        !self.service.has_project_of_folder
            && (stack.spec.project.is_some() || by_folder == stack.project())
    }

    /// Returns true if the service has had containers in the project of a stack.
    pub fn has_deployed(&self, stack: &Stack) -> bool {
        has_deployed(self.record, stack.project())
    }

    /// Returns true if the project of a stack is named after a discovered folder, has never been
    /// deployed by this service, and belongs to another of `all` services.
    pub fn is_taken(&self, stack: &Stack, all: &[Service]) -> bool {
        let host = [crate::sys::env::hostname()];
        let mut others = all.iter().filter(|it| it.name != self.service.name && it.runs_on(&host));
        self.service.has_project_of_folder
            && !self.has_deployed(stack)
            && others.any(|other| {
                let record = self.state.record(other.name.as_str()).unwrap_or_default();
                has_deployed(&record, stack.project())
                    || !other.has_project_of_folder
                        && (other.compose_project_name.as_deref() == Some(stack.project())
                            || record.projects.contains_key(stack.project()))
            })
    }

    /// Returns true if the service has used a volume, or is taking over an existing container that
    /// mounts it. If that container was made in another folder, the data guard (the check against
    /// leaving data behind) judges the change.
    pub fn has_used(&self, stack: &Stack, volume: &str) -> Result<bool, Problem> {
        if self.record.own_volumes.contains(volume) || volumes_of(self.record).contains(volume) {
            return Ok(true);
        }
        let containers = self.engine.containers(stack.project())?;
        let own = containers.iter().filter(|it| {
            self.service.has_project_of_folder
                && stack.model().service(&it.compose_service).is_some()
        });
        Ok(own.flat_map(|it| &it.mounts).any(|mount| mount.name == volume))
    }
}

fn has_deployed(record: &Record, project: &str) -> bool {
    record.services().any(|(key, _)| key.project == project)
        || record.attempts.contains_key(project)
        || record.quarantine.contains_key(project)
}

/// The volumes in the recorded definitions. A definition does not count if the containers were made
/// from another, unknown one, since they may lack its volumes.
pub(super) fn volumes_of(record: &Record) -> BTreeSet<String> {
    let begun = record.attempts.values().flat_map(|all| all.values()).map(|attempt| &attempt.goal);
    let all = record.services().map(|(_, past)| past).filter(|past| past.is_known()).chain(begun);
    let volumes = all.flat_map(|past| Model::new(&past.definition).section("volumes"));
    volumes.filter_map(|(_, volume)| Some(volume["name"].as_str()?.to_owned())).collect()
}
