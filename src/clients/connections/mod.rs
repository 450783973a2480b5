//! The clients of a pass for the engine, the registries and compose. Each is created on first use.

pub mod download;
pub mod engine_poll;
mod fallback;
pub mod freshness;
mod lookup_failure;
mod model_slots;
pub mod process_cache;
mod registries;
pub mod remote;
pub mod tracker;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use chrono::{DateTime, Utc};

use crate::docker::compose::Compose;
use crate::docker::context::DockerContext;
use crate::docker::digest::Digest;
use crate::docker::engine::{Container, DEFAULT_HOST, Engine, Image, Info};
use crate::docker::reference::{Named, Reference};
use crate::docker::registry::{RegistryClient, RegistryError};
use crate::lease::Slot;
use download::DownloadSlot;
use fallback::Fallback;
use freshness::{Freshness, Sharing};
use process_cache::ProcessCache;
use remote::RemoteRequests;
use renew_base::problem::Problem;
use renew_base::sys::exec::{Cancel, Exec};
use renew_base::sys::threads::doorbell::Doorbell;
use renew_base::sys::threads::overlap::overlap;
use renew_base::sys::threads::stop::Stop;
use renew_base::sys::time::clock::Clock;
use renew_core::config::Config;
use renew_core::decide::timing::scheduler::Trigger;
use renew_core::state::{Silences, StateDir};
use tracker::{Doing, Tracker};

pub use fallback::Patience;
pub use lookup_failure::{LookupFailure, LookupFailureKind};
pub use registries::{Asker, NEIGHBOURS_MAX};

/// The location of docker, from the configuration and the environment.
#[derive(Debug, Clone, Default)]
pub struct DockerPlace {
    /// The engine's address.
    pub host: EngineAddress,
    /// The folder of docker's `config.json` and plugins.
    pub config_dir: PathBuf,
    /// `DOCKER_AUTH_CONFIG`: credentials that come before the file's.
    pub auth_config: Option<String>,
    /// The environment that credential helpers get.
    pub helper_env: Vec<(OsString, OsString)>,
}

/// The address of the engine, by its origin.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum EngineAddress {
    /// Docker's default socket.
    #[default]
    Default,
    /// `docker.host` in the configuration: `unix://…`.
    Config(String),
    /// `DOCKER_HOST` in the environment.
    Environment(String),
    /// The docker context that is in use.
    Context(DockerContext),
    /// The current docker context is unusable.
    Lost(Problem),
}

impl EngineAddress {
    fn as_str(&self) -> &str {
        match self {
            EngineAddress::Default => DEFAULT_HOST,
            EngineAddress::Config(host) | EngineAddress::Environment(host) => host,
            EngineAddress::Context(context) => &context.host,
            EngineAddress::Lost(_) => "",
        }
    }

    fn origin(&self) -> String {
        match self {
            EngineAddress::Default | EngineAddress::Lost(_) => {
                "it is docker's default; neither docker.host nor DOCKER_HOST is set".to_owned()
            }
            EngineAddress::Config(_) => "docker.host in the configuration says so".to_owned(),
            EngineAddress::Environment(_) => "DOCKER_HOST in the environment says so".to_owned(),
            EngineAddress::Context(context) => format!(
                "the docker context {} says so, which is in use; docker.host comes before it",
                context.name
            ),
        }
    }
}

/// The delays that a pass skips because a person asked for it. The default skips none.
#[derive(Debug, Clone, Copy, Default)]
pub struct Urgency {
    /// Time of the request. The pass waits for no back-off that began earlier.
    pub asked_at: Option<DateTime<Utc>>,
    /// True if changes are made outside their windows too, and with images of any age.
    pub ignores_windows: bool,
    /// True if a run waits for another one that has its service.
    pub awaits_other_runs: bool,
}

impl Urgency {
    /// Returns true if the back-offs of earlier runs do not count.
    pub fn skips_backoff(self) -> bool {
        self.asked_at.is_some()
    }
}

