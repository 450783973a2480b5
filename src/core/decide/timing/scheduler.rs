//! Decides which service runs when: a state machine from events to actions. Starts no thread and
//! reads no clock; the caller passes the time with each event.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use chrono::{DateTime, TimeDelta, TimeZone, Utc};

use super::schedule::agenda::Agenda;
use super::schedule::{Moment, Schedule};
use renew_base::maps::IntoMap;

/// A wall clock that falls behind the monotonic one by more than this was set back. Less is normal
/// slewing, at most half a millisecond a second (adjtimex(2)).
pub const STEP: TimeDelta = TimeDelta::seconds(2);

/// No run begins while this many are parked. Each keeps up to five descriptors open, and a process
/// commonly gets 1024 (systemd.exec(5), `LimitNOFILE=`).
pub const PARKED_MAX: usize = 128;

/// The room beyond [`PARKED_MAX`] for runs that heal.
const HEALING_MAX: usize = 32;

/// The longest time for which requested runs leave the host to those that a commit has touched.
const HEAD_START: Duration = Duration::from_secs(3);

/// The request that a run serves.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Request {
    /// Its monotonic time; that of the latest, if the run serves several.
    pub at: Duration,
    /// The services that were queued earlier, and have let this one go first.
    pub overtaken: Vec<String>,
}

/// The time at which a parked run continues.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Wakeup {
    /// The time on the monotonic clock.
    pub at: Duration,
    /// The thing that the run waits for.
    pub reason: WaitReason,
}

/// The things that a run waits for without a worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum WaitReason {
    /// A lock that another run holds.
    Lock,
    /// The answer of the git remote.
    Remote,
    /// An image.
    Pull,
    /// The verdict on a change.
    Watch,
    /// The end of a build.
    Build,
}

/// The time of an event on both clocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Now {
    /// Wall time, which schedules are about. It may step in either direction.
    pub wall: DateTime<Utc>,
    /// Time since the process began; never goes backwards.
    pub monotonic: Duration,
}

/// A service and when it is due.
#[derive(Debug, Clone, PartialEq)]
pub struct Task {
    /// Its name in the configuration.
    pub service: String,
    /// Its schedule.
    pub schedule: Schedule,
    /// The instant that `@every` counts from.
    pub anchor: DateTime<Utc>,
}

/// The time of the first run of a newly configured service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum First {
    /// At once.
    Now,
    /// At its next tick.
    Scheduled,
}

/// An input of the scheduler.
#[derive(Debug, Clone, PartialEq)]
pub enum SchedulerEvent {
    /// These services, in their order, are the configuration from now on.
    Configured {
        /// The services.
        tasks: Vec<Task>,
        /// The limit of runs that work at the same time.
        workers: usize,
        /// The time of the first run of new services.
        first: First,
    },
    /// Nothing but time has passed.
    Woken,
    /// The run of this service has to wait, and has left its worker.
    Parked(String, Wakeup),
    /// The wait of the run of this service may be over before its time.
    Ready(String),
    /// A run of this service is over, however it ended.
    Ended(String),
    /// A run of this service was requested.
    Wanted(String),
    /// A button was pressed for this service.
    Pressed(String),
    /// The engine reported a fault of a container of this service.
    Fault(String),
    /// No run is to begin any more.
    Stop,
    /// A fetch has changed files of these services.
    Touched(Vec<String>),
}

/// The reason for a run, in ascending priority.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Trigger {
    /// A button. Its order may fail or need no run, so it cannot replace anything.
    Press,
    /// An event of the engine, or a tick whose fetch waits for the splay. Such a run does not ask the
    /// remote, so it cannot replace a tick.
    Engine,
    /// Its schedule.
    Schedule,
    /// The start of the daemon.
    Start,
    /// A request.
    Wanted,
}

impl Trigger {
    /// Its public name.
    pub fn name(self) -> &'static str {
        match self {
            Trigger::Schedule => "schedule",
            Trigger::Engine => "engine",
            Trigger::Start => "start",
            Trigger::Wanted | Trigger::Press => "request",
        }
    }
}

/// An output of the scheduler.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SchedulerAction {
    /// A worker is to run this service.
    Run {
        /// Its name.
        service: String,
        /// The reason for the run.
        trigger: Trigger,
    },
    /// A worker is to continue the parked run of this service.
    Resume(String),
    /// A tick was skipped, because the previous run has not ended.
    Skipped {
        /// The name of the service.
        service: String,
        /// The number of ticks skipped since that run began.
        count: u64,
    },
    /// Nothing runs any more, and nothing will.
    Stopped,
}

