//! Locks between the threads of this process, which stay usable after a panic.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Locks `mutex`, even if a thread panicked while it held the lock.
pub fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Has threads work one at a time where that is only cheaper. Nobody waits long for one that hangs.
#[derive(Debug, Default)]
pub struct Turnstile {
    is_taken: Mutex<bool>,
    freed: Condvar,
}

/// A turn at a [`Turnstile`], which ends when it is dropped.
#[derive(Debug)]
pub struct TurnstileGuard<'t>(&'t Turnstile);

impl Turnstile {
    /// Waits for a turn. Returns `None` after `patience`; the caller then works without one.
    pub fn enter(&self, patience: Duration) -> Option<TurnstileGuard<'_>> {
        let waited = self.freed.wait_timeout_while(locked(&self.is_taken), patience, |it| *it);
        let (mut is_taken, _) = waited.unwrap_or_else(PoisonError::into_inner);
        (!std::mem::replace(&mut *is_taken, true)).then(|| TurnstileGuard(self))
    }
}

impl Drop for TurnstileGuard<'_> {
    fn drop(&mut self) {
        *locked(&self.0.is_taken) = false;
        self.0.freed.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, Turnstile};

    #[test]
    fn a_turn_is_given_once_and_not_waited_for_beyond_patience() {
        let turnstile = Turnstile::default();
        let first = turnstile.enter(Duration::ZERO).unwrap();
        assert!(turnstile.enter(Duration::ZERO).is_none());
        assert!(turnstile.enter(Duration::ZERO).is_none(), "who gave up frees nothing");
        drop(first);
        assert!(turnstile.enter(Duration::ZERO).is_some());
    }
}