/// The connections of a pass to the outside world.
pub struct Clients<'a> {
    /// Runs children.
    pub exec: Arc<dyn Exec>,
    /// The clock.
    pub clock: &'a dyn Clock,
    /// Set when we are asked to stop.
    pub cancel: Cancel,
    /// Protects a change in progress from a request to stop.
    pub stop: Stop,
    /// The delays that this pass skips.
    pub urgency: Urgency,
    /// The public name of the trigger of this pass.
    pub trigger: &'static str,
    /// The order from a page that this pass follows, in words.
    pub order: Option<String>,
    /// The id under which this pass publishes its events.
    pub run: String,
    /// The facts that this pass takes from other runs.
    pub round: Sharing,
    /// Wakes this pass while it is parked. Only a pass of the daemon has one.
    pub doorbell: Option<Doorbell>,
    /// Set while the engine has reported a fault of the service that this pass has not observed.
    pub fault: Arc<AtomicBool>,
    /// The cache shared with other passes of this process, and the monotonic start time of this
    /// pass.
    shared: Option<(Arc<ProcessCache>, Duration)>,
    /// The download of this process.
    pub download: Arc<DownloadSlot>,
    /// True if this pass has found a newer commit still on its way.
    pub awaits_download: Cell<bool>,
    place: DockerPlace,
    engine: OnceCell<Result<Engine, Problem>>,
    info: OnceCell<Option<Info>>,
    /// The images that this pass has inspected, by id.
    inspected: RefCell<BTreeMap<String, Image>>,
    registry: OnceCell<RegistryClient>,
    /// The registries that timed out. Unused if there is a process cache, which has its own list.
    silences: RefCell<Silences>,
    digests: RefCell<BTreeMap<Named, Result<Digest, LookupFailure>>>,
    /// The lookups that the engine makes where renew's client fails.
    pub fallback: Fallback,
    /// The tags that were pulled without a request for their digest, and not observed since.
    just_pulled: RefCell<Vec<Named>>,
    /// True once a container's process was found under the id that the engine gives it.
    pub sees_processes: Cell<bool>,
    /// The download size of each reference that this pass has asked about.
    pub sizes: RefCell<BTreeMap<String, Result<u64, RegistryError>>>,
    /// The tracker of the run whose turn it is.
    pub tracker: RefCell<Option<Tracker>>,
}

impl<'a> Clients<'a> {
    /// The cache of the daemon, if the pass is one of its.
    pub fn process_cache(&self) -> Option<&ProcessCache> {
        self.shared.as_ref().map(|(cache, _)| &**cache)
    }

