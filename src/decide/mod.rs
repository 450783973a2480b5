//! Pure decisions, from values to values. Nothing here uses a file, process, network, thread or
//! clock, so every decision can be replayed in a test.

pub(crate) mod answers;
pub(crate) mod closure;
pub mod duration;
pub(crate) mod effective_version;
pub(crate) mod failure;
pub mod gate;
pub mod handover;
pub(crate) mod named;
pub(crate) mod needs;
pub(crate) mod next_command;
pub mod outcome;
pub mod plan;
pub(crate) mod proxy_programs;
pub mod quarantine;
pub mod repeat;
pub(crate) mod rollback;
pub(crate) mod served;
pub(crate) mod settings;
pub(crate) mod sites;
pub(crate) mod snapshots;
pub(crate) mod tag_order;
pub(crate) mod timing;
pub(crate) mod verdict;
pub(crate) mod version;
pub mod waves;

pub use timing::{backoff, debounce, schedule, scheduler, supervisor, window};
