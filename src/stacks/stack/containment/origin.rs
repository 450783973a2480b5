//! Decides which existing projects and volumes a contained service has a right to.
//!
//! A commit can set `name: bank` in its compose file, and would then get the volumes of that
//! project. So a name from a commit proves nothing. What counts is that renew.json has chosen the
//! project, or that the service has used the project or volume before. Changes nothing.

use std::collections::BTreeSet;
use std::path::Path;

use crate::model::Model;
use crate::stack::Stack;
use renew_base::problem::Problem;
use renew_clients::docker::engine::Engine;
use renew_core::config::Service;
use renew_core::config::value::name::normalised_project;
use renew_core::state::{Record, StateDir};

/// The facts that show what a service has deployed and used so far.
pub(super) struct Origin<'a> {
    pub service: &'a Service,
    /// The service's state file, which describes what it has deployed.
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
        // With `has_project_of_folder`, the project is named after a discovered folder, so whoever
        // commits that folder chooses the name. `spec.project` is a name given in renew.json.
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
        let host = [renew_base::sys::env::hostname()];
        let mut others = all.iter().filter(|it| it.name != self.service.name && it.runs_on(&host));
        self.service.has_project_of_folder
            && !self.has_deployed(stack)
            && others.any(|other| {
                let record = self.state.record(other.name.as_str()).unwrap_or_default();
                // The project is the other service's if that has deployed it. If renew.json names
                // the other's project, it is enough that the name is configured or recorded.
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
        // Containers from before renew count only if the project is named after the service's
        // folder, and only those of compose services that the stack declares.
        let containers = self.engine.containers(stack.project())?;
        let own = containers.iter().filter(|it| {
            self.service.has_project_of_folder
                && stack.model().service(&it.compose_service).is_some()
        });
        Ok(own.flat_map(|it| &it.mounts).any(|mount| mount.name == volume))
    }
}

/// Returns true if a record has a deployment of the project: one that is complete, one that has
/// begun (`attempts`), or one that has failed (`quarantine`).
fn has_deployed(record: &Record, project: &str) -> bool {
    record.services().any(|(key, _)| key.project == project)
        || record.attempts.contains_key(project)
        || record.quarantine.contains_key(project)
}

/// The names of the volumes in the deployed definitions, and in those that a begun change is
/// deploying. If renew took over containers that were made from some unknown definition, the
/// recorded one does not count, since the containers may lack its volumes.
pub(super) fn volumes_of(record: &Record) -> BTreeSet<String> {
    let begun = record.attempts.values().flat_map(|all| all.values()).map(|attempt| &attempt.goal);
    let all = record.services().map(|(_, past)| past).filter(|past| past.is_known()).chain(begun);
    let volumes = all.flat_map(|past| Model::new(&past.definition).volumes());
    volumes.filter_map(|(_, volume)| Some(volume.name()?.to_owned())).collect()
}
