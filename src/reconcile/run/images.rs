//! The build and pull steps of a run, and the images that its way back needs.

pub mod builds;
pub mod meanwhile;
pub mod old_images;
pub mod pull;
pub mod pull_jobs;
pub mod skipped_updates;
