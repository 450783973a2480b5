//! A random simulation of the scheduler: services are added, changed and removed, runs take any
//! time, the clock is set, the host suspends, and requests and a stop arrive. The invariants are
//! checked after every step; a failure names its seed. Windows and pauses are out of scope, since a
//! run checks those itself.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use chrono_tz::Europe::Berlin;
use renew_core::decide::timing::schedule::Schedule;
use renew_core::decide::timing::scheduler::{
    First, Now, STEP, Scheduler, SchedulerAction, SchedulerEvent, Task, Trigger, WaitReason, Wakeup,
};

use renew_test_kit::random::Random;

const NAMES: [&str; 6] = ["a", "b", "c", "d", "e", "f"];
const SCHEDULES: [&str; 6] =
    ["* * * * *", "*/3 * * * *", "@every 90s", "@hourly", "30 2 * * *", "0 0 29 2 *"];

/// The expected state, tracked independently of the scheduler.
struct Life {
    random: Random,
    scheduler: Scheduler<chrono_tz::Tz>,
    now: Now,
    tasks: BTreeMap<String, Task>,
    next: BTreeMap<String, DateTime<Utc>>,
    workers: usize,
    /// Since which step they wait.
    waiting: BTreeMap<String, usize>,
    running: BTreeSet<String>,
    /// The services that run once more after their active run.
    again: BTreeSet<String>,
    /// The wake-up times of the runs without a worker.
    parked: BTreeMap<String, Duration>,
    /// The services whose fault no run has begun to heal.
    faulty: BTreeSet<String>,
    /// The services whose tick or request no run has begun to serve.
    unserved: BTreeSet<String>,
    /// The runs that were woken while they had a worker.
    ready: BTreeSet<String>,
    /// The runs that have begun a watch, or only heal.
    watching: BTreeSet<String>,
    stopping: bool,
    stopped: bool,
    step: usize,
}

impl Life {
    fn new(seed: u64) -> Life {
        // The hours around both changes of the clock are part of it.
        let begin = ["2026-03-28T22:00:00Z", "2026-10-24T22:00:00Z", "2028-02-28T20:00:00Z"];
        let wall = begin[usize::try_from(seed % 3).expect("a valid value")]
            .parse()
            .expect("a valid value");
        Life {
            random: Random::new(seed),
            scheduler: Scheduler::new(Berlin),
            now: Now { wall, monotonic: Duration::ZERO },
            tasks: BTreeMap::new(),
            next: BTreeMap::new(),
            workers: 1,
            waiting: BTreeMap::new(),
            running: BTreeSet::new(),
            again: BTreeSet::new(),
            parked: BTreeMap::new(),
            faulty: BTreeSet::new(),
            unserved: BTreeSet::new(),
            ready: BTreeSet::new(),
            watching: BTreeSet::new(),
            stopping: false,
            stopped: false,
            step: 0,
        }
    }

    /// Lets time pass, or sets the wall clock. Returns whether it was set back.
    fn pass_time(&mut self) -> bool {
        let seconds = match self.random.below(20) {
            0 => 0,
            1 => self.random.below(86_400),
            _ => self.random.below(100),
        };
        self.now.monotonic += Duration::from_secs(seconds);
        let mut wall = TimeDelta::seconds(i64::try_from(seconds).expect("a valid value"));
        let step =
            TimeDelta::seconds(i64::try_from(self.random.below(400_000)).expect("a valid value"));
        match self.random.below(30) {
            0 => wall += step,
            1 => wall -= step,
            // A suspend: the monotonic clock stands still.
            2 => wall += TimeDelta::hours(9),
            _ => {}
        }
        let before = self.now.wall;
        self.now.wall += wall;
        let passed = TimeDelta::seconds(i64::try_from(seconds).expect("a valid value"));
        self.now.wall - before < passed - STEP
    }

    fn next_time(&self, task: &Task) -> DateTime<Utc> {
        task.schedule.next_after(self.now.wall, &Berlin, task.anchor).expect("a valid value")
    }

