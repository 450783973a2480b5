//! The git side of a pass: the repository, the target commit and the working tree.

pub(crate) mod choices;
pub mod clean_tree;
pub(crate) mod download;
mod evidence;
pub mod fetch;
pub mod folders;
pub mod formerly_tracked;
pub mod open;
mod outlines;
pub mod path_owners;
pub mod pushed;
pub mod repository;
pub mod target;
mod torn;
pub mod tree_diff;
pub mod unmoved;
pub mod validate;
pub mod worktree;
pub mod writable;
