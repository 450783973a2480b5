//! Limits the pulls that this process has in progress. The runs of several services pull at the
//! same time, and share the network and the disk: two images that each fit may fill the disk
//! together. So each pull needs a permit first.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use renew_base::sys::threads::mutex::locked;

/// The most pulls at once. The engine downloads only three layers at a time (dockerd's
/// `--max-concurrent-downloads`). The limit is higher so that a few hanging pulls block nobody.
const PULLS_MAX: usize = 8;

/// The images being pulled, each with the bytes that it may still add to the disk.
static PULLING: Mutex<Vec<(String, u64)>> = Mutex::new(Vec::new());
/// The bytes that all pulls have downloaded. While it grows, a pull without progress may only be
/// waiting for its turn in the engine.
static DOWNLOADS: AtomicU64 = AtomicU64::new(0);

/// The permission to pull one image. Dropping it frees the permit.
pub(super) struct PullPermit(String);

impl PullPermit {
    /// Takes a permit, unless all are taken, the image is being pulled already, or the pulls
    /// together would need more than `spare_bytes`.
    pub fn take(image: &str, size_bytes: u64, spare_bytes: u64) -> Option<PullPermit> {
        let mut pulling = locked(&PULLING);
        let together = pulling.iter().map(|pull| pull.1).fold(size_bytes, u64::saturating_add);
        // A pull that is alone always gets its permit. The check of the disk space judges it later.
        let fits = pulling.is_empty() || together <= spare_bytes;
        if !fits || pulling.len() >= PULLS_MAX || pulling.iter().any(|pull| pull.0 == image) {
            return None;
        }
        pulling.push((image.to_owned(), size_bytes));
        Some(PullPermit(image.to_owned()))
    }
}

impl Drop for PullPermit {
    fn drop(&mut self) {
        locked(&PULLING).retain(|(image, _)| *image != self.0);
    }
}

/// Adds newly downloaded bytes to the count of all pulls, and returns that count. It may wrap.
pub(super) fn count_download(bytes: u64) -> u64 {
    DOWNLOADS.fetch_add(bytes, Ordering::Relaxed).wrapping_add(bytes)
}

#[cfg(test)]
mod tests {
    use super::{PULLS_MAX, PullPermit};

    #[test]
    fn pulls_are_limited_in_number_and_size() {
        let first = PullPermit::take("a", 60, 50).expect("alone, it has its own check");
        assert!(PullPermit::take("a", 0, 100).is_none(), "the same image");
        assert!(PullPermit::take("b", 41, 100).is_none(), "too large together");
        assert!(PullPermit::take("b", 40, 100).is_some());
        drop(first);
        let all: Vec<_> =
            (0..99).filter_map(|n| PullPermit::take(&n.to_string(), 1, 100)).collect();
        assert_eq!(all.len(), PULLS_MAX);
    }
}
