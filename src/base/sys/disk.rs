//! Files and folders: paths, rights, locks, and writes that outlast a power cut.

pub mod beneath;
pub mod file_id;
pub mod files;
pub mod flush;
pub mod folders;
pub mod fs;
pub mod host_path;
pub mod in_place;
pub mod lock;
pub mod mirror;
pub mod mount_table;
pub mod open_watch;
pub mod overlay;
pub mod path;
pub mod spool;
pub mod temp;
pub mod trust;
