//! Files and folders: paths, rights, locks, and writes that outlast a power cut.

pub mod beneath;
pub mod files;
pub(crate) mod flush;
pub(crate) mod folders;
pub mod fs;
pub(crate) mod host_path;
pub mod in_place;
pub mod lock;
pub(crate) mod mirror;
pub(crate) mod mount_table;
pub mod open_watch;
pub mod path;
pub mod spool;
pub mod temp;
pub mod trust;
