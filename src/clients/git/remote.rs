//! The remote: its address and credentials, cloning and fetching.

pub mod access;
pub mod clone;
pub mod fetch;
pub mod host_keys;
pub(super) mod login;
pub(super) mod permissions;
pub(super) mod promisor;
pub mod remote_url;
pub mod tags;
pub mod unreachable;
pub mod web;
