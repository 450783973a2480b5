//! The daemon: a main thread that owns the scheduler and waits for events, and a pool of workers
//! that carry out the runs. It never accesses a repository or an engine itself.

mod component_events;
mod config_watch;
mod discovery;
mod handlers;
mod healing;
mod health_poll;
mod heartbeat;
mod jobs;
mod listener;
mod log_lines;
mod orders;
mod outdated;
mod pace;
mod pages;
mod pool;
mod pushes;
mod queries;
mod reload;
mod requests;
mod run_ids;
mod shutdown;
mod sites;
mod supervisor;
mod systemd;
mod updates;
mod view;
mod watchdog;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use chrono::{DateTime, Local, Utc};

use crate::control::{self, ControlHandler};
use crate::push::host::{PushHost, PushPasses};
use crate::status::{Live, LiveConfig, LiveWorkers};
use component_events::ComponentEvents;
use discovery::Newcomers;
use healing::ListenToEngine;
use health_poll::PollEngine;
use jobs::TendJobs;
use listener::Listener;
use orders::Order;
use outdated::CheckTags;
use pace::PublishPace;
use pages::{Pages, ReadOutput};
use pool::WorkerPool;
use queries::Queries;
use reload::Reloader;
use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::sys::threads::{doorbell::Doorbell, mutex::locked, stop::Stop};
use renew_base::sys::time::clock::Clock;
use renew_core::config::Config;
use renew_core::decide::timing::scheduler::{
    First, Now, Scheduler, SchedulerAction, SchedulerEvent, Trigger,
};
use renew_core::decide::timing::supervisor::Pauses;
use renew_core::events::{self, RunEvent};
use renew_core::state::{History, StateDir};
use renew_reconcile::{Outcome, Restart};
use run_ids::RunTracker;
use shutdown::Shutdown;
use sites::WatchSites;
use supervisor::Supervisor;
use systemd::{Systemd, count_services};
use updates::Updates;
use view::{ActiveRun, SharedStatus, View};

pub use log_lines::log_events;
pub use orders::{AfterOrder, carry_out};
pub use pool::{Ended, JobResult, JobRunner, ParkedRun, RunJob};
pub use reload::LoadConfig;
pub use requests::Message;
pub use shutdown::{CANCELLED, DRAIN, Succession};

/// Capacity of the main thread's inbox, to which that thread never sends. If it is full, a worker
/// waits and a caller on the control socket is turned away.
const INBOX_MAX: usize = 64;

/// Stores a configuration and its text as the last good copy.
pub type KeepConfig<'a> = dyn Fn(&Config, &str) + 'a;

/// The inputs of the daemon.
pub struct Setup<'a> {
    /// The configuration file.
    pub path: &'a Path,
    /// The initial configuration.
    pub config: Config,
    /// True if the file does not load and `config` is its last good copy.
    pub rejected: bool,
    /// Reloads the file.
    pub load: &'a LoadConfig<'a>,
    /// Stores the last good copy.
    pub keep: &'a KeepConfig<'a>,
    /// Runs a service.
    pub work: Arc<JobRunner>,
    pub listen_to_engine: Arc<ListenToEngine>,
    pub poll: PollEngine,
    pub check_tags: CheckTags,
    pub watch_sites: WatchSites,
    pub tend_jobs: TendJobs,
    pub read_output: ReadOutput,
    /// Runs the passes of pushes. Without it the daemon takes none.
    pub pushes: Option<Box<dyn PushPasses>>,
    /// The source of time.
    pub clock: Arc<dyn Clock>,
    /// Both ends of the main thread's inbox.
    pub inbox: (SyncSender<Message>, Receiver<Message>),
}

impl Setup<'_> {
    /// Creates an inbox.
    pub fn inbox() -> (SyncSender<Message>, Receiver<Message>) {
        sync_channel(INBOX_MAX)
    }
}