/// A run that is going on.
#[derive(Debug, Clone, Default)]
struct Running {
    next_trigger: Option<Trigger>,
    n_skipped: u64,
    /// True if ticks become a later run: this one builds or watches a change, or does not ask the remote.
    keeps_ticks: bool,
    /// True if a fault was reported before it began.
    heals: bool,
    /// Its last wake-up time.
    parked_until: Duration,
    /// True if it was to be woken while it still had its worker.
    is_ready: bool,
    request: Option<Request>,
}

/// The state of all services. Each has at most one active run and one place in the queue, so the
/// queue is never longer than the configuration.
#[derive(Debug, Clone)]
pub struct Scheduler<Z> {
    zone: Z,
    tasks: BTreeMap<String, Task>,
    agenda: Agenda<String>,
    /// The time from a tick to the run that asks the remote. Meanwhile a run only heals.
    splay: TimeDelta,
    /// The runs that wait for the splay. Further ticks of their services add none.
    splayed: Agenda<String>,
    queue: VecDeque<(String, Trigger)>,
    /// The services with a fault that no run has begun to heal. They lead the queue.
    faulty: BTreeSet<String>,
    /// The requests that no run has begun to serve.
    requests: BTreeMap<String, Request>,
    /// The requested services whose files a fetch has changed, until they have started their
    /// containers. They follow the faulty ones.
    touched: BTreeSet<String>,
    /// The monotonic time until which other requested runs wait for them.
    head_start_until: Option<Duration>,
    running: BTreeMap<String, Running>,
    /// The running services that have no worker, by their monotonic wake-up time.
    parked: BTreeSet<(Duration, String)>,
    workers: usize,
    last: Option<Now>,
    stopping: bool,
    stopped: bool,
}

impl<Z: TimeZone> Scheduler<Z> {
    /// Creates a scheduler without services. Schedules are read in `zone`.
    pub fn new(zone: Z) -> Scheduler<Z> {
        Scheduler {
            zone,
            tasks: BTreeMap::new(),
            agenda: Agenda::default(),
            splay: TimeDelta::zero(),
            splayed: Agenda::default(),
            queue: VecDeque::new(),
            faulty: BTreeSet::new(),
            requests: BTreeMap::new(),
            touched: BTreeSet::new(),
            head_start_until: None,
            running: BTreeMap::new(),
            parked: BTreeSet::new(),
            workers: 1,
            last: None,
            stopping: false,
            stopped: false,
        }
    }

    /// Sets the delay of the fetches that later ticks ask for. None waits for longer from `now` on.
    pub fn set_splay(&mut self, now: Now, splay: Duration) {
        self.splay = TimeDelta::from_std(splay).unwrap_or_default();
        let before = self.splayed.clone();
        self.splayed.reschedule(|service| Some(before.next_of(service)?.min(now.wall + splay)));
    }

    /// Handles the ticks that are due at `now`, then `event`.
    pub fn on(&mut self, now: Now, event: SchedulerEvent) -> Vec<SchedulerAction> {
        let mut actions = Vec::new();
        self.notice_step(now);
        self.take_due(now, &mut actions);
        match event {
            SchedulerEvent::Woken => {}
            SchedulerEvent::Configured { tasks, workers, first } => {
                self.configure(now, tasks, first);
                self.workers = workers.max(1);
            }
            SchedulerEvent::Parked(service, wakeup) => {
                if let Some(running) = self.running.get_mut(&service) {
                    if matches!(wakeup.reason, WaitReason::Watch | WaitReason::Build) {
                        running.keeps_ticks = true;
                        self.touched.remove(&service);
                    }
                    let is_ready = std::mem::take(&mut running.is_ready);
                    running.parked_until = if is_ready { now.monotonic } else { wakeup.at };
                    self.parked.insert((running.parked_until, service));
                }
            }
            SchedulerEvent::Ended(service) => {
                self.touched.remove(&service);
                let ended = self.running.remove(&service);
                if let Some(trigger) = ended.and_then(|run| run.next_trigger) {
                    self.want(&service, trigger);
                }
            }
            SchedulerEvent::Wanted(service) => {
                self.want(&service, Trigger::Wanted);
                self.requests.entry(service).or_default().at = now.monotonic;
            }
            SchedulerEvent::Pressed(service) => self.want(&service, Trigger::Press),
            SchedulerEvent::Touched(services) => self.put_first(now, services),
            SchedulerEvent::Ready(service) => self.wake(now, service),
            SchedulerEvent::Fault(service) => {
                self.faulty.insert(service.clone());
                self.want(&service, Trigger::Engine);
                self.wake(now, service);
            }
            SchedulerEvent::Stop => {
                self.stopping = true;
                self.queue.clear();
            }
        }
        self.begin(now, &mut actions);
        if self.stopping && self.running.is_empty() && !self.stopped {
            self.stopped = true;
            actions.push(SchedulerAction::Stopped);
        }
        actions
    }

