//! How the state is stored: the directory, atomic files with their checksums, and the locks.

pub(super) mod checksum;
pub(super) mod dir;
pub(super) mod file;
pub(super) mod locks;
pub(super) mod read_cache;
pub(super) mod service_key;
pub(super) mod store;
pub(super) mod stored_key;
