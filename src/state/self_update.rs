//! The versions of renew that a self-update has installed, and the copy of the state from before it.

pub mod backup;
pub mod slot_dir;
pub mod slots;
