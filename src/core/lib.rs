//! What renew decides and remembers: pure decisions, the configuration, the state, and the events and
//! answers that are read from it. It imports only `renew_base`, so it asks neither docker nor git.

#![cfg_attr(
    test,
    allow(clippy::disallowed_methods, reason = "tests lay out files as anybody would")
)]

pub mod answers;
pub mod config;
pub mod decide;
pub mod events;
pub mod state;
