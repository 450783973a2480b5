//! The way to reach work that waits without a thread. Never blocks that work.

use std::fmt;
use std::sync::Arc;

/// The most waiters of one thing. Those that have given up stay in the list until it rings.
const WAITERS_MAX: usize = 512;

/// Ends a wait early. It is only a hint: the waiter checks for itself, and also has a timeout.
#[derive(Clone)]
pub struct Doorbell(Arc<dyn Fn() + Send + Sync>);

impl Doorbell {
    /// A doorbell that calls `ring`.
    pub fn new(ring: impl Fn() + Send + Sync + 'static) -> Doorbell {
        Doorbell(Arc::new(ring))
    }
}

impl fmt::Debug for Doorbell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Doorbell")
    }
}

/// The doorbells of all who wait for one thing, in the order of their arrival.
#[derive(Debug, Default)]
pub struct Waiters(Vec<Doorbell>);

impl Waiters {
    /// Adds a waiter, unless it is there. A full list leaves its oldest one to its timeout.
    pub fn add(&mut self, doorbell: &Doorbell) {
        if !self.0.iter().any(|known| Arc::ptr_eq(&known.0, &doorbell.0)) {
            self.0.push(doorbell.clone());
        }
        if self.0.len() > WAITERS_MAX {
            self.0.remove(0);
        }
    }

    /// Rings every doorbell.
    pub fn ring(self) {
        for Doorbell(ring) in self.0 {
            ring();
        }
    }
}
