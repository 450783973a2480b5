//! Runs independent pieces of work at the same time.

use std::sync::Mutex;
use std::thread;

use super::mutex::locked;

/// Returns the results of both. `on_other_thread` must only read: it runs afterwards if there is no
/// thread for it, or if that thread panics.
pub fn overlap<A, B: Send>(
    on_this_thread: impl FnOnce() -> A,
    on_other_thread: impl Fn() -> B + Sync,
) -> (A, B) {
    thread::scope(|threads| {
        let thread = thread::Builder::new().spawn_scoped(threads, &on_other_thread);
        let first = on_this_thread();
        (first, thread.ok().and_then(|thread| thread.join().ok()).unwrap_or_else(&on_other_thread))
    })
}

/// Does the same `work` for all `items`, several at a time. Without a thread it does it itself.
pub fn side_by_side<I: Sync, T: Send>(items: &[I], work: impl Fn(&I) -> T + Sync) -> Vec<T> {
    const THREADS_MAX: usize = 16;
    let (work, mut done) = (&work, Vec::new());
    for some in items.chunks(THREADS_MAX) {
        thread::scope(|scope| {
            let spawn = |item| thread::Builder::new().spawn_scoped(scope, move || work(item)).ok();
            for (item, thread) in some.iter().zip(Vec::from_iter(some.iter().map(spawn))) {
                done.push(thread.and_then(|it| it.join().ok()).unwrap_or_else(|| work(item)));
            }
        });
    }
    done
}

/// Does the same `work` on all `items` with at most `n_threads`, this one included. Each takes the next
/// item as soon as it is free.
pub fn in_pool<I: Send>(items: &mut [I], n_threads: usize, work: impl Fn(&mut I) + Sync) {
    let n_others = n_threads.min(items.len()).saturating_sub(1);
    let left = Mutex::new(items.iter_mut());
    let serve = || std::iter::from_fn(|| locked(&left).next()).for_each(&work);
    thread::scope(|scope| {
        for _ in 0..n_others {
            // Without this thread the others do its share.
            let _ = thread::Builder::new().spawn_scoped(scope, serve);
        }
        serve();
    });
}