    fn some_event(&mut self) -> SchedulerEvent {
        match self.random.below(12) {
            0 => self.some_configuration(),
            1 => SchedulerEvent::Wanted((*self.random.pick(&NAMES)).to_owned()),
            2 if self.random.chance(30) => {
                SchedulerEvent::Pressed((*self.random.pick(&NAMES)).to_owned())
            }
            2 => SchedulerEvent::Fault((*self.random.pick(&NAMES)).to_owned()),
            3..=7 if self.working() > 0 => {
                let mut all: Vec<String> = self.running.iter().cloned().collect();
                all.retain(|service| !self.parked.contains_key(service));
                let nth =
                    usize::try_from(self.random.below(all.len() as u64)).expect("a valid value");
                let at = self.now.monotonic + Duration::from_secs(self.random.below(300));
                let reason = *self.random.pick(&[WaitReason::Pull, WaitReason::Watch]);
                match self.random.below(3) {
                    0 => SchedulerEvent::Parked(all[nth].clone(), Wakeup { at, reason }),
                    _ => SchedulerEvent::Ended(all[nth].clone()),
                }
            }
            8 if self.random.below(40) == 0 => SchedulerEvent::Stop,
            9 => SchedulerEvent::Ready((*self.random.pick(&NAMES)).to_owned()),
            _ => SchedulerEvent::Woken,
        }
    }

    fn some_configuration(&mut self) -> SchedulerEvent {
        let mut tasks = Vec::new();
        for name in NAMES {
            if self.random.below(4) == 0 {
                continue;
            }
            let schedule = match (self.tasks.get(name), self.random.below(3)) {
                (Some(known), 1..) => known.schedule.clone(),
                _ => Schedule::parse(self.random.pick::<&str>(&SCHEDULES)).expect("a valid value"),
            };
            tasks.push(Task { service: name.to_owned(), schedule, anchor: DateTime::UNIX_EPOCH });
        }
        let workers = usize::try_from(self.random.below(4)).expect("a valid value");
        let first = *self.random.pick(&[First::Now, First::Scheduled]);
        SchedulerEvent::Configured { tasks, workers, first }
    }

    fn wake(&mut self, service: &str) {
        if let Some(at) = self.parked.get_mut(service) {
            *at = self.now.monotonic.min(*at);
        } else if self.running.contains(service) {
            self.ready.insert(service.to_owned());
        }
    }

    fn ask(&mut self, service: &str) {
        self.unserved.extend(self.tasks.contains_key(service).then(|| service.to_owned()));
        self.wait(service);
    }

    fn wait(&mut self, service: &str) {
        if self.stopping || !self.tasks.contains_key(service) {
        } else if self.running.contains(service) {
            self.again.insert(service.to_owned());
        } else {
            self.waiting.entry(service.to_owned()).or_insert(self.step);
        }
    }

    /// Runs one step, and checks its result and the invariants.
    fn step(&mut self) {
        self.step += 1;
        let set_back = self.pass_time();
        if set_back {
            let tasks = self.tasks.clone();
            self.next = tasks.iter().map(|(s, task)| (s.clone(), self.next_time(task))).collect();
        }
        let mut skipped = BTreeSet::new();
        if !self.stopping {
            let wall = self.now.wall;
            let due = self.next.clone().into_iter().filter(|(_, at)| *at <= wall);
            for (service, _) in due {
                match self.running.contains(&service) && !self.watching.contains(&service) {
                    true => drop(skipped.insert(service.clone())),
                    false => self.ask(&service),
                }
                let next = self.next_time(&self.tasks[&service]);
                self.next.insert(service, next);
            }
        }
        let event = self.some_event();
        self.expect(&event);
        let actions = self.scheduler.on(self.now, event);
        for action in actions {
            assert!(!self.stopped, "{action:?} after everything had stopped");
            match action {
                SchedulerAction::Run { service, trigger } => self.ran(&service, trigger),
                SchedulerAction::Skipped { service, count } => {
                    assert!(
                        skipped.remove(&service) && count > 0,
                        "{service} skipped a tick it had not"
                    );
                }
                SchedulerAction::Resume(service) => {
                    let at = self.parked.remove(&service).expect("a parked run");
                    assert!(at <= self.now.monotonic && self.working() <= self.workers);
                }
                SchedulerAction::Stopped => self.stopped = true,
            }
        }
        assert_eq!(skipped, BTreeSet::new(), "ticks that nobody told of");
        assert_eq!(self.stopped, self.stopping && self.running.is_empty());
        let has_free_worker = self.working() < self.workers;
        let resume = self.parked.values().min().copied().filter(|_| has_free_worker);
        assert_eq!(self.scheduler.resume_at(), resume);
        assert!(
            resume.is_none_or(|at| at > self.now.monotonic),
            "a worker idles, and a run is due"
        );
        assert!(
            !has_free_worker || self.waiting.is_empty(),
            "a worker idles, and {:?} wait",
            self.waiting
        );
        assert_eq!(self.scheduler.waiting(), self.waiting.len());
        let wake = self.next.values().min().copied().filter(|_| !self.stopping);
        assert_eq!(self.scheduler.wake_at(), wake);
        assert!(wake.is_none_or(|at| at > self.now.wall), "it would wake at once, for ever");
    }

