//! The integration tests that need no docker engine: the command line, the configuration, git, health
//! probes, schedules and the packaged files. A test that needs an engine belongs in `tests/engine`.
//!
//! All of these tests share one process. None may change its environment, working directory or signal
//! handlers: start a child process instead, as `schedule::host_zone` does.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::disallowed_methods,
    reason = "tests use files, processes and clocks directly, and fail by panicking"
)]

#[path = "../support/crash.rs"]
mod crash;
#[path = "../support/default_states.rs"]
mod default_states;
#[path = "../support/stopwatch.rs"]
mod stopwatch;

mod cli;
mod config;
mod config_as_typed;
mod git;
mod health;
mod packaging;
mod released;
mod released_state;
mod schedule;
mod test_notice;
mod validate;
mod views;
