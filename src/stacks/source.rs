//! The git side of a pass, which is one fetch followed by a run of each chosen service.
//!
//! A pass opens the clone (`open`), locks it (`repository`), asks the remote (`fetch`) and chooses
//! the commit to deploy, called the target (`target`). It then finds the stack folders of that
//! commit (`folders`). Containers mount files from the clone, so `worktree` checks the target out
//! path by path, each path together with the service that uses it (`path_owners`).

pub mod choices;
pub mod clean_tree;
pub mod download;
mod evidence;
pub mod fetch;
pub mod folders;
pub mod formerly_tracked;
mod hand_started;
pub mod open;
mod outlines;
pub mod path_owners;
pub mod pushed;
pub mod repository;
mod start;
pub mod state_link;
pub mod target;
mod torn;
pub mod tree_diff;
pub mod unmoved;
pub mod validate;
pub mod worktree;
pub mod writable;