    fn expect(&mut self, event: &SchedulerEvent) {
        match event {
            SchedulerEvent::Woken => {}
            SchedulerEvent::Touched(_) => unreachable!("it has a test of its own"),
            SchedulerEvent::Wanted(service) => self.ask(service),
            SchedulerEvent::Pressed(service) => self.wait(service),
            SchedulerEvent::Ready(service) => self.wake(service),
            SchedulerEvent::Fault(service) => {
                self.faulty.insert(service.clone());
                self.wait(service);
                self.wake(service);
            }
            SchedulerEvent::Parked(service, wakeup) => {
                let at = if self.ready.remove(service) { self.now.monotonic } else { wakeup.at };
                self.parked.insert(service.clone(), at);
                self.watching.extend((wakeup.reason == WaitReason::Watch).then(|| service.clone()));
            }
            SchedulerEvent::Ended(service) => {
                self.watching.remove(service);
                self.ready.remove(service);
                self.running.remove(service);
                if self.again.remove(service) {
                    self.wait(service);
                }
            }
            SchedulerEvent::Stop => {
                self.stopping = true;
                self.waiting.clear();
                self.again.clear();
            }
            SchedulerEvent::Configured { tasks, workers, first } => {
                let before = std::mem::take(&mut self.tasks);
                self.tasks = tasks.iter().map(|t| (t.service.clone(), t.clone())).collect();
                self.next.retain(|service, _| self.tasks.contains_key(service));
                self.waiting.retain(|service, _| self.tasks.contains_key(service));
                self.faulty.retain(|service| self.tasks.contains_key(service));
                self.unserved.retain(|service| self.tasks.contains_key(service));
                self.workers = (*workers).max(1);
                for task in tasks {
                    if before.get(&task.service) != Some(task) {
                        self.next.insert(task.service.clone(), self.next_time(task));
                    }
                    if !before.contains_key(&task.service) && *first == First::Now {
                        self.wait(&task.service);
                    }
                }
            }
        }
    }

    fn ran(&mut self, service: &str, trigger: Trigger) {
        assert!(!self.stopping, "{service} ran after the stop");
        let since = self.waiting.remove(service);
        let since = since.unwrap_or_else(|| panic!("{service} ran ({trigger:?}) and was not due"));
        let heals = self.faulty.remove(service);
        assert_eq!(self.scheduler.heals(service), heals);
        for (other, theirs) in &self.waiting {
            let rank = (!self.faulty.contains(other), *theirs);
            assert!(rank >= (!heals, since), "{service} went before {other}");
        }
        let must_fetch = self.unserved.remove(service);
        if trigger <= Trigger::Engine {
            assert!(!must_fetch, "a run of {service} that does not fetch has replaced a tick");
            self.watching.insert(service.to_owned());
        }
        assert!(self.running.insert(service.to_owned()), "{service} runs twice");
        assert!(self.working() <= self.workers, "more run than may");
        assert!(self.parked.values().all(|at| *at > self.now.monotonic), "a due run goes first");
    }

    fn working(&self) -> usize {
        self.running.len() - self.parked.len()
    }
}

