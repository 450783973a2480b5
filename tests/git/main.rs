//! Git stories: the library and `renew sync`, against the real git command and real repositories
//! below a temporary folder. Nothing here reaches beyond the loopback interface.

#![allow(clippy::disallowed_methods, reason = "a test is not the product: it lays out files")]
#![allow(
    clippy::expect_used,
    clippy::unwrap_used,
    clippy::panic,
    reason = "a test says no by panicking"
)]

mod cloning;
mod cut_off;
mod damaged;
mod differing;
mod fetching;
mod following;
mod headers;
mod in_the_way;
mod init;
mod locked;
mod looking;
#[path = "../support/needs.rs"]
mod needs;
mod owners;
mod reduced;
mod saving;
mod signed;
mod ssh;
mod standing;
mod submodules;
mod sync;
mod tokens;
mod web;
mod world;
