//! The git side of a pass: the repository, the target commit and the working tree.

pub mod clean_tree;
pub mod fetch;
pub mod folders;
pub mod open;
mod outlines;
pub mod path_owners;
pub mod pushed;
pub mod repository;
pub mod target;
pub mod unmoved;
pub mod validate;
pub mod worktree;