#[test]
fn every_tick_is_run_skipped_or_merged_and_runs_never_overlap() {
    for seed in 0..2_000 {
        let told = std::panic::catch_unwind(|| {
            let mut life = Life::new(seed);
            for _ in 0..150 {
                life.step();
            }
        });
        assert!(told.is_ok(), "seed {seed}");
    }
}

#[test]
fn a_gap_of_days_is_one_run() {
    let mut scheduler = Scheduler::new(Berlin);
    let at = |minutes: i64| Now {
        wall: DateTime::UNIX_EPOCH + TimeDelta::minutes(minutes),
        monotonic: Duration::from_secs(60),
    };
    let task = |service: &str| Task {
        service: service.to_owned(),
        schedule: Schedule::parse("* * * * *").expect("a valid value"),
        anchor: DateTime::UNIX_EPOCH,
    };
    let tasks = vec![task("b"), task("a")];
    let configured = SchedulerEvent::Configured { tasks, workers: 1, first: First::Scheduled };
    assert_eq!(scheduler.on(at(0), configured), []);
    let run = |service: &str| SchedulerAction::Run {
        service: service.to_owned(),
        trigger: Trigger::Schedule,
    };
    assert_eq!(scheduler.on(at(10_000), SchedulerEvent::Woken), [run("a")]);
    assert_eq!(scheduler.on(at(10_000), SchedulerEvent::Ended("a".to_owned())), [run("b")]);
    assert_eq!(scheduler.on(at(10_000), SchedulerEvent::Ended("b".to_owned())), []);
    assert_eq!(scheduler.on(at(10_000), SchedulerEvent::Stop), [SchedulerAction::Stopped]);
}

#[test]
fn touched_services_have_a_head_start_on_other_requests() {
    // `a` and `b` have both workers, and `c`, `d` and `e` are requested. The events that follow, and
    // the runs that each of them begins.
    for (events, expected) in [
        ("ended a, ended b", "c d"),
        ("touched e, ended a, ended b, ended e", "- e - cd"),
        ("touched e, ended a, ended b, pulls e, watches e", "- e - - cd"),
        ("touched e, ended a, ended b, after 2, after 3", "- e - - c"),
        ("touched e, touched d, ended a, ended b, ended e, ended d", "- - d e - c"),
        ("touched e, after 9, ended a, ended b", "- - e c"),
        ("touched b, ended a, watches b", "- - cd"),
        ("touched e, fault d, ended a, ended b", "- - d e"),
        ("touched f, ended a", "- c"),
        ("watches a, touched a, ended b", "c - d"),
    ] {
        let mut scheduler = Scheduler::new(Berlin);
        let mut now = Now { wall: DateTime::UNIX_EPOCH, monotonic: Duration::ZERO };
        let schedule = Schedule::parse("@hourly").expect("a valid value");
        let task = |name: &str| Task {
            service: name.into(),
            schedule: schedule.clone(),
            anchor: now.wall,
        };
        let tasks = NAMES.map(task).to_vec();
        scheduler
            .on(now, SchedulerEvent::Configured { tasks, workers: 2, first: First::Scheduled });
        for name in &NAMES[..5] {
            scheduler.on(now, SchedulerEvent::Wanted((*name).to_owned()));
        }
        let mut begun = Vec::new();
        for (verb, word) in events.split(", ").filter_map(|event| event.split_once(' ')) {
            let parked =
                |reason| SchedulerEvent::Parked(word.into(), Wakeup { at: Duration::MAX, reason });
            let event = match verb {
                "touched" => SchedulerEvent::Touched(vec![word.into()]),
                "ended" => SchedulerEvent::Ended(word.into()),
                "fault" => SchedulerEvent::Fault(word.into()),
                "pulls" => parked(WaitReason::Pull),
                "watches" => parked(WaitReason::Watch),
                _ => {
                    now.monotonic = Duration::from_secs(word.parse().expect("seconds"));
                    SchedulerEvent::Woken
                }
            };
            let names = scheduler.on(now, event).into_iter().map(|action| match action {
                SchedulerAction::Run { service, .. } => service,
                other => panic!("{other:?}"),
            });
            begun.push(format!("{:-<1}", names.collect::<String>()));
        }
        assert_eq!(begun.join(" "), expected, "{events}");
    }
}
