//! Remembers, over the polls of a watch, whether the neighbours of one container were ready.
//!
//! A neighbour that is down or not ready excuses a crash. But if `web` crashes because of a
//! migration job, that job may have ended by the time renew sees the crash, and only this memory
//! still knows of it. The memory also spaces out the polls of the neighbours, which take many
//! requests.

use std::time::Duration;

use chrono::{DateTime, Utc};

use super::readiness::ReadinessHistory;
use crate::decide::verdict::excuse::Excuse;

/// The time between two polls of the neighbours of a container that does not crash meanwhile.
const INTERVAL: Duration = Duration::from_millis(700);

/// The memory of the earlier polls of the neighbours.
#[derive(Default)]
pub(super) struct Inquiry {
    pub recollection: ReadinessHistory,
    /// The monotonic time from which the next poll is due.
    next: Duration,
    /// True if a neighbour was down or not ready at the last poll.
    is_open: bool,
    /// The time of the latest poll whose predecessor found such a neighbour. Up to then a neighbour
    /// may have been unready.
    closed_at: Option<DateTime<Utc>>,
}

impl Inquiry {
    pub fn is_due(&self, monotonic: Duration) -> bool {
        monotonic >= self.next
    }

    pub fn is_open(&self) -> bool {
        self.is_open
    }

    /// Notes a poll. `present` is the excuse that the container would have if it started and failed
    /// at this moment.
    pub fn note(&mut self, monotonic: Duration, now: DateTime<Utc>, present: Option<Excuse>) {
        self.next = monotonic + INTERVAL;
        if std::mem::replace(&mut self.is_open, present.is_some()) {
            self.closed_at = Some(now);
        }
    }

    /// The weak excuse of a container that `began` to run while a neighbour may have been unready.
    /// A job that has ended since no longer gives an excuse of its own.
    pub fn lingering(&self, began: DateTime<Utc>) -> Option<Excuse> {
        (Some(began) < self.closed_at).then_some(Excuse::Doubtful)
    }
}

#[cfg(test)]
mod tests {
    use chrono::TimeDelta;

    use super::{DateTime, Duration, Excuse, Inquiry};

    #[test]
    fn an_excuse_lasts_until_a_look_finds_none() {
        let at = |seconds| DateTime::UNIX_EPOCH + TimeDelta::seconds(seconds);
        let mut inquiry = Inquiry::default();
        for (time, present) in [(1, None), (2, Some(Excuse::Unready)), (5, None), (9, None)] {
            inquiry.note(Duration::ZERO, at(time), present);
            assert!(time > 2 || inquiry.lingering(at(0)).is_none());
        }
        assert_eq!([4, 6].map(|time| inquiry.lingering(at(time))), [Some(Excuse::Doubtful), None]);
    }
}