/// Runs until it is asked to stop and all runs have ended. Says if it stopped for another version.
///
/// # Errors
/// Fails if another daemon listens on the control socket, or if no worker thread can be started.
pub fn run(setup: Setup<'_>) -> Result<Option<Succession>, Problem> {
    let Setup { clock, listen_to_engine, inbox: (sender, inbox), .. } = setup;
    let (config, since) = (Arc::new(setup.config), clock.now());
    let mut supervisor = Supervisor::new(Arc::clone(&clock), Pauses::default());
    let first = View::initial(&config, setup.path, since);
    let shared = Arc::new(SharedStatus::new(Arc::clone(&clock), supervisor.components(), first));
    let queries = Queries::new(&shared, &clock, setup.poll);
    let listener = Listener::new(&queries, &sender);
    let pages = Pages::new(&queries, &sender, setup.read_output);
    listen(&mut supervisor, &config, requests::handler(Arc::clone(&queries), sender.clone()))?;
    let rejected_since = setup.rejected.then_some(since);
    let mut daemon = Daemon {
        reloader: Reloader::new(setup.path, setup.load, Arc::clone(&clock), rejected_since),
        config,
        keep: setup.keep,
        clock,
        since,
        pool: WorkerPool::new(setup.work),
        sender,
        scheduler: Scheduler::new(Local),
        jobs: BTreeMap::new(),
        parked: BTreeMap::new(),
        faults: BTreeMap::new(),
        orders: BTreeMap::new(),
        runs: RunTracker::begin(since),
        shared,
        systemd: Systemd::find(),
        restarted: BTreeMap::new(),
        has_fetched_newer_config: Arc::default(),
        newcomers: Newcomers::default(),
        stopping: None,
        succession: None,
        finished: false,
    };
    let updates = Updates::new(&daemon.shared, &daemon.clock, &daemon.sender);
    daemon.begin()?;
    let (mut pace, mut components) = (PublishPace::default(), ComponentEvents::default());
    let host = setup.pushes.map(|passes| PushHost::new(Arc::clone(&daemon.config), passes));
    while pushes::drain(host.as_ref(), daemon.stopping, daemon.clock.monotonic())
        || !daemon.finished
    {
        pushes::follow(&mut supervisor, &daemon.config, host.as_ref());
        listener.follow(&mut supervisor, &daemon.config);
        pages.follow(&mut supervisor, &daemon.config);
        heartbeat::follow(&mut supervisor, &daemon.config, &queries);
        components.update(&daemon.shared.components(), |event| daemon.announce(None, event));
        outdated::follow(&mut supervisor, &daemon.config, &queries, setup.check_tags);
        sites::ensure(&mut supervisor, &daemon.shared, setup.watch_sites);
        updates.follow(&mut supervisor, &daemon.config);
        let due = daemon.scheduler.wake_at();
        let Daemon { config, shared, sender, clock, .. } = &daemon;
        jobs::follow(&mut supervisor, shared, clock, sender, setup.tend_jobs);
        healing::ensure(&mut supervisor, config, &listen_to_engine, shared, sender);
        let wait = pace.limit(daemon.idle_time(), daemon.clock.monotonic());
        // The daemon holds a sender itself, so the only error is the timeout.
        if let Ok(message) = inbox.recv_timeout(wait) {
            daemon.handle(message);
        }
        daemon.make_room(host.as_deref());
        daemon.catch_up();
        if pace.is_due(daemon.scheduler.waiting() + daemon.parked.len(), daemon.clock.monotonic()) {
            daemon.publish();
        }
        daemon.count_tick(due);
    }
    if daemon.succession != Some(Succession::Relaunch) {
        daemon.systemd.stopped();
    }
    daemon.note("daemon_stopped", "stopped");
    updates.finish(supervisor);
    Ok(daemon.succession)
}

