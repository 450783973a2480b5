//! The working tree: how it differs from a commit, and moving it to another without losing local work.

mod bulk;
pub mod checkout;
mod closed_files;
pub mod comparison;
pub mod differences;
pub mod exclude;
pub mod filtered;
pub mod fingerprint;
pub mod in_the_way;
pub mod index;
pub mod lfs;
pub mod memo;
pub mod moves;
pub(super) mod ownership;
pub mod partial_checkout;
pub mod position;
pub mod saved;
pub mod sparse;
pub mod stash;
pub mod status;
pub mod torn;
pub(super) mod unsupported;
pub mod untracking;
pub mod worktree_hash;
pub mod written;
