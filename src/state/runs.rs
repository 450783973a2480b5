//! When runs took place, how they ended, and how far the current one has come.

pub mod anchors;
pub(crate) mod compared;
pub mod last_run;
pub mod pass_problems;
pub(crate) mod running_build;
pub(crate) mod running_change;
pub mod skipped;
pub(crate) mod wanted_rollback;
