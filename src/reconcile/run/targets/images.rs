//! Which image a compose service is to run when its reference alone does not say: a tag such as
//! `db:latest` may have moved to an image that waits, has failed or was not pulled.

pub(super) mod mounted_images;
pub mod start_outage;
pub mod suppliers;
pub mod tags;
pub(super) mod unpulled;
pub mod untracked;
