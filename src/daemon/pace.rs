//! Limits how often the status is published while runs wait. It covers all services, so
//! publishing it after each run would make a round grow with the square of their number.

use std::time::Duration;

/// The longest time for which the published status lags behind.
const LAG_MAX: Duration = Duration::from_millis(100);

/// The monotonic time at which a postponed publication is due.
#[derive(Debug, Default)]
pub struct PublishPace(Option<Duration>);

impl PublishPace {
    /// Returns true if the status is to be published now, while so many runs are `waiting`.
    pub fn is_due(&mut self, waiting: usize, now: Duration) -> bool {
        self.0.get_or_insert(now + LAG_MAX);
        self.0.take_if(|due| waiting == 0 || *due <= now).is_some()
    }

    /// Shortens a wait, so that it ends when a postponed publication is due.
    pub fn limit(&self, wait: Duration, now: Duration) -> Duration {
        self.0.map_or(wait, |due| wait.min(due.saturating_sub(now)))
    }
}