/// Opens the control socket. Only another daemon on it is fatal; after any other failure the daemon
/// runs without the socket while the supervisor retries.
fn listen(
    supervisor: &mut Supervisor,
    config: &Config,
    handler: Arc<ControlHandler>,
) -> Result<(), Problem> {
    let path = config.control_socket.clone();
    let serve = move |ending: &_, ready: &dyn Fn()| control::serve(&path, &handler, ending, ready);
    match supervisor.start("control", Box::new(serve)) {
        Ok(()) => Ok(()),
        Err(problem) if problem.cause == Cause::AlreadyRunning => Err(problem),
        Err(problem) => {
            log::warn!("{problem}; going on without the control socket, and retrying");
            Ok(())
        }
    }
}

/// The state of the main thread.
struct Daemon<'a> {
    reloader: Reloader<'a>,
    config: Arc<Config>,
    keep: &'a KeepConfig<'a>,
    clock: Arc<dyn Clock>,
    since: DateTime<Utc>,
    pool: WorkerPool,
    sender: SyncSender<Message>,
    scheduler: Scheduler<Local>,
    /// The runs in progress, by service.
    jobs: BTreeMap<String, ActiveRun>,
    /// The state of those that wait.
    parked: BTreeMap<String, Box<dyn ParkedRun>>,
    /// The flag by which each of them learns of a fault.
    faults: BTreeMap<String, Arc<AtomicBool>>,
    /// The order that waits for the next run of each service.
    orders: BTreeMap<String, Order>,
    runs: RunTracker,
    shared: Arc<SharedStatus>,
    systemd: Systemd,
    /// The runs that restart because they fetched a new configuration.
    restarted: BTreeMap<String, ActiveRun>,
    /// Shared by all runs that use the same configuration.
    has_fetched_newer_config: Arc<AtomicBool>,
    newcomers: Newcomers,
    stopping: Option<Shutdown>,
    /// Set once another version is to take over.
    succession: Option<Succession>,
    finished: bool,
}

