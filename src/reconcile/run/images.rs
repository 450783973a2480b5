//! The build and pull steps of a run, which get the images of a plan onto the host before any
//! container stops, and the care for the old images that a rollback needs.

pub mod builds;
pub mod meanwhile;
pub mod old_images;
pub mod pull;
pub mod pull_jobs;
pub mod skipped_updates;
