//! The working tree and its remote, driven through the git command. Runs as the owner of the tree,
//! never asks a question, and never runs `git clean`.
//!
//! [`Git`] is the handle: it runs commands and reads objects. Every other operation is a function
//! of its topic's module. A pass uses [`position`], [`fetch`], [`tree`], [`differences`] and
//! [`checkout`], in this order.

mod command;
mod discovery;
pub mod fast_forward;
mod flush;
#[cfg(test)]
pub(crate) mod fuzz;
mod handle;
pub mod locks;
pub(crate) mod objects;
mod open;
pub(crate) mod push;
pub(crate) mod remote;
pub mod repair;
pub mod settings;
mod signing;
mod submodules;
pub(crate) mod worktree;

pub(crate) use command::DOWNLOAD_MAX;
pub use handle::Git;
pub use objects::listing::{EntryKind, Listing, TreeEntry};
pub use objects::names::is_plain;
pub use objects::tracked::Tracked;
pub use objects::{Blob, Commit, tracked, tree};
pub use open::open;
pub use push::{blank, incoming, outgoing};
pub use remote::access::CredentialFiles;
pub use remote::clone::CloneSource;
pub use remote::fetch::{FetchOutcome, RemotePreview};
pub use remote::login::quoted;
pub use remote::{access, clone, fetch, host_keys, tags};
pub use signing::trust::AllowedSigners;
pub(crate) use worktree::moves::Written;
pub use worktree::moves::{Move, Moves};
pub use worktree::position::TreePosition;
pub use worktree::stash::{LocalWork, SavedWork};
pub use worktree::unsupported::{POINTER_BYTES_MAX, Unsupported, is_pointer};
pub use worktree::{
    checkout, differences, filtered, fingerprint, in_the_way, lfs, partial_checkout, position,
    saved, sparse, stash, status, worktree_hash,
};

pub use crate::secrets::hide_credentials as redact;
