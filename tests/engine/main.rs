//! The engine tier: the real binary against a real engine, registry, compose and git. Every story
//! plays in a sandbox of its own; where something changes, the plan is checked against the sync.
//! `thorough.rs` beside this file has the rest of the stories, which `make thorough` plays.

#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::print_stderr,
    clippy::disallowed_methods,
    reason = "a test is not the product: it drives processes and clocks, and says no by panicking"
)]

#[allow(dead_code, unused_imports, reason = "each half of the stories needs another part of it")]
#[path = "../support/mod.rs"]
mod support;

mod by_hand;
#[allow(dead_code, reason = "as above")]
mod canary;
#[allow(dead_code, unused_imports, reason = "as above")]
mod chaos;
mod concurrency;
mod contained;
mod control;
// Stories begin in the order of their names, and the longest one must not come last.
mod downtime;
mod env;
mod exposure;
mod faithful;
mod files;
mod gate;
mod git;
mod hardened;
mod heal;
mod image;
mod in_turn;
mod killed;
mod moved_volume;
mod no_harm;
mod oneshot;
mod order;
mod push;
mod rig;
#[allow(dead_code, reason = "as above")]
mod stage;
mod start;
mod status_after_failure;
mod trust;
#[allow(dead_code, reason = "as above")]
mod twice;
mod undo;
mod unsaid;
mod upgrade;
mod webhook;

#[allow(unused_imports, reason = "as above")]
use stage::{SLOW, THREE, slow_running, three_pushed, three_running};
