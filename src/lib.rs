//! The program renew: its commands, the daemon, and all that faces people and other hosts. It may import
//! every other crate of renew. It is a library only for `main.rs`, the tests and the benchmarks.
//!
//! `docs/internals/architecture.md` is the map of the crates and their layers.

#![cfg_attr(
    test,
    allow(clippy::disallowed_methods, reason = "tests lay out files as anybody would")
)]

pub mod cli;
pub mod control;
pub mod daemon;
pub mod doctor;
pub mod init;
pub mod notices;
pub mod push;
pub mod status;
pub mod update;
pub mod web;
