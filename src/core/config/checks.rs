//! Checks of a configuration that has been read: across services, against the disk, and for risks.

pub(super) mod cross_checks;
pub mod disk;
pub mod outline;
pub(super) mod peers;
pub mod risks;
pub(super) mod windows;
