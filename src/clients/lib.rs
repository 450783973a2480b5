//! The clients of everything outside renew: the engine, compose, registries, git, peers and leases, and
//! the `connections` that a pass holds to them. It imports `renew_base` and `renew_core`, and knows
//! neither a stack nor a run.

#![cfg_attr(
    test,
    allow(clippy::disallowed_methods, reason = "tests lay out files as anybody would")
)]

pub mod connections;
pub mod docker;
pub mod git;
pub mod health;
pub mod lease;
pub mod wait;
