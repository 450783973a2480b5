//! The poll of the engine that all questions to the daemon share. It is taken only when somebody asks, and on a
//! thread of its own, so that an engine which hangs keeps nobody waiting.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use chrono::{DateTime, Utc};

use renew_base::sys::threads::mutex::locked;
use renew_base::sys::time::clock::Clock;
use renew_core::answers::EngineSight;
use renew_core::config::Config;

/// Asks the engine. What it does not answer is left out.
pub type PollEngine = fn(&Config) -> EngineSight;

/// A little less than the interval of the page, so that many pages cause no more polls than one.
const FRESH_FOR: Duration = Duration::from_millis(4_700);
/// The age up to which a poll stands in for the next one, if that is late.
const USABLE_FOR: Duration = Duration::from_secs(12);
/// The bounds of the time that a poll gets. Between them it is three times what the last one took.
const PATIENCE_MIN: Duration = Duration::from_millis(750);
const PATIENCE_MAX: Duration = Duration::from_secs(2);

pub(super) struct HealthPoll {
    poll: PollEngine,
    clock: Arc<dyn Clock>,
    polls: Mutex<Polls>,
    ended: Condvar,
}

/// All times are monotonic.
#[derive(Default)]
struct Polls {
    last: Option<Taken>,
    /// The beginning of the poll that is under way.
    began: Option<Duration>,
}

struct Taken {
    sight: Arc<EngineSight>,
    began: Duration,
    took: Duration,
    /// The last change of any service before it.
    after_change: Option<DateTime<Utc>>,
}

impl HealthPoll {
    pub fn new(poll: PollEngine, clock: Arc<dyn Clock>) -> Arc<HealthPoll> {
        Arc::new(HealthPoll { poll, clock, polls: Mutex::default(), ended: Condvar::new() })
    }

    /// A recent poll from after the `last_change`. It is empty if the engine is too slow.
    pub fn get(
        self: &Arc<Self>,
        config: &Arc<Config>,
        last_change: Option<DateTime<Utc>>,
    ) -> Arc<EngineSight> {
        let mut polls = locked(&self.polls);
        let now = self.clock.monotonic();
        let within = |polls: &Polls, age_max| {
            let last = polls.last.as_ref().filter(|last| now < last.began + age_max)?;
            (last.after_change == last_change).then(|| Arc::clone(&last.sight))
        };
        if let Some(sight) = within(&polls, FRESH_FOR) {
            return sight;
        }
        if polls.began.is_none() {
            let (shared, config) = (Arc::clone(self), Arc::clone(config));
            let take = move || shared.take(&config, now, last_change);
            polls.began =
                thread::Builder::new().name("health".to_owned()).spawn(take).ok().map(|_| now);
        }
        let answered = polls.last.as_ref().filter(|last| !last.sight.is_empty());
        let patience =
            answered.map_or(PATIENCE_MIN, |last| last.took * 3).clamp(PATIENCE_MIN, PATIENCE_MAX);
        let left = (polls.began.unwrap_or_default() + patience).saturating_sub(now);
        let waited = self.ended.wait_timeout_while(polls, left, |polls| polls.began.is_some());
        let (polls, _) = waited.unwrap_or_else(PoisonError::into_inner);
        within(&polls, USABLE_FOR).unwrap_or_default()
    }

    fn take(&self, config: &Config, began: Duration, after_change: Option<DateTime<Utc>>) {
        let sight =
            Arc::new(catch_unwind(AssertUnwindSafe(|| (self.poll)(config))).unwrap_or_default());
        let took = self.clock.monotonic().saturating_sub(began);
        *locked(&self.polls) =
            Polls { last: Some(Taken { sight, began, took, after_change }), began: None };
        self.ended.notify_all();
    }
}
