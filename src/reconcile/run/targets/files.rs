//! How files affect the target of a run: which compose files and mounted files stay behind git
//! while a change waits, and which files (encrypted, missing, or written on the host) stand in the
//! way of a change.

pub mod encrypted_env;
pub mod encrypted_files;
pub mod git_wins;
pub(super) mod lacking_files;
pub(super) mod missing_file;
pub mod reloading;
pub mod shared_files;
pub mod stack_files;
pub mod written_files;
