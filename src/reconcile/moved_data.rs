//! Data whose place has changed, and where an earlier release finds it in a rollback.

pub(crate) mod move_over;
pub(crate) mod moves;
