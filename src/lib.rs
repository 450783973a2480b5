//! renew keeps the docker compose stacks of one host in step with a git repository.
//!
//! The modules in reading order; imports point down only (`tests/tidy.rs` holds them to it):
//!
//! - [`cli`]: one file per command, the only place that prints or picks an exit code.
//! - [`daemon`]: the scheduler's thread, the workers, hot reload, the stop.
//! - [`init`]: drafts a first configuration.
//! - [`doctor`]: checks the host.
//! - [`push`]: ships commits to hosts over mutual TLS, and takes them in there.
//! - [`control`]: the socket on which a running daemon answers and is asked.
//! - [`status`]: how everything stands, as one document.
//! - [`reconcile`]: one run of one service: fetch, resolve, observe, plan, pull, move, apply, record.
//! - [`update`]: puts a newer renew into a slot, and judges its trial.
//! - [`notices`]: tells chats, pagers, forges and commands of events.
//! - [`events`]: the one stream of events, and its readers.
//! - [`lease`]: slots in etcd or at a FleetLock server, which limit how many hosts change at once.
//! - [`docker`]: the engine's socket, the compose plugin, registries and their credentials.
//! - [`git`]: the working tree and its remote, driven through the git command.
//! - [`health`]: asks this host and its peers whether the service works there.
//! - [`state`]: what must survive a restart, written atomically under a lock.
//! - [`config`]: renew.json, from text with positions to validated types.
//! - [`problem`]: a failure as every surface shows it.
//! - [`decide`]: pure deciders: what a service needs, and when it is due.
//! - [`sys`]: the narrow door to clock, processes, files, network and environment.
//! - `secrets`: takes out of every text what must not be said.
//! - `key_text`, `text`: small tools that know nothing of renew.

#![cfg_attr(
    test,
    allow(clippy::disallowed_methods, reason = "tests lay out files as anybody would")
)]

pub mod cli;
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
#[cfg(test)]
#[path = "../tests/support/needs.rs"]
mod needs;
pub mod notices;
pub mod problem;
pub mod push;
pub mod reconcile;
mod secrets;
pub mod state;
pub mod status;
pub mod sys;
mod text;
pub mod update;

// The paths under which `tests/fuzz/parsers.rs` imports these.
#[cfg(test)]
use text::sanitize as harmless;
#[cfg(test)]
mod steady {
    pub(crate) use crate::text::normalize::normalize as steady;
}
