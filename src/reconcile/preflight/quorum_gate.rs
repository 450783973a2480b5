//! Keeps a host from stopping a container while too few of its peers are healthy.
//!
//! With `health.peers_required` set to 2, two of the `peer_urls` must answer before `web` is
//! replaced here. This gate is asked before the first running container would stop, and its answer
//! is kept for the run unless a pull outdates it. A refused action stays in the plan, marked as
//! refused. Starting a stopped container needs no gate, and the gate is bypassed if this host is
//! down anyway.
//!
//! The module also probes this host's own `local_url` before and after a change, because a URL that
//! falls silent counts against the change only if it answered before.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use crate::observe::Observation;
use crate::observe::health::waived_checks::runs_unchecked;
use crate::report::Gate;
use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::connections::tracker::Doing;
use renew_clients::docker::engine::{Container, HealthStatus, State};
use renew_clients::health::{GateQuery, HealthUrl, ProbeFailure, Prober, UrlHistory, with_prober};
use renew_clients::wait::{Halt, Resumable, WaitReason};
use renew_core::config::Service;
use renew_core::decide::answers::Phase;
use renew_core::decide::gate::{Judgement, LocalUrl, Stopping, Works};
use renew_core::decide::plan::{Action, Gist, Joined, Reason, Shared, Step};
use renew_stacks::stack::secrets;

/// The key of the obstacle for which the gate refuses an action.
pub const QUORUM: &str = "quorum";

/// The pause between two probes of `local_url`, or of a site, after a change.
pub const ASK_EVERY: Duration = Duration::from_millis(500);

/// The result of probing `local_url` after a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OwnUrl {
    /// The URL answers.
    Answers,
    /// No URL is configured, or it did not answer before either, so its silence proves nothing.
    Unknown,
    /// The URL has stopped answering. Contains the message.
    Silent(String),
}

/// The gate of one run.
pub struct QuorumGate<'a> {
    clients: &'a Clients<'a>,
    service: &'a Service,
    memory: &'a GateMemory,
}

/// The answers that the gate of a run has had so far.
#[derive(Default)]
pub struct GateMemory {
    /// The `local_url` that is known to have answered, in this run or an earlier one.
    answered_url: RefCell<Option<String>>,
    /// The verdict on the peers, once they were asked.
    judgement: RefCell<Option<Judgement>>,
    /// True if `local_url` has answered in the past, but was silent just before the change.
    was_silent_before: Cell<bool>,
    /// True if `local_url` has to answer after the change even so.
    must_answer_anyway: Cell<bool>,
    /// The peers have to be asked again, as after a pull.
    is_consent_outdated: Cell<bool>,
    decision: Cell<Gate>,
}

impl GateMemory {
    /// Creates a memory without answers.
    pub fn new(answered_url: Option<String>) -> GateMemory {
        GateMemory { answered_url: RefCell::new(answered_url), ..GateMemory::default() }
    }
}

impl<'a> QuorumGate<'a> {
    /// The gate of a service, which keeps its answers in `memory`.
    pub fn new(clients: &'a Clients<'a>, service: &'a Service, memory: &'a GateMemory) -> Self {
        QuorumGate { clients, service, memory }
    }

    /// Returns the gate's latest decision.
    pub fn decision(&self) -> Gate {
        self.memory.decision.get()
    }

    /// Returns the configured `local_url`, without secrets, if it is known to have answered.
    pub fn answered(&self) -> Option<String> {
        let (url, raw) = (self.own_address()?, self.service.health.local_url.as_ref()?);
        let known = self.memory.answered_url.borrow().clone()?;
        // An earlier version of renew stored the URL with its secrets.
        (known == url || known == raw.as_str()).then_some(url)
    }

    /// Returns `local_url` as it is stored. Only the service's own secrets are hidden, so that the
    /// text can be compared in a later run.
    fn own_address(&self) -> Option<String> {
        let url = self.service.health.local_url.as_ref()?;
        Some(secrets::of_service(self.service).hide(url.as_str()))
    }

    /// Refuses every action that would stop a running container, if the quorum is at risk.
    ///
    /// # Errors
    /// When renew is asked to stop, the engine does not answer, or TLS cannot be set up.
    pub fn check(&self, actions: &mut [Action], observation: &Observation) -> Result<(), Problem> {
        if self.service.health.peers_required == 0 {
            return Ok(());
        }
        if !actions.iter().any(|action| stops(action, observation)) {
            return Ok(());
        }
        let mut cached = self.memory.judgement.borrow_mut();
        if cached.is_none() {
            let judgement = self.ask(&self.stopping(actions, observation)?)?;
            log::debug!("{}: gate: {judgement}", self.service.name.as_str());
            self.memory.decision.set(match judgement {
                Judgement::Open => Gate::Open,
                Judgement::Bypassed { .. } => Gate::Bypassed,
                Judgement::Refused { .. } => Gate::Refused,
            });
            *cached = Some(judgement);
        }
        let Some(refused @ Judgement::Refused { .. }) = &*cached else { return Ok(()) };
        for action in actions.iter_mut().filter(|action| stops(action, observation)) {
            let detail = format!("quorum: {refused}; {}", action.wanted());
            action.explain(Gist::Obstacle(QUORUM.to_owned()), detail);
            (action.step, action.reason, action.pull) = (Step::Nothing, Reason::Refused, false);
        }
        Ok(())
    }

