//! Starts and restarts existing containers, which this module calls a launch.
//!
//! A plain container is launched through the engine, since `compose up` might recreate it. The
//! engine knows nothing of `pre_start` and `post_start` hooks, so a container with hooks goes
//! through compose, which gets a model of just that compose service. Only the hooks of the
//! definition that the container was created from may run: a stopped `shop:1` must not run the
//! migration that git has for `shop:2`.

mod pre_start;

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;

use crate::observe::Observation;
use crate::verify::{POLL_INTERVAL, Verdict};
use renew_base::maps::IntoMap;
use renew_base::problem::foreign::compose::error_summary;
use renew_base::problem::foreign::hints::{VANISHED, diagnose};
use renew_base::problem::{Cause, Problem};
use renew_base::secrets;
use renew_clients::connections::Clients;
use renew_clients::docker::compose::{Launch, Scope};
use renew_clients::docker::engine::{
    Aliases, Container, ContainerId, EngineView, Inspected, NewHook, State, ViewRules,
};
use renew_clients::wait::{Halt, Resumable};
use renew_core::config::Service;
use renew_core::decide::plan::{ContainerFact, Definition, ServiceKey};
use renew_core::state::StateDir;
use renew_stacks::model::views::ServiceView;
use renew_stacks::model::{hooks, variables};
use renew_stacks::stack::{Stacks, declared};

pub(super) use pre_start::{clear_hooks, kept_hooks};

/// Launches the containers of one service. The fields are those of [`super::Apply`].
pub struct Launcher<'a> {
    pub clients: &'a Clients<'a>,
    pub service: &'a Service,
    pub stacks: &'a Stacks,
    pub observation: &'a Observation,
    pub state: &'a StateDir,
}

/// The version of a compose service that a container was created as.
pub(super) struct Version<'v> {
    pub key: ServiceKey,
    pub definition: Value,
    /// The object ids of its mounted files.
    pub files: &'v BTreeMap<String, String>,
    /// Recognises the other containers of this version. `pre_start` runs once for all replicas, so
    /// it is skipped if one of them is running.
    pub is_replica: &'v dyn Fn(&Container) -> bool,
}

/// The end of a launch that has not failed.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Launched {
    /// Nothing is left to do.
    Done,
    /// A hook is still running when the run stops waiting, as this text says. A later run continues
    /// from there.
    Later(String),
}

