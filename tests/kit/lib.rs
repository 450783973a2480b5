//! What the tests of all crates share. It imports no crate of renew, and only tests import it.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::disallowed_methods,
    reason = "tests use files and clocks directly, and fail by panicking"
)]

pub mod fake_http;
pub mod needs;
pub mod random;

use std::time::{Duration, Instant};

/// Polls until `probe` finds something. A unit test waits only in this way: for a condition, with a
/// bound that no busy machine reaches.
///
/// # Panics
/// If the bound is reached.
#[track_caller]
pub fn wait_for<T>(what: &str, mut probe: impl FnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(found) = probe() {
            return found;
        }
        assert!(began.elapsed() < Duration::from_secs(120), "waited in vain for {what}");
        std::thread::sleep(Duration::from_millis(2));
    }
}