    /// The wall time at which something becomes due; `None` if nothing will.
    pub fn wake_at(&self) -> Option<DateTime<Utc>> {
        let due = [&self.agenda, &self.splayed].into_iter().filter_map(Agenda::next);
        due.map(|(at, _)| at).min().filter(|_| !self.stopping)
    }

    /// The monotonic time at which a parked run continues; `None` if no worker is free for one.
    pub fn resume_at(&self) -> Option<Duration> {
        self.parked.first().map(|(at, _)| *at).filter(|_| self.has_free_worker())
    }

    /// The monotonic time at which requested runs stop waiting for the touched ones.
    pub fn head_start_until(&self) -> Option<Duration> {
        self.head_start_until
    }

    /// The request that the present run of a service serves.
    pub fn request(&self, service: &str) -> Option<&Request> {
        self.running.get(service)?.request.as_ref()
    }

    /// The next scheduled run of a service that asks the remote.
    pub fn next_of(&self, service: &String) -> Option<DateTime<Utc>> {
        self.splayed.next_of(service).or_else(|| Some(self.agenda.next_of(service)? + self.splay))
    }

    /// Returns true if the run of a service began after a fault, whatever its trigger is.
    pub fn heals(&self, service: &str) -> bool {
        self.running.get(service).is_some_and(|running| running.heals)
    }

    /// The number of services that wait for a worker.
    pub fn waiting(&self) -> usize {
        self.queue.len()
    }

    /// Recomputes all ticks if the wall clock was set back, since they would otherwise wait until
    /// it has caught up. After a step forward or a suspend, the missed ticks become one run.
    fn notice_step(&mut self, now: Now) {
        if let Some(last) = self.last {
            let passed = now.monotonic.saturating_sub(last.monotonic);
            let passed = TimeDelta::from_std(passed).unwrap_or(TimeDelta::MAX);
            if now.wall - last.wall < passed.checked_sub(&STEP).unwrap_or_default() {
                let (tasks, moment) = (&self.tasks, Moment::new(now.wall, &self.zone));
                self.agenda.reschedule(|service| {
                    tasks.get(service).and_then(|task| task.schedule.next_at(&moment, task.anchor))
                });
                self.splayed.reschedule(|_| Some(now.wall + self.splay));
            }
        }
        self.last = Some(now);
    }

    fn take_due(&mut self, now: Now, actions: &mut Vec<SchedulerAction>) {
        if self.stopping {
            return;
        }
        let mut due = self.splayed.pop_due(now.wall);
        for service in self.agenda.pop_due(now.wall) {
            self.set_next(now, &service);
            if self.splay.is_zero() {
                due.push(service);
                continue;
            }
            if !due.contains(&service) && !self.running.contains_key(&service) {
                self.want(&service, Trigger::Engine);
            }
            if self.splayed.next_of(&service).is_none() {
                self.splayed.insert(service, now.wall + self.splay);
            }
        }
        for service in due {
            match self.running.get_mut(&service) {
                Some(running) if !running.keeps_ticks => {
                    running.n_skipped += 1;
                    actions.push(SchedulerAction::Skipped { service, count: running.n_skipped });
                }
                Some(_) | None => self.want(&service, Trigger::Schedule),
            }
        }
    }

    fn set_next(&mut self, now: Now, service: &str) {
        let Some(task) = self.tasks.get(service) else { return };
        let moment = Moment::new(now.wall, &self.zone);
        if let Some(next) = task.schedule.next_at(&moment, task.anchor) {
            self.agenda.insert(service.to_owned(), next);
        }
    }

