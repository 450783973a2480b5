//! The time at which a running child is ended. Its [`Progress`] moves that time.

use std::time::{Duration, Instant};

use super::job::{Job, Progress};

/// The time between two polls of the progress. Most children end before the first.
const POLL_EVERY: Duration = Duration::from_millis(500);

pub(super) struct Deadline<'j> {
    /// The time limit that a message names.
    pub missed: Duration,
    end: Instant,
    began: Instant,
    without_progress: Duration,
    progress: Option<&'j Progress>,
    /// The time of the last poll, and the size that it found.
    last_poll: (Instant, Option<u64>),
}

impl<'j> Deadline<'j> {
    pub fn of(job: &'j Job, now: Instant) -> Deadline<'j> {
        Deadline {
            missed: job.deadline,
            end: now + job.deadline,
            began: now,
            without_progress: job.deadline,
            progress: job.progress.as_ref().filter(|progress| progress.limit > job.deadline),
            last_poll: (now, None),
        }
    }

    /// Sets an end that no progress moves.
    pub fn fix_at(&mut self, end: Instant) {
        (self.end, self.progress) = (end, None);
    }

    pub fn has_passed(&mut self, now: Instant) -> bool {
        let (polled_at, before) = self.last_poll;
        if let Some(progress) = self.progress.filter(|_| now >= polled_at + POLL_EVERY) {
            let bytes = progress.bytes();
            self.last_poll = (now, Some(bytes));
            if before.is_some_and(|before| before != bytes) {
                self.end = now + self.without_progress;
            }
            if now >= self.began + progress.limit {
                self.missed = progress.limit;
                return true;
            }
        }
        now > self.end
    }
}
