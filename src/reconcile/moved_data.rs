//! Keeps track of data whose place changes with a deployment, so that a rollback does not start the
//! earlier release on an empty or abandoned folder.
//!
//! `moves` covers a mount that gets a new source in git. `move_over` covers a whole stack that
//! comes over from another directory. Both look at the folders just before a change creates
//! containers, since the new version may write there afterwards.

pub(crate) mod move_over;
pub(crate) mod moves;
