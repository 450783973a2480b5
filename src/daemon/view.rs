//! The daemon's state as other threads see it. The main thread publishes a view and a heartbeat
//! after each turn of its loop, so readers never wait for its work.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};

use super::supervisor::Components;
use crate::status::metrics::DaemonCounters;
use crate::status::{Live, LiveComponent};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::threads::mutex::locked;
use renew_base::sys::threads::stop::Stop;
use renew_base::sys::time::clock::Clock;
use renew_core::config::{Config, Service};
use renew_core::decide::timing::scheduler::Trigger;
use renew_core::decide::timing::supervisor::SupervisedState;
use renew_core::state::StoredKey::Known;
use renew_core::state::history::ProblemSince;

/// The main thread wakes at least every two seconds. After this long a silence it counts as stuck.
const SILENT: Duration = Duration::from_secs(30);
/// Time past its longest deadline after which a run counts as stuck.
const LATE: Duration = Duration::from_secs(60);

/// The daemon as it was after the last turn of the main thread.
#[derive(Debug, Clone)]
pub struct View {
    /// The configuration in use.
    pub config: Arc<Config>,
    /// The live status, without the components.
    pub live: Live,
    /// The runs in progress.
    pub jobs: Vec<ActiveRun>,
}

impl View {
    /// The view before the first turn.
    pub fn initial(config: &Arc<Config>, path: &Path, since: DateTime<Utc>) -> View {
        let mut live = Live::of_this_process(since);
        live.config.path = path.display().to_string();
        live.workers.size = config.workers;
        View { config: Arc::clone(config), live, jobs: Vec::new() }
    }
}

/// A run in progress.
#[derive(Debug, Clone)]
pub struct ActiveRun {
    /// The name of the service.
    pub service: String,
    /// The event that caused the run.
    pub trigger: Trigger,
    /// Who has asked for it on a page, in words.
    pub attribution: Option<String>,
    /// The handle that stops the run. Each check of it by the run is a sign of life.
    pub stop: Stop,
    /// The longest time without a sign of life: see [`silence_max`].
    pub silence_max: Duration,
}

impl ActiveRun {
    fn is_stuck(&self) -> bool {
        self.stop.cancel().unseen_for() >= self.silence_max
    }
}

/// The longest time that a run of the service may show no sign of life. A run checks for a stop
/// before and after each wait, and every wait has a deadline.
pub fn silence_max(service: &Service) -> Duration {
    service.longest_wait() + LATE
}

/// The latest view and heartbeat, shared between threads.
pub struct SharedStatus {
    /// The counters for the metrics.
    pub counters: Mutex<DaemonCounters>,
    clock: Arc<dyn Clock>,
    components: Components,
    latest: Mutex<Arc<View>>,
    /// The time of the last heartbeat, on the monotonic clock.
    beat_at: Mutex<Duration>,
    healthy_since: Mutex<DateTime<Utc>>,
}

impl SharedStatus {
    /// Starts with a first view and heartbeat.
    pub fn new(clock: Arc<dyn Clock>, components: Components, first: View) -> SharedStatus {
        let healthy_since = Mutex::new(first.live.since);
        let (latest, beat_at) = (Mutex::new(Arc::new(first)), Mutex::default());
        let counters = Mutex::default();
        let shared = SharedStatus { counters, clock, components, latest, beat_at, healthy_since };
        shared.beat();
        shared
    }

    /// Records a heartbeat of the main thread.
    pub fn beat(&self) {
        if self.silence() > SILENT {
            *locked(&self.healthy_since) = self.clock.now();
        }
        *locked(&self.beat_at) = self.clock.monotonic();
    }

    /// Replaces the view.
    pub fn publish(&self, view: View) {
        *locked(&self.latest) = Arc::new(view);
    }

    /// A copy of the latest view.
    pub fn read(&self) -> View {
        // The copy is made outside the lock, for which the main thread would wait.
        let latest = Arc::clone(&locked(&self.latest));
        View::clone(&latest)
    }

    /// The configuration in use.
    pub fn config(&self) -> Arc<Config> {
        Arc::clone(&locked(&self.latest).config)
    }

    /// The live status, including the components.
    pub fn live(&self) -> Live {
        Live { components: self.components(), ..self.read().live }
    }

    /// The supervised components, and the workers.
    pub fn components(&self) -> Vec<LiveComponent> {
        let latest = Arc::clone(&locked(&self.latest));
        let mut components = self.components.live();
        components.push(self.workers(&latest.live, &latest.jobs));
        components
    }

    /// The time since which the daemon has been healthy or unhealthy, and the reason if unhealthy.
    pub fn health(&self) -> (DateTime<Utc>, Option<String>) {
        let silence = self.silence();
        if silence > SILENT {
            let since = self.clock.now() - TimeDelta::from_std(silence).unwrap_or_default();
            let why = format!("the main thread has been silent for {} s", silence.as_secs());
            return (since, Some(why));
        }
        let jobs = self.read().jobs;
        let names = stuck(&jobs);
        if names.is_empty() {
            return (*locked(&self.healthy_since), None);
        }
        let why = if self.all_stuck() { "all workers are stuck" } else { "no sign of life" };
        (self.stuck_since(&jobs), Some(format!("{why}: {names}")))
    }

