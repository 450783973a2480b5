//! Pure decisions, from values to values. Nothing here uses a file, process, network, thread or
//! clock, so every decision can be replayed in a test.

pub mod answers;
pub mod closure;
pub mod duration;
pub mod effective_version;
pub mod failure;
pub mod gate;
pub mod handover;
pub mod named;
pub mod needs;
pub mod next_command;
pub mod outcome;
pub mod plan;
pub mod proxy_programs;
pub mod quarantine;
pub mod repeat;
pub mod rollback;
pub mod served;
pub mod settings;
pub mod sites;
pub mod snapshots;
pub mod tag_order;
pub mod timing;
pub mod verdict;
pub mod version;
pub mod waves;
