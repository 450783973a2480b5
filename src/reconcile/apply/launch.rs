//! Starts and restarts existing containers: through the engine, or through compose if they have
//! lifecycle hooks. Only the hooks of the definition that a container was created from may run.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::Value;

use crate::config::Service;
use crate::decide::plan::{ContainerFact, Definition};
use crate::docker::compose::{Launch, Scope};
use crate::docker::engine::{ContainerId, EngineView, State};
use crate::problem::foreign::compose::error_summary;
use crate::problem::foreign::hints::diagnose;
use crate::problem::{Cause, Problem};
use crate::reconcile::clients::Clients;
use crate::reconcile::model::{hooks, variables};
use crate::reconcile::observe::Observation;
use crate::reconcile::stack::{Stacks, declared};
use crate::secrets;
use crate::state::StateDir;

/// Launches the containers of one service. The fields are those of [`super::Apply`].
pub struct Launcher<'a> {
    pub clients: &'a Clients<'a>,
    pub service: &'a Service,
    pub stacks: &'a Stacks,
    pub observation: &'a Observation,
    pub state: &'a StateDir,
}

impl Launcher<'_> {
    /// Starts or restarts a container.
    ///
    /// # Errors
    /// When the engine refuses, a `pre_start` fails, compose cannot be run or times out, or renew
    /// is asked to stop.
    pub fn launch(&self, id: &ContainerId, launch: Launch) -> Result<(), Problem> {
        let engine = self.clients.engine()?;
        let fact = self.observation.observed.containers.iter().find(|fact| fact.id == id.0);
        if let Some(fact) = fact
            && let Some(definition) = self.definition_with_hooks(fact)
            && let Some(before) = engine.inspect(id)?
        {
            let launch = if before.state == State::Running { launch } else { Launch::Start };
            let Some(complaint) = self.by_compose(fact, &definition, launch)? else {
                return Ok(());
            };
            let name = &fact.compose_service;
            if engine.inspect(id)?.is_none_or(|now| now.started_at == before.started_at) {
                return Err(not_started(name, &complaint));
            }
            // As after an `up`, the verdict comes from the container.
            log::warn!("{}: {name} was started, but compose said: {complaint}", self.service.name);
            return Ok(());
        }
        Ok(match launch {
            Launch::Start => engine.start(id),
            Launch::Restart(grace) => engine.restart(id, grace),
        }?)
    }

    /// The definition that a container was created from, if that is known and has start hooks.
    fn definition_with_hooks(&self, fact: &ContainerFact) -> Option<Value> {
        let key = fact.key();
        let in_git =
            declared(&self.stacks.list, &key).map(|(stack, it)| stack.model().definition(it));
        let recorded = self.observation.record.service(&key).filter(|past| past.is_known());
        let has_hooks = |definition: &Value| hooks::run_at_start(&definition["service"]);
        match (fact.definition, recorded) {
            (Definition::Known, Some(past)) => Some(past.definition.clone()).filter(has_hooks),
            (Definition::Declared, _) => in_git.filter(has_hooks),
            (Definition::Known, None) | (Definition::Foreign, _) => {
                if in_git.as_ref().is_some_and(has_hooks) {
                    log::warn!(
                        "{}: {} is started without hooks: its container has an unknown definition",
                        self.service.name,
                        key.service
                    );
                }
                None
            }
        }
    }

    /// Lets compose launch one container. Returns its complaint if it fails.
    fn by_compose(
        &self,
        fact: &ContainerFact,
        definition: &Value,
        launch: Launch,
    ) -> Result<Option<String>, Problem> {
        let (name, deadline) = (&fact.compose_service, self.service.timeouts.up);
        let model = hooks::model_of_one(name, definition, &fact.image_id, &fact.joins);
        let (model, variables) = variables::as_compose_file(&model);
        let view = self.without_other_replicas(fact, launch)?;
        let scope = Scope {
            project: Some(fact.project.clone()),
            // The paths of a resolved model are absolute.
            directory: "/".into(),
            variables,
            one_replica_host: view.as_ref().map(|view| view.host.clone()),
            ..Scope::default()
        };
        let record = self.state.running(self.service.name.as_str());
        let done = self.clients.compose()?.launch(launch, (scope, model), deadline, &record)?;
        Ok((!done.ok()).then(|| error_summary(&secrets::hide(&done.complaint()))))
    }

    /// Hides the other replicas that compose would launch too. A start must see the running ones:
    /// `pre_start` runs only if there is none.
    fn without_other_replicas(
        &self,
        fact: &ContainerFact,
        launch: Launch,
    ) -> Result<Option<EngineView>, Problem> {
        let (engine, key) = (self.clients.engine()?, fact.key());
        let mut others = engine.containers_with_outgoing(&key.project)?;
        others.retain(|other| other.belongs_to(&key) && other.id.0 != fact.id);
        let mut timeout = self.service.timeouts.up;
        match launch {
            Launch::Start => others.retain(|other| other.state != State::Running),
            Launch::Restart(grace) => timeout += grace,
        }
        if others.is_empty() {
            return Ok(None);
        }
        let hidden = others.into_iter().map(|other| other.id).collect();
        view_without(self.clients, hidden, timeout).map(Some)
    }
}

/// Opens a view of the engine in which compose does not see the `hidden` containers.
///
/// # Errors
/// When its socket cannot be created, or the engine does not answer.
pub(super) fn view_without(
    clients: &Clients<'_>,
    hidden: BTreeSet<ContainerId>,
    timeout: Duration,
) -> Result<EngineView, Problem> {
    EngineView::open(clients.engine()?, hidden, timeout).map_err(|cause| {
        let message = format!("cannot open a socket to hide containers from compose: {cause}");
        Problem::setup(Cause::TempDir, message, "make the temporary directory writable")
    })
}

fn not_started(name: &str, complaint: &str) -> Problem {
    let unknown =
        || (Cause::NotStarted, "fix that in the compose file, or on this host".to_owned());
    let (cause, resolution) = diagnose(complaint).unwrap_or_else(unknown);
    Problem::engine(cause, format!("{name} was not started: {complaint}"), resolution)
}
