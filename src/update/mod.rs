//! Self-update: finds a newer renew, puts it into a slot, and judges its trial. Never writes the
//! binary of the package, and touches no container.
//!
//! In reading order: [`process`] tells how this process was started; [`start`] keeps the books for
//! the launcher; [`trial`] collects the proof; `versions`, `download`, `cargo` and `self_test` get a
//! binary; `updater` puts these steps in sequence, and [`poller`] decides when.

pub mod cargo;
pub mod download;
pub mod poller;
pub mod process;
mod self_test;
pub mod start;
#[cfg(test)]
mod tests;
pub mod trial;
mod updater;
pub mod versions;

pub use updater::Updater;
