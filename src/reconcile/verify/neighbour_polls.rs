//! Remembers, over the polls of a watch, whether the neighbours of one container were ready.
//!
//! A neighbour that is down or not ready excuses a crash. But if `web` crashes because of a
//! migration job, that job may have ended by the time renew sees the crash, and only this memory
//! still knows of it. The memory also spaces out the polls of the neighbours, which take many
//! requests.

use std::time::Duration;

use chrono::{DateTime, Utc};

use super::readiness::ReadinessHistory;
use renew_core::decide::verdict::excuse::Excuse;

/// The time between two polls of the neighbours of a container that does not crash meanwhile.
const INTERVAL: Duration = Duration::from_millis(700);

#[derive(Default)]
pub(super) struct NeighbourPolls {
    pub readiness: ReadinessHistory,
    /// A monotonic time.
    next_due: Duration,
    /// True if a neighbour was down or not ready at the last poll.
    has_unready: bool,
    /// The time of the latest poll whose predecessor found such a neighbour. Up to then a neighbour
    /// may have been unready.
    unready_until: Option<DateTime<Utc>>,
}

impl NeighbourPolls {
    pub fn is_due(&self, monotonic: Duration) -> bool {
        monotonic >= self.next_due
    }

    pub fn has_unready(&self) -> bool {
        self.has_unready
    }

    /// Notes a poll, with the excuse that the container would have if it started and failed at this
    /// moment.
    pub fn note(
        &mut self,
        monotonic: Duration,
        now: DateTime<Utc>,
        present_excuse: Option<Excuse>,
    ) {
        self.next_due = monotonic + INTERVAL;
        if std::mem::replace(&mut self.has_unready, present_excuse.is_some()) {
            self.unready_until = Some(now);
        }
    }

    /// The weak excuse of a container that `began` to run while a neighbour may have been unready.
    /// A job that has ended since no longer gives an excuse of its own.
    pub fn lingering(&self, began: DateTime<Utc>) -> Option<Excuse> {
        (Some(began) < self.unready_until).then_some(Excuse::Doubtful)
    }
}

#[cfg(test)]
mod tests {
    use chrono::TimeDelta;

    use super::{DateTime, Duration, Excuse, NeighbourPolls};

    #[test]
    fn an_excuse_lasts_until_a_look_finds_none() {
        let at = |seconds| DateTime::UNIX_EPOCH + TimeDelta::seconds(seconds);
        let mut polls = NeighbourPolls::default();
        for (time, present_excuse) in [(1, None), (2, Some(Excuse::Unready)), (5, None), (9, None)]
        {
            polls.note(Duration::ZERO, at(time), present_excuse);
            assert!(time > 2 || polls.lingering(at(0)).is_none());
        }
        assert_eq!([4, 6].map(|time| polls.lingering(at(time))), [Some(Excuse::Doubtful), None]);
    }
}
