//! Decides when things happen: schedules, change windows, wake-ups and the delays before another try.

pub mod backoff;
pub mod debounce;
pub mod job;
pub mod restarts;
pub mod schedule;
pub mod scheduler;
pub mod supervisor;
pub mod window;
