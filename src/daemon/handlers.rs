//! The main thread's handling of its messages, and above all of orders from outside: a new
//! configuration, a request on the control socket, a stop.

use std::sync::atomic::Ordering;

use chrono::DateTime;

use super::Daemon;
use super::orders::Order;
use super::reload::{ConfigStep, keep_fixed_paths};
use super::requests::{ControlRequest, Message, unavailable};
use super::shutdown::{Shutdown, ShutdownPhase, Succession};
use super::systemd::count_services;
use crate::control::{Caller, ControlCommand, Refused, Reply, ServiceCommand};
use crate::push::host::PushHost;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::threads::mutex::locked;
use renew_core::config::{Loaded, splay};
use renew_core::decide::timing::scheduler::{First, SchedulerEvent, Task};
use renew_core::events;
use renew_core::state::StateDir;
use renew_core::state::runs::anchors;

impl Daemon<'_> {
    pub(super) fn handle(&mut self, message: Message) {
        match message {
            Message::Ended(ended) => self.ended(ended),
            Message::Ready(service) => self.on(SchedulerEvent::Ready(service)),
            Message::Fault(service) => {
                if let Some(fault) = self.faults.get(&service) {
                    fault.store(true, Ordering::SeqCst);
                }
                self.on(SchedulerEvent::Fault(service));
            }
            Message::Touched(services) => self.on(SchedulerEvent::Touched(services)),
            Message::Reload => drop(self.reload()),
            Message::Stop => {
                self.succession = None;
                self.stop();
            }
            Message::MakeRoom(_) if self.stopping.is_some() => {}
            Message::MakeRoom(succession) => {
                if self.succession.replace(succession).is_none() {
                    log::info!("another version of renew takes over once nothing is being applied");
                }
            }
            Message::Wanted(services) => self.queue_runs(services),
            Message::Downloaded => {
                self.queue_runs(self.config.here().map(|it| it.name.to_string()).collect());
            }
            Message::Control(request) => self.handle_request(request),
            Message::Webhook(services) => self.handle_webhook(services),
        }
    }

    /// Adapts the schedules and the number of workers to the current configuration.
    pub(super) fn configure(&mut self, first: First) {
        let (now, state) = (self.clock.now(), StateDir::at(&self.config.state_dir));
        if let Err(problem) = state.prepare() {
            log::warn!("{problem}");
        }
        let mut tasks = Vec::new();
        let services = self.config.here().map(|it| (it.name.to_string(), it.schedule.clone()));
        for (service, schedule) in services.chain(self.lookouts()) {
            // Only `@every` depends on its anchor. A fixed one keeps other tasks equal on a reload.
            let anchor = match schedule.needs_anchor() {
                true => anchors::load_or_set(&state, &service, schedule.as_str(), now),
                false => DateTime::UNIX_EPOCH,
            };
            tasks.push(Task { service, schedule, anchor });
        }
        self.runs.keep(tasks.iter().map(|task| task.service.as_str()));
        self.orders.retain(|service, _| tasks.iter().any(|task| task.service == *service));
        locked(&self.shared.counters).configure(&self.config, now);
        let workers = self.config.workers;
        if let Err(cause) = self.pool.grow(workers, &self.sender) {
            log::error!("{} of {workers} workers: {cause}", self.pool.size());
        }
        let workers = workers.min(self.pool.size());
        self.restarted.retain(|service, _| tasks.iter().any(|task| task.service == *service));
        self.scheduler
            .set_splay(self.now(), splay::own_share(&self.config, self.config.repo.splay));
        self.on(SchedulerEvent::Configured { tasks, workers, first });
    }

    /// Reloads the configuration file if it has changed, or retries a rejected one.
    pub(super) fn poll_config(&mut self) {
        match self.reloader.poll() {
            ConfigStep::Reload => drop(self.reload()),
            ConfigStep::Retry if self.stopping.is_none() => match self.reloader.retry() {
                Some(loaded) => self.switch_to(loaded),
                None => self.announce(None, events::Event::Config(&self.reloader.problems)),
            },
            ConfigStep::Retry | ConfigStep::Wait => {}
        }
    }

    /// Reloads the configuration file, unless the daemon is stopping.
    ///
    /// # Errors
    /// The errors of the file. They are logged already, and the configuration stays as it is.
    pub(super) fn reload(&mut self) -> Result<(), Vec<Problem>> {
        if self.stopping.is_none() {
            let loaded = self.reloader.load();
            let loaded =
                loaded.inspect_err(|errors| self.announce(None, events::Event::Config(errors)))?;
            self.switch_to(loaded);
        }
        Ok(())
    }

    fn switch_to(&mut self, loaded: Loaded) {
        self.set_config(keep_fixed_paths(loaded.config, &self.config).with_known_folders());
        (self.keep)(&self.config, &loaded.text);
        self.reloader.rejected_since = None;
        let (path, services) = (self.reloader.path.display(), count_services(&self.config));
        self.note("config_loaded", &format!("{path} is loaded: {services}"));
        self.announce(None, events::Event::Config(&[]));
        self.configure(First::Scheduled);
    }

    /// Carries out a request from the control socket and replies to it.
    pub(super) fn handle_request(&mut self, request: ControlRequest) {
        let ControlRequest { command, caller, reply } = request;
        let answer = match command {
            _ if self.stopping.is_some() => {
                unavailable(Cause::Stopping, "renew is stopping", "try again after its next start")
            }
            ControlCommand::Service(service, command) => {
                self.request_run(service, &command, caller)
            }
            ControlCommand::Reload => {
                self.announce(None, operator_event(&caller, "reload", None, ""));
                match self.reload() {
                    Ok(()) => Reply::Loaded { services: self.config.here().count() },
                    Err(problems) => Reply::Refused(Refused::Invalid, problems),
                }
            }
            ControlCommand::Health
            | ControlCommand::Status
            | ControlCommand::Metrics
            | ControlCommand::Events(_) => {
                unavailable(Cause::Busy, "the main thread does not answer queries", "")
            }
        };
        // Publish first, so that a status request after the reply sees its effect.
        self.publish();
        // The caller may have hung up.
        let _ = reply.send(answer);
    }

    fn request_run(&mut self, service: String, command: &ServiceCommand, caller: Caller) -> Reply {
        if let Err(problem) = self.config.service_here(&service) {
            return Refused::Unknown.because(problem);
        }
        let press = match &caller {
            Caller::User(_) => None,
            Caller::Page(press) => Some(press.clone()),
        };
        // Whatever a page asks for is checked under the lock first.
        if press.is_some() || matches!(command, ServiceCommand::Order(_)) {
            let order = Order { command: command.clone(), press };
            let waiting = self.orders.entry(service.clone()).or_insert_with(|| order.clone());
            if *waiting != order {
                let message = format!("{service}: `{}` still waits for its run", waiting.verb());
                let resolution = "ask again when that run has begun; the status shows it";
                return Refused::Conflict.because(Problem::setup(Cause::Busy, message, resolution));
            }
        }
        let run = self.runs.wanted(&service);
        let (action, mut details) = command.words();
        details.extend(matches!(caller, Caller::User(_)).then(|| format!("run {run} is queued")));
        let detail = details.join("; ");
        self.announce(Some(&run), operator_event(&caller, action, Some(&service), &detail));
        self.on(match caller {
            Caller::User(_) => SchedulerEvent::Wanted(service.clone()),
            Caller::Page(_) => SchedulerEvent::Pressed(service.clone()),
        });
        Reply::Accepted { service, run }
    }

    /// Queues the runs that a webhook asks for.
    pub(super) fn handle_webhook(&mut self, mut services: Vec<String>) {
        if services.len() == self.config.here().count() {
            services.extend(self.lookouts().into_iter().map(|(task, _)| task));
        }
        log::info!("webhook: checking {} now", services.join(", "));
        self.queue_runs(services);
    }

    /// Queues a run of each service, all as requested at one moment. The first run begins while the
    /// others are still being queued, and a run shares no fact that is older than its request.
    pub(super) fn queue_runs(&mut self, services: Vec<String>) {
        let now = self.now();
        for service in services {
            self.on_at(now, SchedulerEvent::Wanted(service));
        }
    }

    /// Stops for another version of renew, if one waits and nothing is being applied.
    pub(super) fn make_room(&mut self, pushes: Option<&PushHost>) {
        if self.succession.is_some()
            && self.stopping.is_none()
            && self.orders.is_empty()
            && !self.jobs.values().any(|job| job.stop.has_change())
            && !pushes.is_some_and(PushHost::is_working)
        {
            self.note("update_restart", "stopping for another version of renew");
            self.stop();
        }
    }

    /// Stops the runs that have changed nothing yet. A second call cancels all runs.
    pub(super) fn stop(&mut self) {
        let shutdown = Shutdown::after(self.stopping, self.clock.monotonic());
        self.stopping = Some(shutdown);
        // systemd would ignore the READY=1 of the relaunched process, and kill it.
        if self.succession != Some(Succession::Relaunch) {
            self.systemd.stopping();
        }
        for (service, order) in std::mem::take(&mut self.orders) {
            let message = &format!("no {}: renew is stopping", order.verb());
            let (reason, service) = ("stopping", Some(service.as_str()));
            self.announce(None, events::Event::Note { reason, service, message });
        }
        for job in self.jobs.values() {
            shutdown.apply_to(&job.stop);
        }
        if !self.jobs.is_empty() {
            log::info!("stopping: waiting for {}", self.running_services());
        }
        self.on(SchedulerEvent::Stop);
        let running: Vec<String> = self.jobs.keys().cloned().collect();
        for service in running {
            self.on(SchedulerEvent::Ready(service));
        }
    }

    /// Moves on to the next phase of the shutdown once the deadline of the current one has passed.
    pub(super) fn enforce_deadline(&mut self) {
        match self.stopping.and_then(|shutdown| shutdown.overdue(self.clock.monotonic())) {
            Some(ShutdownPhase::Draining) => self.stop(),
            Some(ShutdownPhase::Cancelled) if !self.finished => {
                let running = self.running_services();
                log::error!("still running at exit: {running}; the next start cleans up");
                self.finished = true;
            }
            Some(ShutdownPhase::Cancelled) | None => {}
        }
    }

    fn running_services(&self) -> String {
        self.jobs.keys().map(String::as_str).collect::<Vec<_>>().join(", ")
    }
}

fn operator_event<'a>(
    caller: &'a Caller,
    action: &'a str,
    service: Option<&'a str>,
    detail: &'a str,
) -> events::Event<'a> {
    match caller {
        Caller::User(uid) => events::Event::Operator { action, service, uid: *uid, detail },
        Caller::Page(press) => {
            events::Event::NamedOperator { action, service, name: &press.by, detail }
        }
    }
}
