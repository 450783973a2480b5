//! The state that survives a restart: a record and a lock per service, and smaller files with one
//! module each. Files are replaced atomically; a `Lock` parameter proves the right to write.

pub mod anchors;
mod attempt;
mod cache;
mod checksum;
pub mod clean_tree;
pub mod commits;
mod delays;
mod dir;
pub mod event_log;
pub mod event_summary;
mod file;
#[cfg(test)]
pub(crate) mod fuzz;
pub mod history;
mod images;
pub mod known_services;
pub mod last_run;
pub mod leases;
pub mod local_work;
mod locks;
mod memory;
pub mod pass_problems;
pub mod pause;
mod projects;
pub mod pushed;
mod quarantine;
mod read_cache;
mod record;
pub mod releases;
pub mod reported;
mod secrets;
mod service_key;
pub mod silent_registries;
pub mod skipped;
mod store;
mod stored_key;
mod unchecked_images;

pub use attempt::Attempt;
pub use cache::Resolved;
pub use delays::{Awaited, Delay, DelayKey, Delays};
pub use dir::{STACKS_MAX, StateDir};
pub use history::History;
pub use images::Images;
pub use known_services::{ComposeFilesByService, FormerServices};
pub use local_work::SavedWorkEntry;
pub use locks::ServiceLock;
pub use pause::Pause;
pub use projects::{ProjectRecord, Projects, ServiceRecord, Unlike};
pub use quarantine::{Hold, Probation, Quarantine, Quarantines};
pub use record::Record;
pub use releases::Release;
pub use silent_registries::{Silence, Silences};
pub use stored_key::StoredKey;