impl Daemon<'_> {
    fn begin(&mut self) -> Result<(), Problem> {
        let first = if self.config.run_on_start { First::Now } else { First::Scheduled };
        self.configure(first);
        if self.pool.size() == 0 {
            let message = "the system has no thread for a worker";
            return Err(Problem::setup(Cause::Threads, message, "see the limits of renew's unit"));
        }
        let (version, services) = (env!("CARGO_PKG_VERSION"), count_services(&self.config));
        let workers = self.config.workers;
        self.note(
            "daemon_started",
            &format!("renew {version} runs: {services}, at most {workers} at once"),
        );
        healing::cut_off(&self.config).into_iter().for_each(|it| self.handle(Message::Fault(it)));
        self.publish();
        self.systemd.ready();
        Ok(())
    }

    fn now(&self) -> Now {
        Now { wall: self.clock.now(), monotonic: self.clock.monotonic() }
    }

    /// Does what has become due without a message.
    fn catch_up(&mut self) {
        self.poll_config();
        self.follow_folders();
        self.on(SchedulerEvent::Woken);
        self.enforce_deadline();
    }

    /// The time until something is due, unless a message comes first.
    fn idle_time(&self) -> Duration {
        let Now { wall, monotonic } = self.now();
        let tick = self.scheduler.wake_at().map(|at| (at - wall).to_std().unwrap_or_default());
        let deadline = self.stopping.map(|shutdown| shutdown.deadline.saturating_sub(monotonic));
        let resume = [self.scheduler.resume_at(), self.scheduler.head_start_until()];
        let resume = resume.into_iter().flatten().min().map(|at| at.saturating_sub(monotonic));
        let times = [tick, resume, deadline, self.systemd.ping_due_in(monotonic)];
        times.into_iter().flatten().fold(self.reloader.poll_interval(), Duration::min)
    }

    /// Counts the lag of the tick that was `due`, if this turn has handled it.
    fn count_tick(&self, due: Option<DateTime<Utc>>) {
        let handled = due.filter(|_| self.scheduler.wake_at() != due);
        if let Some(Ok(lag)) = handled.map(|due| (self.clock.now() - due).to_std()) {
            locked(&self.shared.counters).count_tick(lag);
        }
    }

    /// Passes an event to the scheduler and carries out its actions.
    fn on(&mut self, event: SchedulerEvent) {
        self.on_at(self.now(), event);
    }

    fn on_at(&mut self, now: Now, event: SchedulerEvent) {
        for action in self.scheduler.on(now, event) {
            match action {
                SchedulerAction::Run { service, trigger } => self.start(service, trigger),
                SchedulerAction::Resume(service) => self.resume(service),
                SchedulerAction::Skipped { service, count } => {
                    self.runs.skipped(&service);
                    if count.is_power_of_two() {
                        log::warn!("{service}: previous run not finished, runs skipped: {count}");
                    }
                }
                SchedulerAction::Stopped => self.finished = true,
            }
        }
    }

    fn start(&mut self, service: String, trigger: Trigger) {
        let (order, heals) = (self.orders.remove(&service), self.scheduler.heals(&service));
        let precedes_splay = trigger == Trigger::Engine && !heals && order.is_none();
        if precedes_splay
            && !History::awaits_nothing(&StateDir::at(&self.config.state_dir), &service)
        {
            return self.on(SchedulerEvent::Ended(service));
        }
        let restarted = self.restarted.remove(&service);
        // Restart only once, or a repository whose configuration keeps changing would loop forever.
        let restart = if restarted.is_some() { Restart::Done } else { Restart::Allowed };
        // It may now stand in for a tick or a request, so it has to ask the remote.
        let trigger = restarted.as_ref().map_or(trigger, |run| run.trigger.max(Trigger::Schedule));
        let beside_order = Some(trigger).filter(|it| *it != Trigger::Press);
        let trigger = if order.is_some() { Trigger::Wanted } else { trigger };
        let attribution = order.as_ref().and_then(Order::attribution);
        let attribution = attribution.or_else(|| restarted?.attribution);
        let id = self.runs.begins(&service, trigger.name(), self.clock.now());
        log::debug!("{service}: run {id} begins ({})", trigger.name());
        let stop = Stop::default();
        let settings = discovery::settings_of(&self.config, &service);
        let silence_max = settings.map(view::silence_max).unwrap_or_default();
        let active = ActiveRun {
            service: service.clone(),
            trigger,
            attribution: attribution.clone(),
            stop: stop.clone(),
            silence_max,
        };
        self.jobs.insert(service.clone(), active);
        let config = Arc::clone(&self.config);
        let moved = Arc::clone(&self.has_fetched_newer_config);
        let fault = Arc::new(AtomicBool::new(heals));
        self.faults.insert(service.clone(), Arc::clone(&fault));
        let (inbox, name) = (self.sender.clone(), service.clone());
        // The inbox is closed once the daemon has stopped.
        let doorbell = Doorbell::new(move || drop(inbox.send(Message::Ready(name.clone()))));
        self.pool.run(RunJob {
            service: service.clone(),
            run: id,
            order,
            beside_order,
            attribution,
            config,
            trigger,
            restart,
            moved,
            stop,
            doorbell,
            fault,
            request: self.scheduler.request(&service).cloned(),
        });
        if trigger != Trigger::Engine {
            self.run_newcomers_with(&service);
        }
    }

    fn resume(&mut self, service: String) {
        if let Some(run) = self.parked.remove(&service) {
            self.pool.resume(service, run);
        }
    }

    fn ended(&mut self, Ended { service, outcome }: Ended) {
        let active = self.jobs.remove(&service);
        let run = self.runs.current(&service);
        let (result, error) = match outcome {
            JobResult::Parked(wakeup, state) => {
                self.jobs.extend(active.map(|active| (service.clone(), active)));
                self.parked.insert(service.clone(), state);
                return self.on(SchedulerEvent::Parked(service, wakeup));
            }
            JobResult::Done(report) => {
                let own = report.services.iter().find(|entry| entry.name == service);
                let result = own.and_then(|entry| entry.result);
                let error = report.services.iter().find_map(|entry| entry.error.as_ref());
                let error = error.filter(|it| it.trouble != Trouble::Pending);
                let error = error.or(report.problems.first());
                (result.unwrap_or(Outcome::Failed), error.cloned())
            }
            JobResult::NoRun => (Outcome::Skipped, None),
            JobResult::Panicked(panic) => {
                let message = format!("{service}: a bug in renew ended its run: {panic}");
                let resolution = "it is tried again at its next time; please report it";
                let problem = Problem::engine(Cause::Panic, message, resolution);
                let event = RunEvent::stopped(&service, Outcome::Panicked, &problem);
                self.announce(run.as_deref(), events::Event::Run(&event));
                (Outcome::Panicked, Some(problem))
            }
            JobResult::ConfigMoved => {
                log::info!("{}: the fetch brought a new {}", service, self.reloader.path.display());
                // `reload` logs the errors.
                let _ = self.reload();
                self.has_fetched_newer_config = Arc::default();
                return self.start_over(service, active);
            }
            JobResult::FoldersChanged => {
                self.follow_folders();
                return self.start_over(service, active);
            }
        };
        for id in self.runs.take_requests(&service) {
            self.announce(Some(&id), events::Event::RunEnded { service: &service, result });
        }
        self.faults.remove(&service);
        let duration = self.runs.age(&service, self.clock.now());
        let is_service = !discovery::is_lookout(&service);
        if is_service {
            locked(&self.shared.counters).count_run(&service, result, duration);
        }
        self.runs.ended(&service, result, error.filter(|_| is_service).as_ref(), self.clock.now());
        self.on(SchedulerEvent::Ended(service));
    }

    /// Repeats a run with the configuration that it has brought.
    fn start_over(&mut self, service: String, active: Option<ActiveRun>) {
        self.runs.restarts(&service);
        self.restarted.extend(active.map(|run| (service.clone(), run)));
        self.on(SchedulerEvent::Wanted(service.clone()));
        self.hand_on_tick(&service);
        self.on(SchedulerEvent::Ended(service));
    }

    /// Publishes an event, which also logs it.
    fn announce(&self, run: Option<&str>, event: events::Event<'_>) {
        events::publish(&self.config, self.clock.now(), run, event);
    }

    fn note(&self, reason: &str, message: &str) {
        self.announce(None, events::Event::Note { reason, service: None, message });
    }

    /// Publishes the daemon's state to the other threads and to systemd.
    fn publish(&mut self) {
        self.shared.beat();
        for parked in self.parked.keys().filter_map(|service| self.jobs.get(service)) {
            // A sign of life: a run without a worker cannot be stuck.
            let _ = parked.stop.cancel().is_set();
        }
        let mut services = Vec::new();
        for service in self.config.here() {
            let name = service.name.to_string();
            services.push(self.runs.live(&name, self.scheduler.next_of(&name)));
        }
        let live = Live {
            stopping: self.stopping.is_some(),
            config: LiveConfig {
                path: self.reloader.path.display().to_string(),
                rejected_since: self.reloader.rejected_since,
            },
            workers: LiveWorkers {
                size: self.pool.size().min(self.config.workers).min(self.config.here().count()),
                busy: self.jobs.len() - self.parked.len(),
                waiting: self.scheduler.waiting(),
            },
            services,
            ..Live::of_this_process(self.since)
        };
        let jobs = self.jobs.values().cloned().collect();
        self.shared.publish(View { config: Arc::clone(&self.config), live, jobs });
        let failing: Vec<&str> = self.runs.failing().collect();
        self.systemd.set_status(&self.config, &failing, self.reloader.rejected_since.is_some());
        // One stuck worker delays only its service. If all are stuck, systemd should restart renew.
        let now = self.clock.monotonic();
        self.systemd.ping(now, || !self.shared.all_stuck());
    }
}

#[cfg(test)]
mod tests;
