//! The state that survives a restart: a record and a lock per service, and smaller files with one
//! module each. Files are replaced atomically; a `Lock` parameter proves the right to write.

pub mod cache;
pub mod containers;
pub mod events;
pub mod history;
pub mod host_files;
pub mod images;
pub mod known_services;
pub mod leases;
pub mod outdated;
pub mod pause;
pub mod record;
pub mod releases;
pub mod repository;
pub mod runs;
pub mod self_update;
pub mod sites;
pub mod snapshots;
mod storage;
mod stored;

pub use cache::input_set::InputSet;
pub use cache::{Resolved, UnsetVariable};
pub use history::History;
pub use images::Images;
pub use images::PulledTag;
pub use images::builds::{BaseImages, BuildParts, BuiltImage, Recipe};
pub use images::seen_tags::SeenTag;
pub use images::silent_registries::{Silence, Silences};
pub use known_services::FormerServices;
pub use pause::Pause;
pub use record::Record;
pub use record::attempt::Attempt;
pub use record::delays::{Awaited, Delay, DelayKey, Delays};
pub use record::left_down::LeftDown;
pub use record::order::{OrderStage, RollbackOrder, Standing};
pub use record::projects::keep_networks;
pub use record::projects::{Listened, ProjectRecord, Projects, ServiceRecord, Unlike};
pub use record::quarantine::{Forward, Hold, Probation, Quarantine, Quarantines};
pub use releases::Release;
pub use repository::local_work::SavedWorkEntry;
pub use snapshots::{CopyStage, DataCopy, DataRecord};
pub use storage::dir::{STACKS_MAX, StateDir};
pub use storage::locks::ServiceLock;
pub use storage::store::Loaded;
pub use storage::stored_key::StoredKey;
pub use stored::copies::cancel_unbegun_restore;
