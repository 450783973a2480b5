//! Runs two independent pieces of work at the same time.

use std::thread;

/// Returns the results of `here`, which runs on this thread, and of `beside`, which must only read:
/// it runs afterwards if there is no thread for it, or if that thread panics.
pub fn overlap<A, B: Send>(here: impl FnOnce() -> A, beside: impl Fn() -> B + Sync) -> (A, B) {
    thread::scope(|threads| {
        let thread = thread::Builder::new().spawn_scoped(threads, &beside);
        let first = here();
        (first, thread.ok().and_then(|thread| thread.join().ok()).unwrap_or_else(&beside))
    })
}
