//! Follows the excuses of one container over the polls of a watch.

use std::time::Duration;

use chrono::{DateTime, Utc};

use super::readiness::Recollection;
use crate::decide::verdict::excuse::Excuse;

/// The time between two polls of the neighbours of a container that does not crash meanwhile.
const INTERVAL: Duration = Duration::from_millis(700);

/// The memory of the earlier polls of the neighbours.
#[derive(Default)]
pub(super) struct Inquiry {
    pub recollection: Recollection,
    /// The monotonic time from which the next one is due.
    next: Duration,
    /// True if a neighbour was down or not ready at the last one.
    is_open: bool,
    /// The first poll at which none was any more.
    closed_at: Option<DateTime<Utc>>,
}

impl Inquiry {
    pub fn is_due(&self, monotonic: Duration) -> bool {
        monotonic >= self.next
    }

    pub fn is_open(&self) -> bool {
        self.is_open
    }

    /// Notes a poll, with the excuse that a start would have at that time.
    pub fn note(&mut self, (monotonic, now): (Duration, DateTime<Utc>), present: Option<Excuse>) {
        self.next = monotonic + INTERVAL;
        if std::mem::replace(&mut self.is_open, present.is_some()) {
            self.closed_at = Some(now);
        }
    }

    /// The excuse of a run that `began` while a neighbour may have been unready. A job that has ended since
    /// no longer shows that.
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
            inquiry.note((Duration::ZERO, at(time)), present);
            assert!(time > 2 || inquiry.lingering(at(0)).is_none());
        }
        assert_eq!([4, 6].map(|time| inquiry.lingering(at(time))), [Some(Excuse::Doubtful), None]);
    }
}
