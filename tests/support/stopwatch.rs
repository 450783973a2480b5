//! A stopwatch that does not count the time in which other processes have the processor.

use std::time::{Duration, Instant};

/// The unit of the times in `/proc/PID/stat`.
const TICK: Duration = Duration::from_millis(10);

/// Runs `work`; returns its result and an upper bound of the processor time that this thread spent.
#[allow(clippy::disallowed_methods, reason = "a stopwatch")]
pub fn timed<T>(work: impl FnOnce() -> T) -> (T, Duration) {
    let (start, before) = (Instant::now(), ticks());
    let result = work();
    // Each of the two fields is rounded down.
    (result, start.elapsed().min(TICK * (ticks() - before + 2)))
}

/// User and system time of this thread: fields 14 and 15 of `stat` in proc(5).
#[allow(clippy::disallowed_methods, clippy::expect_used, reason = "a test fails by panicking")]
fn ticks() -> u32 {
    let stat = std::fs::read_to_string("/proc/thread-self/stat").expect("proc(5)");
    let fields = stat.rsplit_once(')').expect("a name").1.split_whitespace();
    fields.skip(11).take(2).map(|field| field.parse::<u32>().expect("a number")).sum()
}
