//! Answers questions about the daemon on the caller's thread, from the view and stored state.
//! It waits neither for the main thread nor for a run.

use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use chrono::{DateTime, Utc};

use super::health_poll::{HealthPoll, PollEngine};
use super::view::SharedStatus;
use crate::status::metrics::{self, DaemonCounters};
use crate::status::summary::Summary;
use crate::status::{HostScan, Overview, page};
use renew_base::sys::threads::mutex::locked;
use renew_base::sys::time::clock::Clock;
use renew_core::config::Config;
use renew_core::state::StateDir;
use renew_core::state::history::ProblemSince;
use renew_core::state::runs::skipped;

/// The reading side of the daemon, shared by its listeners.
pub struct Queries {
    /// The latest view.
    pub shared: Arc<SharedStatus>,
    /// The source of time.
    pub clock: Arc<dyn Clock>,
    engine: Arc<HealthPoll>,
    status: SharedAnswer,
    metrics: SharedAnswer,
    page: SharedAnswer,
    summary: SharedAnswer,
}

impl Queries {
    /// Creates the reading side.
    pub(super) fn new(
        shared: &Arc<SharedStatus>,
        clock: &Arc<dyn Clock>,
        poll: PollEngine,
    ) -> Arc<Queries> {
        let engine = HealthPoll::new(poll, Arc::clone(clock));
        let (status, metrics, page, summary) = Default::default();
        let (shared, clock) = (Arc::clone(shared), Arc::clone(clock));
        Arc::new(Queries { shared, clock, engine, status, metrics, page, summary })
    }

    /// The time since which the daemon has been healthy or unhealthy, and the reason if unhealthy.
    pub fn health(&self) -> (DateTime<Utc>, Option<String>) {
        let (since, why) = self.shared.health();
        if why.is_none()
            && let Some(late) = longest_overdue(&self.shared.config(), self.clock.now())
        {
            return (late.since, Some(late.problem.message));
        }
        (since, why)
    }

    /// The status document.
    pub fn status(&self) -> String {
        self.status.get(|| {
            let status = self.read(&self.shared.config());
            serde_json::to_string(&status.document()).unwrap_or_default() + "\n"
        })
    }

    /// The metrics, with the counters of this process.
    pub fn metrics(&self) -> String {
        self.metrics.get(|| {
            let (config, counters) = (self.shared.config(), self.counters().clone());
            metrics::text(&config, &self.read(&config)) + &counters.text()
        })
    }

    /// The status for a dashboard, as JSON.
    pub fn summary(&self) -> String {
        self.summary
            .get(|| serde_json::json!(Summary::of(&self.read(&self.shared.config()))).to_string())
    }

    /// The status page.
    pub fn page(&self) -> String {
        self.page.get(|| {
            let config = self.shared.config();
            page::of_host(&config, &self.read(&config), None)
        })
    }

    /// The counters of this process.
    pub fn counters(&self) -> MutexGuard<'_, DaemonCounters> {
        locked(&self.shared.counters)
    }

    fn read(&self, config: &Arc<Config>) -> Overview {
        self.scan(config).overview()
    }

    /// The facts about the host, with a recent poll of the engine.
    pub fn scan<'c>(&self, config: &'c Arc<Config>) -> HostScan<'c> {
        let mut scan = HostScan::read(config, self.clock.now(), Some(self.shared.live()));
        let last_change = scan
            .status
            .services
            .iter()
            .filter_map(|it| it.record.at.max(it.last_change().map(|entry| entry.last_at)))
            .max();
        scan.see(Ok(&self.engine.get(config, last_change)));
        scan
    }
}

/// The problem of the service that has been overdue the longest. It is not part of the view,
/// which steers the watchdog: a restart would not end the process that holds the lock.
fn longest_overdue(config: &Config, now: DateTime<Utc>) -> Option<ProblemSince> {
    let state = StateDir::at(&config.state_dir);
    let overdue = config.here().filter_map(|service| {
        skipped::overdue(&state, service.name.as_str(), service.longest_wait(), now)
    });
    overdue.min_by_key(|problem| problem.since)
}

/// An answer that is computed by one caller at a time. All who arrive meanwhile share the next one,
/// so many callers cost one processor, and nobody gets an answer from before its request.
#[derive(Default)]
struct SharedAnswer {
    next: Mutex<Arc<OnceLock<String>>>,
    turn: Mutex<()>,
}

impl SharedAnswer {
    fn get(&self, compute: impl FnOnce() -> String) -> String {
        let next = Arc::clone(&locked(&self.next));
        let answer = next.get_or_init(|| {
            let _turn = locked(&self.turn);
            *locked(&self.next) = Arc::default();
            compute()
        });
        answer.clone()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::thread;

    use super::{SharedAnswer, locked};

    #[test]
    fn callers_that_arrive_during_a_computation_share_the_next_one() {
        let shared = &SharedAnswer::default();
        let answers: Vec<String> = thread::scope(|scope| {
            let mut callers = Vec::new();
            shared.get(|| {
                callers.extend((0..5).map(|n| scope.spawn(move || shared.get(|| n.to_string()))));
                while Arc::strong_count(&locked(&shared.next)) <= callers.len() {
                    thread::yield_now();
                }
                "old".to_owned()
            });
            callers.into_iter().map(|caller| caller.join().unwrap()).collect()
        });
        assert!(answers.iter().all(|one| one != "old" && *one == answers[0]), "{answers:?}");
        assert_eq!(shared.get(|| "new".to_owned()), "new");
    }
}
