//! The working tree: how it differs from a commit, and moving it to another without losing local work.

pub mod checkout;
mod closed_files;
pub(crate) mod comparison;
pub mod differences;
pub(crate) mod exclude;
pub mod filtered;
pub mod fingerprint;
pub mod in_the_way;
pub(super) mod index;
pub mod lfs;
pub(super) mod moves;
pub(super) mod ownership;
pub mod partial_checkout;
pub mod position;
pub mod saved;
pub mod sparse;
pub mod stash;
pub mod status;
pub(crate) mod torn;
pub(super) mod unsupported;
pub(crate) mod untracking;
pub mod worktree_hash;
pub(crate) mod written;