    /// Replaces the services. A service with an unchanged schedule keeps its next tick.
    fn configure(&mut self, now: Now, tasks: Vec<Task>, first: First) {
        let order: Vec<String> = tasks.iter().map(|task| task.service.clone()).collect();
        let tasks = tasks.into_iter().map(|task| (task.service.clone(), task)).into_map();
        let before = std::mem::replace(&mut self.tasks, tasks);
        for gone in before.keys().filter(|service| !self.tasks.contains_key(*service)) {
            self.agenda.remove(gone);
            self.splayed.remove(gone);
        }
        self.queue.retain(|(service, _)| self.tasks.contains_key(service));
        self.faulty.retain(|service| self.tasks.contains_key(service));
        self.touched.retain(|service| self.tasks.contains_key(service));
        self.requests.retain(|service, _| self.tasks.contains_key(service));
        for service in order {
            let known = before.get(&service);
            if known != self.tasks.get(&service) {
                self.agenda.remove(&service);
                self.set_next(now, &service);
            }
            if known.is_none() && first == First::Now {
                self.want(&service, Trigger::Start);
            }
        }
    }

    /// Queues a run of a known service. A running service runs once more afterwards; a queued one
    /// keeps its place and takes the trigger of higher priority.
    fn want(&mut self, service: &str, trigger: Trigger) {
        if self.stopping || !self.tasks.contains_key(service) {
            return;
        }
        if let Some(running) = self.running.get_mut(service) {
            running.next_trigger = running.next_trigger.max(Some(trigger));
        } else if let Some((_, before)) = self.queue.iter_mut().find(|(name, _)| name == service) {
            *before = trigger.max(*before);
        } else {
            self.queue.push_back((service.to_owned(), trigger));
        }
    }

    /// Gives a head start to those of `services` that were requested. Ticks keep their order.
    fn put_first(&mut self, now: Now, mut services: Vec<String>) {
        services.retain(|service| match self.running.get(service) {
            Some(running) => running.request.is_some() && !running.keeps_ticks,
            None => self.requests.contains_key(service),
        });
        self.touched.extend(services);
        self.head_start_until.get_or_insert(now.monotonic + HEAD_START);
    }

    /// Makes a parked run due. A run that is about to be parked gets another turn at once.
    fn wake(&mut self, now: Now, service: String) {
        let Some(running) = self.running.get_mut(&service) else { return };
        match self.parked.take(&(running.parked_until, service)) {
            Some((at, service)) => {
                running.parked_until = at.min(now.monotonic);
                self.parked.insert((running.parked_until, service));
            }
            None => running.is_ready = true,
        }
    }

    /// Takes the next service from the queue, if there is room for one more parked run.
    fn pop_queue(&mut self) -> Option<(String, Trigger)> {
        if !self.faulty.is_empty()
            && self.parked.len() < PARKED_MAX + HEALING_MAX
            && let Some(at) = self.queue.iter().position(|(name, _)| self.faulty.contains(name))
        {
            return self.queue.remove(at);
        }
        if self.parked.len() >= PARKED_MAX {
            return None;
        }
        if !self.touched.is_empty()
            && let Some(at) = self.queue.iter().position(|(name, _)| self.touched.contains(name))
            && let Some(request) = self.requests.get_mut(&self.queue[at].0)
        {
            request.overtaken = self.queue.range(..at).map(|(name, _)| name.clone()).collect();
            return self.queue.remove(at);
        }
        let may_begin = |trigger| trigger != Trigger::Wanted || self.head_start_until.is_none();
        let at = self.queue.iter().position(|(_, trigger)| may_begin(*trigger))?;
        self.queue.remove(at)
    }

    fn has_free_worker(&self) -> bool {
        self.running.len() < self.workers + self.parked.len()
    }

    /// Hands out the free workers. Parked runs that are due go first: one may have to roll back.
    fn begin(&mut self, now: Now, actions: &mut Vec<SchedulerAction>) {
        self.head_start_until.take_if(|until| *until <= now.monotonic || self.touched.is_empty());
        while self.resume_at().is_some_and(|at| at <= now.monotonic)
            && let Some((_, service)) = self.parked.pop_first()
        {
            actions.push(SchedulerAction::Resume(service));
        }
        while self.has_free_worker()
            && let Some((service, trigger)) = self.pop_queue()
        {
            let (keeps_ticks, heals) = (trigger <= Trigger::Engine, self.faulty.remove(&service));
            let request = self.requests.remove(&service);
            let running = Running { keeps_ticks, heals, request, ..Running::default() };
            self.running.insert(service.clone(), running);
            actions.push(SchedulerAction::Run { service, trigger });
        }
    }
}