    /// Returns true if `actions` stop nothing that works: no such container runs and is healthy, or
    /// `local_url` has stopped answering.
    ///
    /// # Errors
    /// When renew is asked to stop, the engine does not answer, or TLS cannot be set up.
    pub fn is_down(&self, actions: &[Action], observation: &Observation) -> Result<bool, Problem> {
        let stopping = self.stopping(actions, observation)?;
        if stopping.iter().all(|container| container.works != Works::Yes) {
            return Ok(true);
        }
        self.listen_before()?;
        Ok(self.memory.was_silent_before.get() || self.decision() == Gate::Bypassed)
    }

    /// Notes that the consent of the peers, if they gave it, is too old to rely on, as after a
    /// pull. A refusal stays, because the image of the refused action was not pulled.
    pub fn outdate_consent(&self) {
        self.memory.is_consent_outdated.set(matches!(self.decision(), Gate::Open | Gate::Bypassed));
    }

    /// Returns true if the consent was outdated. The next check then asks the peers again.
    pub fn forget_outdated_consent(&self) -> bool {
        self.memory.is_consent_outdated.take() && self.memory.judgement.take().is_some()
    }

    /// Lists the containers that would be stopped, each with its health.
    fn stopping(
        &self,
        actions: &[Action],
        observation: &Observation,
    ) -> Result<Vec<Stopping>, Problem> {
        let engine = self.clients.engine()?;
        let mut stopping = Vec::new();
        for container in &observation.containers {
            if !actions.iter().any(|action| touches(action, container)) {
                continue;
            }
            // The result of a health check that was waived for this container does not count.
            let health = match container.state {
                State::Running if !runs_unchecked(&observation.record, container) => {
                    engine.inspect(&container.id)?.and_then(|seen| seen.health)
                }
                _ => None,
            };
            let works = match (&container.state, health) {
                (State::Running, _) if is_cut_off(container, observation) => {
                    Works::No("cut off from its network".to_owned())
                }
                (State::Running, None | Some(HealthStatus::Healthy)) => Works::Yes,
                (State::Running, Some(HealthStatus::Starting)) => Works::No("starting".to_owned()),
                (State::Running, Some(_)) => Works::No("unhealthy".to_owned()),
                (state, _) => Works::No(format!("{state:?}").to_lowercase()),
            };
            stopping.push(Stopping { name: container.name.clone(), works });
        }
        Ok(stopping)
    }

    /// Probes the peers, and judges if the `stopping` containers may stop.
    fn ask(&self, stopping: &[Stopping]) -> Result<Judgement, Problem> {
        let health = &self.service.health;
        let peers: Vec<HealthUrl> =
            health.peer_urls.iter().map(|url| HealthUrl::new(url.as_str())).collect();
        let local = health.local_url.as_ref().map(|url| HealthUrl::new(url.as_str()));
        let history = match self.answered() {
            Some(_) => UrlHistory::Answered,
            None => UrlHistory::NeverAnswered,
        };
        let opinion = self.with_prober(|prober| {
            prober.ask(&GateQuery {
                required: health.peers_required,
                peers: &peers,
                local: local.as_ref(),
                history,
                stopping,
                timeout: health.timeout,
            })
        })?;
        if opinion.local == Some(LocalUrl::Answers) {
            self.note_answer();
        }
        Ok(opinion.judgement)
    }

    /// Probes `local_url` before a change, unless the gate did. If it is silent already, its
    /// silence afterwards does not count against the change.
    ///
    /// # Errors
    /// When renew is asked to stop, or TLS cannot be set up.
    pub fn listen_before(&self) -> Result<(), Problem> {
        let health = &self.service.health;
        let Some(url) = &health.local_url else { return Ok(()) };
        let history = match self.answered() {
            Some(_) if self.decision() != Gate::Unasked => return Ok(()),
            Some(_) => UrlHistory::Answered,
            None => UrlHistory::NeverAnswered,
        };
        let target = HealthUrl::new(url.as_str());
        match self.with_prober(|prober| prober.local(&target, history, health.timeout))? {
            LocalUrl::Answers => self.note_answer(),
            _ => self.memory.was_silent_before.set(history == UrlHistory::Answered),
        }
        Ok(())
    }

