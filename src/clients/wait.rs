//! Waiting as a value. A step that has to wait keeps its state, returns a wake-up time, and is
//! called again then. Nothing here sleeps.

use std::time::Duration;

use crate::connections::freshness::Freshness;
use renew_base::problem::Problem;
use renew_base::sys::exec::Cancel;
use renew_base::sys::time::clock::Clock;
pub use renew_core::decide::timing::scheduler::{WaitReason, Wakeup};

/// The shortest pause between two polls of something that may end at any moment.
const PAUSE_MIN: Duration = Duration::from_millis(5);
/// The longest pause, and so the longest time until a waiting run notices a stop.
pub const PAUSE_MAX: Duration = Duration::from_secs(1);
/// The pause of a run whose doorbell rings when its wait is over. It only covers a lost ring.
pub const PAUSE_WITH_DOORBELL: Duration = Duration::from_secs(10);

/// The result of a step that may have to wait.
pub type Resumable<T> = Result<T, Halt>;

/// The reason why a step has no result.
#[derive(Debug)]
pub enum Halt {
    /// The step continues when it is called again. An early or late call does no harm.
    Wait(Wakeup),
    /// The step needs fresher facts. Its run ends without a report, and the pass begins again.
    Repeat(Freshness),
    /// The step failed.
    Failed(Problem),
}

impl Halt {
    /// A wait that ends after `pause`.
    pub fn wait(clock: &dyn Clock, pause: Duration, reason: WaitReason) -> Halt {
        Halt::Wait(Wakeup { at: clock.monotonic() + pause, reason })
    }

    /// A pause in a wait of unknown length that `began` at this monotonic time. It is a twentieth of
    /// the time so far: a short wait ends promptly, and a long one costs few wake-ups.
    pub fn keep_waiting(clock: &dyn Clock, began: Duration, reason: WaitReason) -> Halt {
        let pause = clock.monotonic().saturating_sub(began) / 20;
        Halt::wait(clock, pause.clamp(PAUSE_MIN, PAUSE_MAX), reason)
    }
}

impl From<Problem> for Halt {
    fn from(problem: Problem) -> Halt {
        Halt::Failed(problem)
    }
}

/// A bounded wait for a busy lock.
#[derive(Debug, Default)]
pub struct LockWait {
    /// The monotonic time at which the lock was first found busy.
    began: Option<Duration>,
}

impl LockWait {
    /// Returns true if the lock has been found busy.
    pub fn has_begun(&self) -> bool {
        self.began.is_some()
    }

    /// Returns the rest of `patience`; `None` once it is used up or renew is asked to stop.
    pub fn left(
        &mut self,
        patience: Duration,
        clock: &dyn Clock,
        cancel: &Cancel,
    ) -> Option<Duration> {
        let now = clock.monotonic();
        let left = patience.saturating_sub(now - *self.began.get_or_insert(now));
        (!left.is_zero() && !cancel.is_set()).then_some(left)
    }

    /// Asks for another try. Returns `Ok` once `patience` is used up or renew is asked to stop.
    pub fn retry(
        &mut self,
        patience: Duration,
        clock: &dyn Clock,
        cancel: &Cancel,
    ) -> Resumable<()> {
        match self.left(patience, clock, cancel).and(self.began) {
            Some(began) => Err(Halt::keep_waiting(clock, began, WaitReason::Lock)),
            None => Ok(()),
        }
    }
}
