//! The engine's socket, the compose plugin, registries and their credentials.

pub mod compose;
pub mod compose_process;
pub mod context;
pub mod credentials;
pub mod digest;
pub mod dockerfile;
pub mod engine;
pub(crate) mod login;
pub mod mounted_folders;
pub mod own_container;
pub mod reference;
pub mod registry;
pub mod swarm;
pub mod temporary_name;
pub mod unmounted;

mod problems;
