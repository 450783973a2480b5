//! The times of a job: when it is due, and when it has missed them for too long. Reads neither the
//! clock nor the time zone.

use chrono::{DateTime, TimeDelta, TimeZone, Utc};

use super::schedule::Schedule;

/// The time after which a job that still runs needs a human.
pub const RUNNING_MAX: TimeDelta = TimeDelta::hours(6);

/// The time for which a job may be late without needing a human, however often it is due.
const LATE_MAX: TimeDelta = TimeDelta::hours(1);

/// A schedule, with the start from which `@every` counts.
pub struct JobTimes<'z, Z> {
    pub schedule: Schedule,
    pub anchor: DateTime<Utc>,
    pub zone: &'z Z,
}

impl<Z: TimeZone> JobTimes<'_, Z> {
    /// The first of its times that lies `after` another.
    pub fn next(&self, after: DateTime<Utc>) -> Option<DateTime<Utc>> {
        self.schedule.next_after(after, self.zone, self.anchor)
    }

    /// The first time that a job has missed which is idle `since` then, if it has missed two and is
    /// an hour late.
    pub fn missed(&self, since: DateTime<Utc>, now: DateTime<Utc>) -> Option<DateTime<Utc>> {
        let first = self.next(since)?;
        (self.next(first)? <= now && now - first >= LATE_MAX).then_some(first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_has_missed_its_time_after_two_times_and_an_hour() {
        let since: DateTime<Utc> = "2027-01-01T03:00:00Z".parse().unwrap();
        for (schedule, minutes, expected) in [
            ("0 3 * * *", 47 * 60, false),
            ("0 3 * * *", 48 * 60, true),
            ("* * * * *", 60, false),
            ("* * * * *", 61, true),
            ("@every 2h", 239, false),
            ("@every 2h", 240, true),
        ] {
            let schedule = Schedule::parse(schedule).unwrap();
            let times = JobTimes { schedule, anchor: since, zone: &Utc };
            let missed = times.missed(since, since + TimeDelta::minutes(minutes));
            assert_eq!(missed.is_some(), expected, "{} after {minutes} min", times.schedule);
        }
    }
}