    /// Returns true if every worker is stuck.
    pub fn all_stuck(&self) -> bool {
        let latest = locked(&self.latest);
        let stuck = latest.jobs.iter().filter(|job| job.is_stuck()).count();
        stuck > 0 && stuck >= latest.live.workers.size
    }

    /// The pool as a component: with a stuck worker it is `degraded`.
    fn workers(&self, live: &Live, jobs: &[ActiveRun]) -> LiveComponent {
        let names = stuck(jobs);
        let bad = !names.is_empty();
        let since = if bad { self.stuck_since(jobs) } else { live.since };
        let error = bad.then(|| {
            let message = format!("no sign of life: {names}");
            let fix = "see what it waits for with `cat /proc/PID/task/*/stack`, or restart renew";
            ProblemSince::new(&Problem::engine(Cause::WorkerStuck, message, fix), since)
        });
        let state = if bad { SupervisedState::Degraded } else { SupervisedState::Running };
        LiveComponent { name: "workers".to_owned(), state: Known(state), since, error }
    }

    /// The last sign of life of the run that has been stuck the longest.
    fn stuck_since(&self, jobs: &[ActiveRun]) -> DateTime<Utc> {
        let stuck = jobs.iter().filter(|job| job.is_stuck());
        let silent = stuck.map(|job| job.stop.cancel().unseen_for()).max().unwrap_or_default();
        self.clock.now() - TimeDelta::from_std(silent).unwrap_or_default()
    }

    fn silence(&self) -> Duration {
        self.clock.monotonic().saturating_sub(*locked(&self.beat_at))
    }
}

fn stuck(jobs: &[ActiveRun]) -> String {
    let names = jobs.iter().filter(|job| job.is_stuck()).map(|job| job.service.as_str());
    names.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};
    use std::time::Duration;

    use chrono::{DateTime, TimeDelta, Utc};

    use super::{ActiveRun, SharedStatus, View};
    use crate::daemon::supervisor::Supervisor;
    use renew_base::sys::threads::stop::Stop;
    use renew_base::sys::time::clock::Clock;
    use renew_core::config;
    use renew_core::decide::timing::scheduler::Trigger;
    use renew_core::decide::timing::supervisor::Pauses;

    /// A clock that is set, in seconds.
    #[derive(Default)]
    struct Set(AtomicU64);

    impl Clock for Set {
        fn now(&self) -> DateTime<Utc> {
            DateTime::UNIX_EPOCH + TimeDelta::seconds(self.0.load(Ordering::SeqCst).cast_signed())
        }

        fn monotonic(&self) -> Duration {
            Duration::from_secs(self.0.load(Ordering::SeqCst))
        }

        fn sleep(&self, _: Duration) {}
    }

    /// A board with two workers and these runs, which have not shown themselves for so long.
    fn shared(clock: &Arc<Set>, silent_for: &[Duration]) -> SharedStatus {
        let path = Path::new("/etc/renew/renew.json");
        let text = br#"{"workers": 2, "services": [{"name": "a", "compose_files": ["a.yaml"]}]}"#;
        let config = Arc::new(config::parse(text, path).unwrap().config);
        let mut view = View::initial(&config, path, clock.now());
        let active = |(at, silent): (usize, &Duration)| ActiveRun {
            attribution: None,
            service: format!("s{at}"),
            trigger: Trigger::Schedule,
            stop: Stop::default(),
            // As if that much more had passed.
            silence_max: Duration::from_secs(960).saturating_sub(*silent),
        };
        view.jobs = silent_for.iter().enumerate().map(active).collect();
        let clock: Arc<dyn Clock> = Arc::clone(clock) as _;
        let supervisor = Supervisor::new(Arc::clone(&clock), Pauses::default());
        SharedStatus::new(clock, supervisor.components(), view)
    }

    #[test]
    fn one_stuck_worker_degrades_the_daemon_and_all_stuck_is_fatal() {
        let clock = Arc::new(Set::default());
        let [well, stuck] = [0, 960].map(Duration::from_secs);
        for (runs, state, all) in [
            (&[][..], "running", false),
            (&[well, well], "running", false),
            (&[well, stuck], "degraded", false),
            (&[stuck, stuck], "degraded", true),
        ] {
            let shared = shared(&clock, runs);
            let live = shared.live();
            let workers = live.components.last().unwrap();
            assert_eq!((workers.name.as_str(), &*workers.state.to_string()), ("workers", state));
            assert_eq!(workers.error.is_some(), state == "degraded");
            assert_eq!(shared.all_stuck(), all, "{runs:?}");
            let why = shared.health().1;
            let expected = ["", "no sign of life: s1", "all workers are stuck: s0, s1"];
            let expected = expected[usize::from(state == "degraded") + usize::from(all)];
            assert_eq!(why.unwrap_or_default(), expected);
        }
    }

    #[test]
    fn a_silent_main_thread_is_unhealthy_until_it_returns() {
        let clock = Arc::new(Set::default());
        let shared = shared(&clock, &[]);
        let at = |seconds| {
            clock.0.store(seconds, Ordering::SeqCst);
            clock.now()
        };
        let start = at(0);
        at(30);
        assert_eq!(shared.health(), (start, None));
        at(31);
        let (since, why) = shared.health();
        assert_eq!(since, start);
        assert!(why.unwrap().contains("silent for 31 s"));
        let back = at(40);
        shared.beat();
        at(50);
        assert_eq!(shared.health(), (back, None));
    }
}