    /// Creates the clients without connecting to anything.
    pub fn new(
        exec: Arc<dyn Exec>,
        clock: &'a dyn Clock,
        stop: Stop,
        place: DockerPlace,
    ) -> Clients<'a> {
        Clients {
            exec,
            clock,
            urgency: Urgency::default(),
            cancel: stop.cancel().clone(),
            stop,
            trigger: "sync",
            order: None,
            run: format!("{}-p{}", clock.now().format("%Y%m%dT%H%M%SZ"), std::process::id()),
            round: Sharing::default(),
            doorbell: None,
            fault: Arc::default(),
            shared: None,
            download: Arc::default(),
            awaits_download: Cell::new(false),
            place,
            engine: OnceCell::new(),
            info: OnceCell::new(),
            inspected: RefCell::default(),
            registry: OnceCell::new(),
            silences: RefCell::default(),
            digests: RefCell::default(),
            fallback: Fallback::default(),
            just_pulled: RefCell::default(),
            sees_processes: Cell::new(false),
            sizes: RefCell::default(),
            tracker: RefCell::default(),
        }
    }

    /// Shows what the present run is doing.
    pub fn show(&self, doing: Doing) {
        if let Some(tracker) = &mut *self.tracker.borrow_mut() {
            tracker.show(doing, self.clock);
        }
    }

    /// Shows that the present run changes no compose service any more.
    pub fn end_change(&self) {
        if let Some(tracker) = &mut *self.tracker.borrow_mut() {
            tracker.end_change();
        }
    }

    /// Asks the daemon for a run of a service, which follows one that is under way. Returns false if
    /// this pass is not the daemon's.
    pub fn ask_daemon_for_run(&self, service: &str) -> bool {
        let ask = self.process_cache().and_then(|cache| cache.run_requests.0.get());
        ask.inspect(|ask| ask(service)).is_some()
    }

    /// The location of docker.
    pub fn place(&self) -> &DockerPlace {
        &self.place
    }

    /// The engine.
    ///
    /// # Errors
    /// Fails if the engine cannot be reached. The first result is kept for the whole pass.
    pub fn engine(&self) -> Result<&Engine, Problem> {
        let engine = self.engine.get_or_init(|| match self.round.engine_poll() {
            Some(poll) => poll.engine(|| self.connect_engine()),
            None => self.connect_engine(),
        });
        engine.as_ref().map_err(Problem::clone)
    }

    /// The containers of a project, outgoing ones too, from the round's poll while the run uses that.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn observed_containers(&self, project: &str) -> Result<Vec<Container>, Problem> {
        match self.round.engine_poll() {
            Some(poll) => poll.containers(self.engine()?, project),
            None => Ok(self.engine()?.containers_with_outgoing(project)?),
        }
    }

    /// The local image of a reference, from the round's poll while the run uses that.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn observed_image(&self, reference: &Reference) -> Result<Option<Image>, Problem> {
        let image = match self.round.engine_poll() {
            Some(poll) => return poll.image(self.engine()?, reference),
            None => self.engine()?.image(reference)?,
        };
        self.inspected.borrow_mut().extend(image.clone().map(|image| (image.id.0.clone(), image)));
        Ok(image)
    }

    /// An image as this pass has last inspected it, or else as it is now. Its content never changes, and
    /// an inspection is slow in the containerd store. The image may have lost a tag since, or be gone.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn known_image(&self, id_or_name: &str) -> Result<Option<Image>, Problem> {
        match (self.inspected_image(id_or_name), Reference::parse(id_or_name)) {
            (None, Ok(reference)) => self.observed_image(&reference),
            (known, _) => Ok(known),
        }
    }

    /// The same without a request.
    pub fn inspected_image(&self, id: &str) -> Option<Image> {
        self.inspected.borrow().get(id).cloned()
    }

    /// Opens a new connection to the engine. An engine that is shutting down accepts none.
    ///
    /// # Errors
    /// Fails if it cannot be reached now.
    pub fn connect_engine(&self) -> Result<Engine, Problem> {
        let address = &self.place.host;
        if let EngineAddress::Lost(problem) = address {
            return Err(problem.clone());
        }
        let engine = Engine::connect(Some(address.as_str()));
        engine.and_then(|engine| engine.learn_own_container().map(|()| engine)).map_err(|error| {
            let problem = Problem::from(error);
            let message = format!("{} ({})", problem.message, address.origin());
            problem.with_message(message)
        })
    }

    /// The engine's description of itself, if it answers. Requested once in a pass.
    pub fn info(&self) -> Option<&Info> {
        let ask = || self.engine().ok()?.info().ok();
        let info = self.info.get_or_init(|| match self.round.engine_poll() {
            Some(poll) => poll.info.get_or_init(ask).clone(),
            None => ask(),
        });
        info.as_ref()
    }

    /// The same, if this pass has asked for it.
    pub fn known_info(&self) -> Option<&Info> {
        self.info.get()?.as_ref()
    }

    /// Runs `work` while fetching [`Clients::info`], which takes some milliseconds and is needed
    /// next.
    pub fn while_prefetching_info<T>(&self, work: impl FnOnce() -> T) -> T {
        let (Ok(engine), None, Freshness::Own) =
            (self.engine(), self.info.get(), self.round.freshness.get())
        else {
            return work();
        };
        let (done, info) = overlap(work, || engine.info().ok());
        self.info.get_or_init(|| info);
        done
    }

    /// Sets the name of the trigger.
    #[must_use]
    pub fn triggered_by(self, trigger: &'static str) -> Clients<'a> {
        Clients { trigger, ..self }
    }

    /// Shares fetch results and registry answers with other passes through a cache.
    #[must_use]
    pub fn sharing(self, shared: &Arc<ProcessCache>) -> Clients<'a> {
        let download = Arc::clone(&shared.download);
        Clients { shared: Some((Arc::clone(shared), self.clock.monotonic())), download, ..self }
    }

    /// Returns the daemon's requests to the remote, and the monotonic start time of this pass.
    pub fn remote(&self) -> Option<(&Arc<RemoteRequests>, Duration)> {
        self.shared.as_ref().map(|(cache, began)| (&cache.remote, *began))
    }

    /// Returns true if an event of the engine woke this pass. A container is down, and healing it
    /// needs no news from the remote or a registry.
    pub fn is_healing(&self) -> bool {
        self.trigger == Trigger::Engine.name()
    }

    /// The compose plugin.
    ///
    /// # Errors
    /// Fails if there is none.
    pub fn compose(&self) -> Result<Compose<'_>, Problem> {
        if let EngineAddress::Lost(problem) = &self.place.host {
            return Err(problem.clone());
        }
        Compose::find(self.docker_host(), &self.place.config_dir, self.exec.as_ref())
    }

    /// The engine's address.
    pub fn docker_host(&self) -> &str {
        self.place.host.as_str()
    }

    /// Returns the lease slot of a service, which may have left the configuration.
    pub fn slot<'s>(&'s self, config: &'s Config, state: &'s StateDir, name: &'s str) -> Slot<'s> {
        let lease = config.service(name).and_then(|service| service.lease.as_ref());
        Slot {
            state,
            state_name: config.state_name(),
            name,
            lease,
            clock: self.clock,
            cancel: &self.cancel,
        }
    }

    /// The variables that point a docker command at the same engine and configuration.
    pub fn docker_env(&self) -> [(&'static str, OsString); 2] {
        let config_dir = self.place.config_dir.clone().into_os_string();
        [("DOCKER_HOST", self.docker_host().into()), ("DOCKER_CONFIG", config_dir)]
    }
}
