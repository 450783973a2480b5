//! Reads from a resolved stack the volumes, host paths and files that its containers get. renew
//! uses them to notice changed files and to protect the data that containers write.

pub mod binds;
pub mod data;
pub mod decrypted;
pub mod given_files;
pub mod mounts;
pub mod private_paths;
