//! Submodules, whose files count as part of the tree that names them. Each has a *store*: its git
//! directory, in the place where `git submodule` keeps it.

pub(super) mod connected;
pub mod fetch;
pub mod gitmodules;
pub(super) mod updates;
