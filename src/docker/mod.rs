//! The engine's socket, the compose plugin, registries and their credentials.

pub mod compose;
pub mod compose_process;
pub mod context;
pub mod credentials;
pub mod digest;
pub(crate) mod dockerfile;
pub mod engine;
pub(crate) mod login;
pub(crate) mod own_container;
pub mod reference;
pub mod registry;
pub mod swarm;
pub mod temporary_name;
pub(crate) mod unmounted;

pub use crate::text::dotenv;

#[cfg(test)]
pub(crate) mod fuzz;
mod problems;