/// What one call of compose does about the `pre_start` hooks of a container.
enum PreStart<'h> {
    /// Compose gets a model without the hooks.
    Skips,
    /// Compose creates the container of this hook, and may change nothing else.
    Creates(&'h Value, NewHook),
    /// Compose runs these hooks itself.
    Runs(&'h [Value]),
}

impl Launcher<'_> {
    /// Starts or restarts a container, and blocks the calling thread while its hooks run.
    ///
    /// # Errors
    /// When the engine refuses, a `pre_start` fails or takes too long, compose cannot be run or
    /// times out, or renew is asked to stop.
    pub fn launch(&self, container: &Container, launch: Launch) -> Result<(), Problem> {
        loop {
            match self.advance(&container.id, launch) {
                Ok(Launched::Done) => break,
                Ok(Launched::Later(why)) => {
                    return Err(not_started(&container.compose_service, &why));
                }
                Err(Halt::Failed(problem)) => return Err(problem),
                Err(Halt::Wait(_) | Halt::Repeat(_)) => self.clients.clock.sleep(POLL_INTERVAL),
            }
        }
        clear_hooks(self.clients, &[(container.key(), Verdict::Good)].into_map());
        Ok(())
    }

    /// Starts or restarts an observed container. Returns `Halt::Wait` while a hook runs.
    ///
    /// # Errors
    /// As [`Launcher::launch`].
    pub(super) fn advance(&self, id: &ContainerId, launch: Launch) -> Resumable<Launched> {
        // A container with hooks goes through compose, and any other through the engine.
        let fact = self.observation.observed.containers.iter().find(|fact| fact.id == id.0);
        if let Some(fact) = fact
            && let Some(definition) = self.definition_with_hooks(fact)
        {
            let (key, files) = (fact.key(), &BTreeMap::new());
            return self.with_hooks(
                id,
                launch,
                &Version { key, definition, files, is_replica: &|_| true },
            );
        }
        let engine = self.clients.engine()?;
        let launched = match launch {
            Launch::Start | Launch::Up => engine.start(id),
            Launch::Restart(grace) => engine.restart(id, grace),
        };
        Ok(launched.map(|()| Launched::Done).map_err(Problem::from)?)
    }

    /// Like [`Launcher::advance`], for any container of a known version.
    pub(super) fn with_hooks(
        &self,
        id: &ContainerId,
        launch: Launch,
        version: &Version<'_>,
    ) -> Resumable<Launched> {
        let before = self.inspect(id, &version.key)?;
        let mut running = self.others(&version.key, id)?;
        running.retain(|other| other.state == State::Running);
        // `pre_start` is due only if neither this container nor a replica of its version runs.
        if before.state != State::Running && !running.iter().any(version.is_replica) {
            // Beside an old container that still serves, the hook must not take requests, so it
            // does not get the name of the compose service in DNS.
            let aliases = if running.is_empty() { Aliases::OfService } else { Aliases::None };
            if let Some(end) = self.run_pre_start(&before, version, aliases)? {
                return Ok(end);
            }
        }
        // A container that does not run needs no restart. Only `up` copies in the logins for
        // `use_api_socket`, which a container needs before its first start.
        let launch = match before.state {
            State::Running => launch,
            State::Created if ServiceView::of(&version.definition).uses_api_socket() => Launch::Up,
            _ => Launch::Start,
        };
        Ok(self.start_by_compose(&before, version, launch, PreStart::Skips)?)
    }

    /// Lets compose launch a container. A complaint of compose is an error only if the container
    /// was not started.
    fn start_by_compose(
        &self,
        before: &Inspected,
        version: &Version<'_>,
        launch: Launch,
        pre_start: PreStart<'_>,
    ) -> Result<Launched, Problem> {
        if let Some(complaint) = self.by_compose(before, version, launch, pre_start)? {
            let name = &version.key.service;
            if self.inspect(&before.id, &version.key)?.started_at == before.started_at {
                return Err(not_started(name, &complaint));
            }
            // As after an `up`, the verdict comes from the container.
            log::warn!("{}: {name} was started, but compose said: {complaint}", self.service.name);
        }
        Ok(Launched::Done)
    }

    /// The definition that a container was created from, if that is known and has start hooks.
    fn definition_with_hooks(&self, fact: &ContainerFact) -> Option<Value> {
        let key = fact.key();
        let in_git =
            declared(&self.stacks.list, &key).map(|(stack, it)| stack.model().definition(it));
        let recorded = self.observation.record.service(&key).filter(|past| past.is_known());
        let has_hooks = |definition: &Value| ServiceView::of(definition).has_start_hooks();
        // `Known` means that the container has the recorded definition. The other two were created
        // outside renew: `Declared` from what git declares now, and `Foreign` from something else.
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

    /// Lets compose launch one container, or only create the container of a hook for it. Returns
    /// compose's complaint if it fails.
    fn by_compose(
        &self,
        container: &Inspected,
        Version { key, definition, .. }: &Version<'_>,
        launch: Launch,
        pre_start: PreStart<'_>,
    ) -> Result<Option<String>, Problem> {
        let engine = self.clients.engine()?;
        // The model has only this compose service, so it refers to the others by the names of their
        // containers.
        let mut view_rules = ViewRules::default();
        let mut other_services = hooks::ContainerNames::new();
        for other in engine.containers_with_outgoing(&key.project)? {
            if !other.belongs_to(key) {
                other_services.entry(other.compose_service).or_insert(other.name);
            } else if other.id != container.id {
                // Compose would launch the other replicas too.
                view_rules.containers.insert(other.id);
            }
        }
        let mut deadline = self.service.timeouts.up;
        let declared = match pre_start {
            PreStart::Skips => &[],
            PreStart::Creates(declared, hook) => {
                // Compose would first try to remove the hooks that it finds.
                view_rules
                    .containers
                    .extend(engine.hooks(&key.project)?.into_iter().map(|it| it.id));
                view_rules.hook = Some(hook);
                std::slice::from_ref(declared)
            }
            PreStart::Runs(declared) => {
                deadline += self.service.verify.timeout;
                declared
            }
        };
        let image = container.image_id.as_str();
        let model = hooks::model_of_one(&key.service, definition, declared, image, &other_services);
        let (model, variables) = variables::as_compose_file(&model);
        let timeout = match launch {
            Launch::Start | Launch::Up => deadline,
            Launch::Restart(grace) => deadline + grace,
        };
        let view = open_view(self.clients, view_rules, timeout)?;
        let scope = Scope {
            project: Some(key.project.clone()),
            // The paths of a resolved model are absolute.
            directory: "/".into(),
            variables,
            one_replica_host: view.as_ref().map(|view| view.host.clone()),
            ..Scope::default()
        };
        let running_file = self.state.running(self.service.name.as_str());
        let done = self.clients.compose()?.launch(launch, scope, model, deadline, &running_file)?;
        Ok((!done.ok()).then(|| error_summary(&secrets::hide(&done.complaint()))))
    }

    /// Lists the containers of a compose service beside this one.
    fn others(&self, key: &ServiceKey, id: &ContainerId) -> Result<Vec<Container>, Problem> {
        let mut others = self.clients.engine()?.containers_with_outgoing(&key.project)?;
        others.retain(|other| other.belongs_to(key) && other.id != *id);
        Ok(others)
    }

    fn inspect(&self, id: &ContainerId, key: &ServiceKey) -> Result<Inspected, Problem> {
        self.clients.engine()?.inspect(id)?.ok_or_else(|| {
            Problem::engine(
                Cause::Vanished,
                format!("a container of {} is gone", key.service),
                VANISHED,
            )
        })
    }
}

/// Opens a view of the engine for compose: a private socket that passes requests on, and hides or
/// refuses what the `rules` say. Returns `None` if the rules are empty.
///
/// # Errors
/// When its socket cannot be created, or the engine does not answer.
pub(super) fn open_view(
    clients: &Clients<'_>,
    rules: ViewRules,
    timeout: Duration,
) -> Result<Option<EngineView>, Problem> {
    if rules.is_empty() {
        return Ok(None);
    }
    EngineView::open(clients.engine()?, rules, timeout).map(Some).map_err(|cause| {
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
