//! `make upgrades` and `make released-state`: the tests that run the binaries of released commits.

#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::print_stderr,
    clippy::disallowed_methods,
    reason = "tests drive processes and clocks directly, and fail by panicking"
)]

#[path = "../../support/lost.rs"]
mod lost;
#[allow(dead_code, reason = "other test executables use the rest")]
#[path = "../self_update/site.rs"]
mod site;
#[allow(dead_code, unused_imports, reason = "other test executables use the rest")]
#[path = "../../support/mod.rs"]
mod support;

mod defaults;
mod host;
mod recording;
mod release;
mod trial;
mod upgrade;
