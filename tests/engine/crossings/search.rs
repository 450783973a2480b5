//! Runs generated cases side by side.

use std::fmt::Display;
use std::sync::Mutex;

/// The seeds that `SEED` and `SEEDS` ask for, or else the `fixed` ones.
pub fn seeds(fixed: &[u64]) -> Vec<u64> {
    let number = |name| std::env::var(name).ok()?.parse::<u64>().ok();
    match (number("SEED"), number("SEEDS")) {
        (None, None) => fixed.to_vec(),
        (first, count) => {
            let first = first.unwrap_or(1);
            (first..first + count.unwrap_or(1)).collect()
        }
    }
}

/// Runs all `cases`, and returns the names of those that panic.
pub fn failures<T: Copy + Display + Send + Sync + 'static>(
    cases: &[T],
    n_lanes: usize,
    run: fn(T),
) -> Vec<String> {
    let queue = Mutex::new(cases.iter());
    let failed = Mutex::new(Vec::new());
    std::thread::scope(|threads| {
        for _ in 0..n_lanes {
            threads.spawn(|| {
                for &case in std::iter::from_fn(|| queue.lock().expect("the queue").next()) {
                    let thread = std::thread::Builder::new().name(case.to_string());
                    match thread.spawn(move || run(case)).expect("a thread").join() {
                        Ok(()) => eprintln!("{case} holds"),
                        Err(_) => failed.lock().expect("the list").push(case.to_string()),
                    }
                }
            });
        }
    });
    let failed = failed.into_inner().expect("the list");
    eprintln!("{} cases, of which {} failed", cases.len(), failed.len());
    failed
}
