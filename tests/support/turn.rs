//! Limits the number of sandboxes that exist at a time.

use std::sync::{Condvar, Mutex};
use std::thread::ThreadId;

/// A permit for a sandbox. Only a few exist at a time, regardless of the number of test threads,
/// because each takes a network from the engine's small address pool and adds to its load.
///
/// A thread that has one gets another at once. If it waited, all permits could be held by tests that wait.
pub struct Turn {
    holder: ThreadId,
}

static TURNS: (Mutex<Vec<ThreadId>>, Condvar) = (Mutex::new(Vec::new()), Condvar::new());

impl Turn {
    pub fn take() -> Turn {
        let cores = std::thread::available_parallelism().map_or(2, usize::from);
        // A test mostly waits for containers to stop, settle or become healthy.
        let most = (4 * cores).clamp(4, 8);
        let holder = std::thread::current().id();
        let (holders, freed) = &TURNS;
        let must_wait = |all: &mut Vec<ThreadId>| all.len() >= most && !all.contains(&holder);
        let guard = holders.lock().expect("the holders");
        freed.wait_while(guard, must_wait).expect("the holders").push(holder);
        Turn { holder }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let (holders, freed) = &TURNS;
        if let Ok(mut holders) = holders.lock()
            && let Some(index) = holders.iter().position(|it| *it == self.holder)
        {
            holders.remove(index);
        }
        freed.notify_one();
    }
}
