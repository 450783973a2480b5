//! Which image a tag stands for in a run, while changes wait or the tag has moved.

pub(super) mod mounted_images;
pub mod start_outage;
pub mod tags;
pub(super) mod unpulled;
