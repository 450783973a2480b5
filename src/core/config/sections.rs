//! The objects of renew.json, one file each: their validated types, and their reading from the document.

pub(super) mod acknowledge;
pub(super) mod host;
pub(super) mod lease;
pub(super) mod listen;
pub mod notify;
pub(super) mod policy;
pub(super) mod push;
pub(super) mod schedule;
pub(super) mod self_update;
pub(super) mod service;
pub(super) mod snapshot;
pub(super) mod stack;
pub(super) mod verify;
pub(super) mod web;
