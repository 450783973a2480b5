//! Lets one push work at a time, on a thread of its own, and keeps its answer. A run never depends
//! on the connection that asked for it, and continues after a restart.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Condvar, Mutex};
use std::thread;
use std::time::Duration;

use chrono::{DateTime, Utc};
use serde_json::json;

use super::answer::{Routed, malformed, refuse, refuse_with};
use super::outcome::{PushPasses, RunSetting};
use crate::control::http::ServerResponse;
use crate::push::pki::tls::Operator;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::threads::mutex::locked;
use renew_base::sys::threads::stop::Stop;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_core::config::Config;
use renew_core::events::{self, Event};
use renew_core::state::StateDir;
use renew_core::state::repository::pushed;
use renew_core::state::repository::pushed::{PushOrder, PushRun};
use renew_reconcile::Report;

/// The part of a daemon that takes pushes.
pub struct PushHost {
    /// Stops the push in progress, and turns later ones away.
    pub stop: Stop,
    pub(super) clock: SystemClock,
    pub(super) started: DateTime<Utc>,
    pub(super) passes: Box<dyn PushPasses>,
    config: Mutex<Arc<Config>>,
    runs: Mutex<Runs>,
    permit_freed: Condvar,
}

#[derive(Default)]
struct Runs {
    /// The run that has the permit.
    active: Option<PushRun>,
    /// True once that run has its thread.
    is_started: bool,
    /// The last finished run whose answer could not be stored.
    unsaved: Option<PushRun>,
}

impl PushHost {
    /// Creates an idle host. Nothing listens yet.
    pub fn new(config: Arc<Config>, passes: Box<dyn PushPasses>) -> Arc<PushHost> {
        let clock = SystemClock::default();
        Arc::new(PushHost {
            stop: Stop::default(),
            clock,
            started: clock.now(),
            passes,
            config: Mutex::new(config),
            runs: Mutex::default(),
            permit_freed: Condvar::new(),
        })
    }

    /// Sets the configuration for later requests.
    pub fn configure(&self, config: &Arc<Config>) {
        *locked(&self.config) = Arc::clone(config);
    }

    /// Returns true while a run may be changing containers. Receiving a pack does not count.
    pub fn is_working(&self) -> bool {
        locked(&self.runs).is_started
    }

    pub(super) fn config(&self) -> Arc<Config> {
        Arc::clone(&locked(&self.config))
    }

    /// Writes an event, which also logs it.
    pub(super) fn note(&self, reason: &str, run: Option<&str>, message: &str) {
        let event = Event::Note { reason, service: None, message };
        events::publish(&self.config(), self.clock.now(), run, event);
    }

    /// Writes the event that says who asked for a run.
    pub(super) fn audit(&self, operator: &Operator, run: &PushRun, detail: &str) {
        let (action, service) = match &run.order {
            PushOrder::Deploy(_) => ("push", None),
            PushOrder::Rollback(service) => ("rollback", Some(service.as_str())),
            PushOrder::Follow(service) => ("follow", Some(service.as_str())),
            // A remedy has an event of its own.
            PushOrder::Remedy { .. } => return,
        };
        let event = Event::NamedOperator { action, service, name: operator.name(), detail };
        events::publish(&self.config(), self.clock.now(), Some(&run.id), event);
    }

    pub(super) fn state(&self) -> StateDir {
        StateDir::at(&self.config().state_dir)
    }

    /// Gives a new run the permit. Returns `None` if the run is known, so that a repeated request
    /// has no second effect.
    pub(super) fn admit(
        self: &Arc<Self>,
        run: &PushRun,
    ) -> Result<Option<PushPermit>, ServerResponse> {
        let mut runs = locked(&self.runs);
        match self.find(&runs, &run.id).map_err(refuse)? {
            Some(known) if known.order.repeats(&run.order) => Ok(None),
            Some(_) => Err(malformed("Renew-Run is the id of another request")),
            None => self.occupy(&mut runs, run).map(Some),
        }
    }

    /// Continues the newest run if a restart interrupted it.
    pub(super) fn resume_last(self: &Arc<Self>) {
        if let Some(run) = pushed::runs(&self.state()).unwrap_or_default().back() {
            // Whoever asks for the run later gets this error again.
            let _ = self.resume(&run.id);
        }
    }

    /// Answers with the result of a run, or with its progress if it does not end within `patience`.
    pub(super) fn answer(self: &Arc<Self>, id: &str, patience: Duration) -> Routed {
        self.resume(id)?;
        drop(self.permit_freed.wait_timeout_while(locked(&self.runs), patience, |runs| {
            runs.active.as_ref().is_some_and(|active| active.id == id)
        }));
        let Some(run) = self.find(&locked(&self.runs), id).map_err(refuse)? else {
            let message = "this host has no record of such a run";
            return Err(refuse(Problem::setup(Cause::NotFound, message, "push again")));
        };
        let (status, document) = run.answer.unwrap_or_else(|| {
            (202, json!({ "run": id, "since": run.since, "changing": self.changing() }))
        });
        Ok(ServerResponse::json(status, &document))
    }

