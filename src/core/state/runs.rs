//! When runs took place, how they ended, and how far the current one has come.

pub mod anchors;
pub mod compared;
pub mod last_run;
pub mod pass_problems;
pub mod running_build;
pub mod running_change;
pub mod skipped;
pub mod wanted_rollback;
