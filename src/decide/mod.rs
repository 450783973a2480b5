//! Pure decisions, from values to values. Nothing here uses a file, process, network, thread or
//! clock, so every decision can be replayed in a test.

pub(crate) mod answers;
pub mod backoff;
pub(crate) mod closure;
pub(crate) mod data;
pub mod debounce;
pub mod duration;
pub(crate) mod failure;
pub mod gate;
pub mod handover;
pub(crate) mod in_force;
pub(crate) mod named;
pub(crate) mod needs;
pub mod outcome;
pub mod plan;
pub mod quarantine;
pub mod repeat;
pub(crate) mod restarts;
pub(crate) mod rollback;
pub mod schedule;
pub mod scheduler;
pub(crate) mod served;
pub(crate) mod settings;
pub mod supervisor;
pub(crate) mod verdict;
pub(crate) mod version;
pub mod waves;
pub(crate) mod way_on;
pub mod window;
