//! Exponential back-off: the growing delay before something that failed is tried again.

use chrono::TimeDelta;

/// A delay that doubles with each failure, up to a limit.
#[derive(Debug, Clone, Copy)]
pub struct Backoff {
    /// The number of consecutive failures that cause no delay.
    pub free: u32,
    /// The first delay.
    pub first: TimeDelta,
    /// The longest delay.
    pub longest: TimeDelta,
}

/// For a change whose cause of failure may pass. The current release runs meanwhile.
pub const CHANGE: Backoff =
    Backoff { free: 0, first: TimeDelta::minutes(1), longest: TimeDelta::hours(1) };

/// For starting a container or pulling an image. A service may be down meanwhile, so the first
/// retry is immediate and the limit is as low as kubelet's (`MaxContainerBackOff` and
/// `maxImageBackOff` in pkg/kubelet/kubelet.go).
pub const HEAL: Backoff =
    Backoff { free: 1, first: TimeDelta::minutes(1), longest: TimeDelta::minutes(5) };

/// For the runs that are woken because somebody stops or removes the same container again and
/// again. A person is not held up, but a rival program gets no endless fight.
pub const DISTURBANCE: Backoff =
    Backoff { free: 30, first: TimeDelta::seconds(1), longest: TimeDelta::minutes(5) };

/// For a registry that timed out. The limit is the daemon's usual interval between two lookups
/// (`image_check_every`).
pub const REGISTRY: Backoff =
    Backoff { free: 0, first: TimeDelta::minutes(1), longest: TimeDelta::minutes(10) };

/// For the download of a commit. Each try begins from nothing, which is costly on a metered link.
pub const DOWNLOAD: Backoff =
    Backoff { free: 1, first: TimeDelta::minutes(5), longest: TimeDelta::hours(1) };

/// For an image that the registry announces but does not deliver. A cache may lag behind for
/// minutes, or forever.
pub const STALE: Backoff =
    Backoff { free: 0, first: TimeDelta::minutes(10), longest: TimeDelta::days(1) };

/// For an internal service of the daemon that crashed.
pub const RESTART: Backoff =
    Backoff { free: 0, first: TimeDelta::seconds(5), longest: TimeDelta::minutes(5) };

/// For the helper that updates renew's container. A kill may have cut the first one off.
pub const HELPER: Backoff =
    Backoff { free: 1, first: TimeDelta::minutes(1), longest: TimeDelta::hours(1) };

impl Backoff {
    /// The delay after this many consecutive failures.
    pub fn after(&self, failures: u32) -> TimeDelta {
        let Some(doublings) = failures.checked_sub(self.free + 1) else {
            return TimeDelta::zero();
        };
        let pause = self.first.checked_mul(1 << doublings.min(16));
        pause.map_or(self.longest, |pause| pause.min(self.longest))
    }
}

#[cfg(test)]
mod tests {
    use super::{CHANGE, HEAL};

    #[test]
    fn pauses_double_up_to_a_limit() {
        let minutes = |one: super::Backoff, tries: &[u32]| -> Vec<i64> {
            tries.iter().map(|failures| one.after(*failures).num_minutes()).collect()
        };
        assert_eq!(minutes(CHANGE, &[0, 1, 2, 3, 6, 7, 8, u32::MAX]), [0, 1, 2, 4, 32, 60, 60, 60]);
        assert_eq!(minutes(HEAL, &[0, 1, 2, 3, 4, 5, 6, u32::MAX]), [0, 0, 1, 2, 4, 5, 5, 5]);
    }
}
