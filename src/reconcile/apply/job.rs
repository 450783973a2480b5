//! Starts, stops and removes the container of a job.
//!
//! Compose gets a model that has nothing but the job, as its release recorded it. So it needs neither
//! git nor the compose files, and can start no other container.

use std::time::Duration;

use renew_base::problem::Problem;
use renew_base::problem::foreign::compose::error_summary;
use renew_base::secrets;
use renew_base::sys::process::child_record::ChildRecord;
use renew_clients::connections::Clients;
use renew_clients::docker::compose::Scope;
use renew_clients::docker::engine::{Container, ContainerId};
use renew_core::config::Service;
use renew_core::decide::plan::ServiceKey;
use renew_core::state::jobs::container_name;
use renew_core::state::{ServiceRecord, StateDir};
use renew_stacks::model::views::ServiceView;
use renew_stacks::model::{Model, STOP_GRACE, edit, hooks, variables};

/// The time that the compose process of a killed renew gets to end after TERM.
const LEFTOVER_TIMEOUT: Duration = Duration::from_secs(5);

/// Changes the containers of the jobs of one service.
#[derive(Clone, Copy)]
pub struct JobContainers<'a> {
    pub clients: &'a Clients<'a>,
    pub state: &'a StateDir,
    pub service: &'a Service,
}

impl JobContainers<'_> {
    /// Ends the compose process with which a killed renew was starting a job.
    pub fn end_leftover(self) {
        let file = self.state.running_job(self.service.name.as_str());
        ChildRecord::end_leftover(&file, LEFTOVER_TIMEOUT, self.clients.clock);
    }

    /// Lets compose create and start the container of a `job`. Returns its complaint if it fails.
    ///
    /// # Errors
    /// Fails if the engine does not answer, or compose cannot be run.
    pub fn start(self, key: &ServiceKey, job: &ServiceRecord) -> Result<Option<String>, Problem> {
        let engine = self.clients.engine()?;
        let others = engine.containers(&key.project)?.into_iter();
        let others = others.map(|it| (it.compose_service, it.name)).collect();
        let mut model = hooks::model_of_job(&key.service, &job.definition, &job.image_id, &others);
        // Compose would recreate a network or a volume that differs from its declaration.
        let declared = Model::new(&job.definition);
        for (network, _) in declared.networks() {
            let name = declared.network_name(network);
            if engine.network(&name)?.is_some() {
                edit::make_network_external(&mut model, network, &name);
            }
        }
        for (volume, _) in declared.volumes() {
            let name = declared.volume_name(volume);
            if engine.has_volume(&name)? {
                edit::make_volume_external(&mut model, volume, &name);
            }
        }
        let (model, variables) = variables::as_compose_file(&model);
        // The paths of a resolved model are absolute.
        let (project, directory) = (Some(key.project.clone()), "/".into());
        let scope = Scope { project, directory, variables, ..Scope::default() };
        let running = self.state.running_job(self.service.name.as_str());
        let names = [key.service.as_str(), &container_name(key)];
        let done = self.clients.compose()?.run_once(
            names,
            scope,
            model,
            self.service.timeouts.up,
            &running,
        )?;
        Ok((!done.ok()).then(|| error_summary(&secrets::hide(&done.complaint()))))
    }

    /// Stops the container of a `job`, whose release may have dropped it.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn stop(self, id: &ContainerId, job: Option<&ServiceRecord>) -> Result<(), Problem> {
        let grace = job.map_or(STOP_GRACE, |it| ServiceView::recorded(it).stop_grace());
        Ok(self.clients.engine()?.stop(id, grace)?)
    }

    /// Removes a container that has ended. Its anonymous volumes go too, unless they may be another's.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn remove(self, container: &Container) -> Result<(), Problem> {
        let engine = self.clients.engine()?;
        match engine.inspect(&container.id)? {
            Some(seen) if seen.volumes_from.is_empty() => engine.remove_one_off(&seen.id)?,
            Some(seen) => engine.remove(&seen.id)?,
            None => {}
        }
        Ok(())
    }
}