    /// Demands that `local_url` answers after the change if it has ever answered, even if it was
    /// silent just before. A rollback has to bring it back.
    pub fn expect_answer(&self) {
        self.memory.must_answer_anyway.set(true);
    }

    /// Probes `local_url` once, and returns true if it answers.
    ///
    /// # Errors
    /// When renew is asked to stop, or TLS cannot be set up.
    pub fn answers(&self) -> Result<bool, Problem> {
        let Some(url) = &self.service.health.local_url else { return Ok(false) };
        Ok(self.failure_of(&HealthUrl::new(url.as_str()))?.is_none())
    }

    fn failure_of(&self, target: &HealthUrl) -> Result<Option<ProbeFailure>, Problem> {
        let timeout = self.service.health.timeout;
        let failure = self.with_prober(|prober| prober.failure_of(target, timeout))?;
        if failure.is_none() {
            self.note_answer();
        }
        Ok(failure)
    }

    /// Probes `local_url` after a change. A URL that answered before is asked until it answers or
    /// `timeout` is over, any other only once. Times are monotonic.
    ///
    /// # Errors
    /// When renew is asked to stop, or TLS cannot be set up.
    pub fn own_url(&self, first_probe_at: Duration, timeout: Duration) -> Resumable<OwnUrl> {
        let Some(url) = &self.service.health.local_url else { return Ok(OwnUrl::Unknown) };
        let target = HealthUrl::new(url.as_str());
        // A URL that was silent before the change proves nothing by staying silent. A bypassed gate
        // counts as such silence, since this host was down.
        let was_silent =
            self.memory.was_silent_before.get() || self.memory.decision.get() == Gate::Bypassed;
        let must_answer =
            self.answered().is_some() && (!was_silent || self.memory.must_answer_anyway.get());
        let waited = self.clients.clock.monotonic() - first_probe_at;
        let Some(failure) = self.failure_of(&target)? else { return Ok(OwnUrl::Answers) };
        if !must_answer {
            return Ok(OwnUrl::Unknown);
        }
        if waited < timeout {
            self.clients.show(Doing::new(Phase::Verifying, "health.local_url"));
            return Err(Halt::wait(self.clients.clock, ASK_EVERY, WaitReason::Watch));
        }
        let waited_s = timeout.as_secs();
        let mut message = format!(
            "{target} answered before the change, and still fails {waited_s} s after it: {failure}"
        );
        // A program that is still starting does not listen, or its proxy answers with 502 or above.
        // Only then may more time help.
        if !matches!(failure, ProbeFailure::Status(..502) | ProbeFailure::Redirect(_)) {
            message += "; if it needs longer, raise verify.timeout, or give it a health check with a start_period";
        }
        Ok(OwnUrl::Silent(message))
    }

    fn note_answer(&self) {
        *self.memory.answered_url.borrow_mut() = self.own_address();
    }

    fn with_prober<T>(
        &self,
        ask: impl FnOnce(&Prober<'_>) -> Result<T, Problem>,
    ) -> Result<T, Problem> {
        with_prober(self.clients.clock, &self.clients.cancel, ask)
    }
}

/// Returns true if an action would stop a running container that still has its network.
pub fn stops(action: &Action, observation: &Observation) -> bool {
    let mut running = observation.containers.iter().filter(|container| runs(container));
    running.any(|container| touches(action, container) && !is_cut_off(container, observation))
}

/// Returns true if carrying out the action stops the container.
fn touches(action: &Action, container: &Container) -> bool {
    if container.project != action.project || container.compose_service != action.compose_service {
        return false;
    }
    match action.step {
        Step::Recreate => true,
        Step::Remove => action.containers.contains(&container.id.0),
        // A start stops a container only if it restarts it to rejoin a shared namespace.
        Step::Start => action.restarts() && action.containers.contains(&container.id.0),
        Step::Signal | Step::Nothing => false,
    }
}

/// Returns true if a container lost the network namespace that it shares, or all its own networks.
fn is_cut_off(container: &Container, observation: &Observation) -> bool {
    let is_connected = container.networks.iter().any(|network| network.is_connected);
    let mut facts = observation.observed.containers.iter().filter(|fact| fact.id == container.id.0);
    // A join is a resource shared with another container. It no longer holds if that container has
    // stopped, restarted or gone.
    facts.any(|fact| {
        fact.joins.iter().any(|join| join.shared == Shared::Network && join.state != Joined::Holds)
            || !fact.lost_networks.is_empty() && !is_connected
    })
}

/// Returns true if the container is in a state that a stop would end.
fn runs(container: &Container) -> bool {
    matches!(container.state, State::Running | State::Restarting | State::Paused)
}
