//! The files that make a change wait or stay behind: compose files, mounted files and encrypted ones.

pub mod encrypted_env;
pub mod encrypted_files;
pub(super) mod lacking_files;
pub(super) mod missing_file;
pub mod shared_files;
pub mod stack_files;
pub mod written_files;
