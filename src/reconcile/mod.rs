//! One run of one service: fetch, resolve, observe, plan, pull, move the files, apply, verify,
//! record. Knows nothing of the daemon; only `apply` changes containers.

mod apply;
mod clients;
#[cfg(test)]
pub(crate) mod fuzz;
mod handover;
mod images;
mod model;
mod observe;
mod operator;
mod pass;
mod preflight;
mod record;
mod report;
mod resolve;
mod run;
mod source;
mod stack;
mod takeover;
mod verify;

pub use clients::process_cache::ProcessCache;
pub use clients::{Clients, DockerPlace, EngineAddress};
pub use images::disk_space::bytes;
pub use observe::incidents::{Finding, Happened, inquire};
pub use operator::accept::Accepted;
pub use operator::{retry, rollback};
pub use pass::{Order, Restart, Synced, accept, plan, sync};
pub use report::{Commits, Gate, Outcome, Report, ServiceReport, WHY};
pub use resolve::short;
pub use run::pause::in_words as pause_in_words;
pub use source::target::incoming_config;
pub use stack::containment::{asked_for, covers};
