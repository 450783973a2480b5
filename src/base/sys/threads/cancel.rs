//! A cancellation flag that doubles as a sign of life. Work checks it before and during every wait,
//! and the time of the last check is kept.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use super::mutex::locked;

/// A flag that asks a piece of work and all its children to end; seen at every wait.
#[derive(Debug, Clone)]
pub struct Cancel(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    set: AtomicBool,
    /// Like `set`, but it can be taken back.
    interrupted: AtomicBool,
    made: Instant,
    /// The time of the last check, in milliseconds since `made`.
    checked_ms: AtomicU64,
    /// The threads in [`Cancel::park`].
    parked: Mutex<Vec<Thread>>,
}

impl Default for Cancel {
    #[expect(clippy::disallowed_methods, reason = "a deadline of sys itself")]
    fn default() -> Cancel {
        Cancel(Arc::new(Inner {
            set: AtomicBool::new(false),
            interrupted: AtomicBool::new(false),
            made: Instant::now(),
            checked_ms: AtomicU64::new(0),
            parked: Mutex::default(),
        }))
    }
}

impl Cancel {
    /// Requests cancellation.
    pub fn set(&self) {
        self.0.set.store(true, Ordering::SeqCst);
        locked(&self.0.parked).iter().for_each(Thread::unpark);
    }

    /// Blocks until the flag is set, the thread is unparked or `limit` has passed. May return early.
    pub fn park(&self, limit: Duration) {
        let caller = thread::current();
        locked(&self.0.parked).push(caller.clone());
        if !self.is_set() {
            thread::park_timeout(limit);
        }
        locked(&self.0.parked).retain(|parked| parked.id() != caller.id());
    }

    /// Cancels only the present work, or ends that state so that other work can go on.
    pub(super) fn interrupt(&self, is_interrupted: bool) {
        self.0.interrupted.store(is_interrupted, Ordering::SeqCst);
        locked(&self.0.parked).iter().for_each(Thread::unpark);
    }

    /// Returns true if cancellation was requested, and notes the time of this check.
    pub fn is_set(&self) -> bool {
        self.0.checked_ms.store(self.age_ms(), Ordering::Relaxed);
        self.0.set.load(Ordering::SeqCst) || self.0.interrupted.load(Ordering::SeqCst)
    }

    /// Returns the time since the last check.
    pub fn unseen_for(&self) -> Duration {
        let checked = self.0.checked_ms.load(Ordering::Relaxed);
        Duration::from_millis(self.age_ms().saturating_sub(checked))
    }

    fn age_ms(&self) -> u64 {
        u64::try_from(self.0.made.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}
