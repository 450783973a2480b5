//! renew keeps the docker compose stacks of one host in step with a git repository.
//!
//! `docs/internals/architecture.md` lists the layers. Imports only point down that list, which
//! `tests/repo/tidy/imports.rs` checks.

#![cfg_attr(
    test,
    allow(clippy::disallowed_methods, reason = "tests lay out files as anybody would")
)]

mod answers;
pub mod cli;
mod clients;
pub mod config;
pub mod control;
pub mod daemon;
pub mod decide;
pub mod docker;
pub mod doctor;
pub mod events;
#[cfg(test)]
#[path = "../tests/fuzz/mod.rs"]
mod fuzz;
pub mod git;
pub mod health;
pub mod init;
mod key_text;
pub mod lease;
mod maps;
#[cfg(test)]
#[path = "../tests/support/needs.rs"]
mod needs;
pub mod notices;
pub mod problem;
pub mod push;
pub mod reconcile;
#[cfg(test)]
#[path = "../tests/released/mod.rs"]
mod released;
mod secrets;
mod stacks;
pub mod state;
pub mod status;
pub mod sys;
mod text;
pub mod update;
mod wait;