    fn resume(self: &Arc<Self>, id: &str) -> Result<(), ServerResponse> {
        let mut runs = locked(&self.runs);
        if runs.active.is_none()
            && let Some(run) = self.find(&runs, id).map_err(refuse)?
            && run.answer.is_none()
        {
            let permit = self.occupy(&mut runs, &run)?;
            drop(runs);
            log::info!("continuing the interrupted run {id}");
            permit.start().map_err(refuse)?;
        }
        Ok(())
    }

    fn occupy(
        self: &Arc<Self>,
        runs: &mut Runs,
        run: &PushRun,
    ) -> Result<PushPermit, ServerResponse> {
        if self.stop.is_asked() {
            let resolution = "try again after its next start";
            return Err(refuse(Problem::setup(Cause::Stopping, "renew is stopping", resolution)));
        }
        if let Some(PushRun { id, .. }) = &runs.active {
            let message = format!("the host is working on run {id}");
            let problem = Problem::setup(Cause::Busy, message, "try again when that has ended");
            return Err(refuse_with(problem, json!({ "result": "busy", "run": id })));
        }
        runs.active = Some(run.clone());
        Ok(PushPermit { host: Arc::clone(self), run: run.clone() })
    }

    fn find(&self, runs: &Runs, id: &str) -> Result<Option<PushRun>, Problem> {
        if let Some(run) = runs.active.iter().chain(&runs.unsaved).find(|run| run.id == id) {
            return Ok(Some(run.clone()));
        }
        let state = self.state();
        let stored = pushed::runs(&state)?.into_iter().find(|run| run.id == id);
        // A rollback is recorded before its order. Without that or its hold it has not happened.
        if let Some(PushRun { order: PushOrder::Rollback(service), answer: None, since, .. }) =
            &stored
            && let record = state.record(service)?
            && record.order.map(|it| it.since).or(record.hold.map(|it| it.since)) != Some(*since)
        {
            return Ok(None);
        }
        // A push is recorded after it became the target, and a crash may have come in between.
        let target = pushed::load(&state)?.filter(|push| push.run == id);
        Ok(stored.or(target.map(|push| PushRun {
            id: push.run,
            since: push.at,
            order: PushOrder::Deploy(push.commit),
            answer: None,
        })))
    }

    /// Lists the compose services whose change has begun, as `service/compose service`.
    fn changing(&self) -> Vec<String> {
        let (config, mut names) = (self.config(), Vec::new());
        for service in config.here() {
            let Ok(record) = self.state().record(service.name.as_str()) else { continue };
            for (name, _) in record.attempts.values().flatten() {
                names.push(format!("{}/{name}", service.name));
            }
        }
        names
    }
}

/// The right to work on a push. Dropping it lets the next one in.
pub struct PushPermit {
    host: Arc<PushHost>,
    run: PushRun,
}

impl PushPermit {
    /// Replaces the order of the run, once its effect is known.
    pub(super) fn with_order(mut self, order: PushOrder) -> PushPermit {
        self.run.order = order;
        self
    }

    /// Carries the run out in the background.
    pub fn start(self) -> Result<(), Problem> {
        locked(&self.host.runs).is_started = true;
        let spawned = thread::Builder::new().name("push run".to_owned()).spawn(move || self.work());
        spawned.map(drop).map_err(|cause| {
            let message = format!("cannot start the run: {cause}");
            Problem::setup(Cause::Threads, message, "the next scheduled run carries it out")
        })
    }

    fn work(&self) {
        let PushPermit { host, run } = self;
        let (config, state) = (host.config(), host.state());
        let PushHost { passes, clock, stop, .. } = host.as_ref();
        let setting =
            RunSetting { passes: passes.as_ref(), config: &config, state: &state, clock, stop };
        let report =
            catch_unwind(AssertUnwindSafe(|| setting.carry_out(run))).unwrap_or_else(|_| {
                let problem =
                    Problem::engine(Cause::Panic, "a bug ended the run", "please report it");
                Some(Report { problems: vec![problem], ..Report::default() })
            });
        let Some(report) = report else { return };
        let ended = PushRun { answer: Some(setting.answer(run, &report)), ..run.clone() };
        if let Err(problem) = pushed::save_run(&state, &ended) {
            log::warn!("{problem}");
            locked(&host.runs).unsaved = Some(ended);
        }
    }
}

impl Drop for PushPermit {
    fn drop(&mut self) {
        let mut runs = locked(&self.host.runs);
        (runs.active, runs.is_started) = (None, false);
        self.host.permit_freed.notify_all();
    }
}
