//! The working tree and its remote, driven through the git command. Runs as the owner of the tree,
//! never asks a question, and never runs `git clean`.
//!
//! [`Git`] is the handle: it runs commands and reads objects. Every other operation is a function
//! of its topic's module. A pass uses [`worktree::position`], [`remote::fetch`], [`objects::tree`],
//! [`worktree::differences`] and [`worktree::checkout`], in this order.

mod command;
mod discovery;
pub mod fast_forward;
mod flush;
mod handle;
pub mod locks;
pub mod objects;
mod open;
pub mod push;
pub mod remote;
pub mod repair;
pub mod settings;
pub mod signing;
pub mod submodules;
pub mod worktree;

pub use command::DOWNLOAD_MAX;
pub use handle::Git;
pub use objects::listing::{EntryKind, Listing, TreeEntry};
pub use objects::tracked::Tracked;
pub use objects::{Blob, Commit};
pub use open::open;
pub use remote::access::CredentialFiles;
pub use remote::clone::CloneSource;
pub use remote::fetch::{FetchOutcome, RemotePreview};
pub use signing::trust::AllowedSigners;
pub use worktree::moves::Written;
pub use worktree::moves::{Move, Moves};
pub use worktree::position::TreePosition;
pub use worktree::stash::{LocalWork, SavedWork};
pub use worktree::unsupported::{POINTER_BYTES_MAX, Unsupported, is_pointer};

pub use renew_base::secrets::hide_credentials as redact;
