//! The state that survives a restart: a record and a lock per service, and smaller files with one
//! module each. Files are replaced atomically; a `Lock` parameter proves the right to write.

pub(crate) mod cache;
pub(crate) mod containers;
pub(crate) mod events;
#[cfg(test)]
pub(crate) mod fuzz;
pub mod history;
pub(crate) mod host_files;
pub(crate) mod images;
pub mod known_services;
pub mod leases;
pub(crate) mod outdated;
pub mod pause;
pub(crate) mod record;
pub mod releases;
pub(crate) mod repository;
pub(crate) mod runs;
pub(crate) mod self_update;
pub(crate) mod sites;
pub(crate) mod snapshots;
mod storage;

pub use cache::footprint::Footprint;
pub use cache::{Resolved, UnsetVariable};
pub use events::{event_log, event_summary, reported};
pub use history::History;
pub(crate) use images::PulledTag;
pub use images::builds::{BaseImages, BuildParts, BuiltImage, Recipe};
pub use images::seen_tags::SeenTag;
pub use images::silent_registries::{Silence, Silences};
pub use images::{Images, silent_registries};
pub use known_services::{ComposeFilesByService, FormerServices};
pub use pause::Pause;
pub use record::Record;
pub use record::attempt::Attempt;
pub use record::delays::{Awaited, Delay, DelayKey, Delays};
pub use record::left_down::LeftDown;
pub(crate) use record::order::{OrderStage, RollbackOrder, Standing};
pub use record::projects::{Listened, ProjectRecord, Projects, ServiceRecord, Unlike};
pub(crate) use record::projects::{is_network, keep_networks};
pub use record::quarantine::{Forward, Hold, Probation, Quarantine, Quarantines};
pub use releases::Release;
pub use repository::local_work::SavedWorkEntry;
pub use repository::{clean_tree, commits, local_work, pushed};
pub use runs::{anchors, last_run, pass_problems, skipped};
pub use self_update::{backup, slot_dir, slots};
pub use snapshots::{CopyStage, DataCopy, DataRecord};
pub use storage::dir::{STACKS_MAX, StateDir};
pub use storage::locks::ServiceLock;
pub(crate) use storage::store::Loaded;
pub use storage::stored_key::StoredKey;
