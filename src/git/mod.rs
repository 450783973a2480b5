//! The working tree and its remote, driven through the git command. Runs as the owner of the tree,
//! never asks a question, and never runs `git clean`.
//!
//! [`Git`] is the handle: it runs commands and reads objects. Every other operation is a function
//! of its topic's module. A pass uses [`position`], [`fetch`], [`tree`], [`differences`] and
//! [`checkout`], in this order.

pub mod access;
mod attributes;
pub mod blank;
pub(crate) mod ceding;
pub mod checkout;
pub mod clone;
mod command;
pub mod differences;
mod discovery;
pub(crate) mod ending;
pub mod fast_forward;
pub mod fetch;
pub mod filtered;
pub mod fingerprint;
mod flush;
#[cfg(test)]
pub(crate) mod fuzz;
mod handle;
pub mod host_keys;
pub mod in_the_way;
pub mod incoming;
mod index;
pub mod lfs;
mod listing;
pub mod locks;
mod login;
mod moves;
mod names;
pub(crate) mod object_format;
mod objects;
mod open;
pub mod outgoing;
mod ownership;
mod packs;
pub mod partial_checkout;
mod permissions;
pub mod position;
mod promisor;
mod remote_url;
pub mod repair;
pub mod saved;
pub mod settings;
mod signature;
pub mod sparse;
pub mod stash;
pub mod status;
mod submodules;
pub mod tags;
mod temp_dir;
pub(crate) mod torn;
pub mod tracked;
pub mod tree;
mod trust;
pub(crate) mod unreachable;
mod unsupported;
pub(crate) mod web;
pub mod worktree_hash;
pub(crate) mod write_out;
pub(crate) mod written;

pub use access::CredentialFiles;
pub use clone::CloneSource;
pub(crate) use command::DOWNLOAD_MAX;
pub use fetch::{FetchOutcome, RemotePreview};
pub use handle::Git;
pub use listing::{EntryKind, Listing, TreeEntry};
pub use login::quoted;
pub(crate) use moves::Written;
pub use moves::{Move, Moves};
pub use names::is_plain;
pub use objects::{Blob, Commit};
pub use open::open;
pub use position::TreePosition;
pub use stash::{LocalWork, SavedWork};
pub use tracked::Tracked;
pub use trust::AllowedSigners;
pub use unsupported::{POINTER_BYTES_MAX, Unsupported, is_pointer};

pub use crate::secrets::hide_credentials as redact;
