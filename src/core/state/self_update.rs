//! The versions of renew that a self-update has installed, the helper that updates renew's container,
//! and the copy of the state from before either.

pub mod backup;
pub mod helper;
pub mod slot_dir;
pub mod slots;
