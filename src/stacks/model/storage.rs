//! The volumes, paths and files that a model gives its containers.

pub mod binds;
pub mod data;
pub mod given_files;
pub mod mounts;
pub mod opened;
pub mod private_paths;
