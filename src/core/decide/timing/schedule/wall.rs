//! Maps wall-clock times to instants through the skipped and repeated hours of a zone, by cronie's
//! rule. A result is always later than the instant it was computed from.
//!
//! Only a zone's offset at an instant is used. Chrono's own mapping is not: it calls the last
//! second before a repeated hour ambiguous and does not keep the order of the two answers. A zone
//! is assumed to change its offset at most once in two days; the shortest distance in the zone
//! database is four days (Freetown, 1939).
//!
//! Unlike cronie, which gives up on jumps of more than three hours, the rule holds for a jump of any length. A
//! job that follows the clock into an hour that its zone always skips never runs.

use chrono::{DateTime, NaiveDateTime, Offset, TimeDelta, TimeZone, Utc};

use super::days::Answers;
use super::vixie::{Cron, Pace};

/// No offset is larger than this, so it bounds how far a wall clock and UTC are apart, how long a
/// gap is and how long a repeat lasts.
const DAY: TimeDelta = TimeDelta::days(1);

/// The smallest step of a clock; turns "strictly after" into "at or after".
const TICK: TimeDelta = TimeDelta::nanoseconds(1);

/// The number of consecutive matches in skipped hours after which a job that follows the clock
/// counts as never running. At worst there is one a year.
const GAPS_MAX: usize = 64;

/// An instant in a zone, with the lookups that all schedules share.
#[derive(Debug, Clone)]
pub struct Moment<'z, Z> {
    after: DateTime<Utc>,
    zone: &'z Z,
    steady: Option<SteadyOffset>,
    answers: Answers,
}

/// A span with no clock change within a day on either side, as on all but a few days of a year.
#[derive(Debug, Clone, Copy)]
struct SteadyOffset {
    /// Seconds east of UTC.
    offset: i32,
    wall: NaiveDateTime,
    until: DateTime<Utc>,
}

impl<'z, Z: TimeZone> Moment<'z, Z> {
    /// Looks up the offsets of `zone` around `after`.
    pub fn new(after: DateTime<Utc>, zone: &'z Z) -> Self {
        Moment {
            after,
            zone,
            steady: steady(after, &WallClock { zone }),
            answers: Answers::default(),
        }
    }

    /// The instant itself.
    pub fn after(&self) -> DateTime<Utc> {
        self.after
    }

    /// The first time `cron` fires strictly after this moment on the clocks of its zone.
    pub(super) fn next_of(&self, cron: &Cron) -> Option<DateTime<Utc>> {
        let clock = WallClock { zone: self.zone };
        let next = match (self.steady, cron.pace()) {
            (Some(steady), _) => {
                let next = cron.next_wall(steady.wall, &self.answers)?;
                let instant = instant_at(next, steady.offset)?;
                if instant <= steady.until {
                    return Some(instant);
                }
                next
            }
            (None, Pace::FixedTime) => {
                cron.next_wall(clock.reached_by(self.after)?, &self.answers)?
            }
            (None, Pace::FollowsClock) => return next_following(cron, self.after, &clock),
        };
        match cron.pace() {
            Pace::FixedTime => clock.first_reaching(next, self.after),
            Pace::FollowsClock => first_shown(cron, next, self.after, &clock),
        }
    }
}

fn steady<Z: TimeZone>(after: DateTime<Utc>, clock: &WallClock<'_, Z>) -> Option<SteadyOffset> {
    let until = after.checked_add_signed(DAY)?;
    let offset = clock.offset(after.checked_sub_signed(DAY)?);
    match offset == clock.offset(until) {
        true => Some(SteadyOffset { offset, wall: wall_at(after, offset)?, until }),
        false => None,
    }
}

/// The next match of a job that follows the clock, near a clock change. A clock that is set back
/// repeats earlier times.
fn next_following<Z: TimeZone>(
    cron: &Cron,
    after: DateTime<Utc>,
    clock: &WallClock<'_, Z>,
) -> Option<DateTime<Utc>> {
    let next = cron.next_wall(clock.wall(after)?, &Answers::default())?;
    match clock.change_between(after, after.checked_add_signed(DAY)?) {
        None => first_shown(cron, next, after, clock),
        Some(change) if next < change.wall_before()? => instant_at(next, change.offset_before),
        Some(change) => {
            let next = cron
                .next_wall(change.wall_after()?.checked_sub_signed(TICK)?, &Answers::default())?;
            first_shown(cron, next, change.at, clock)
        }
    }
}

/// The first instant, not before `from`, at which the clock shows a matching time, `next` or later.
fn first_shown<Z: TimeZone>(
    cron: &Cron,
    next: NaiveDateTime,
    from: DateTime<Utc>,
    clock: &WallClock<'_, Z>,
) -> Option<DateTime<Utc>> {
    let (mut next, mut from) = (next, from);
    for _ in 0..GAPS_MAX {
        let instant = clock.first_reaching(next, from)?;
        let shown = clock.wall(instant)?;
        if shown == next {
            return Some(instant);
        }
        // The clock skips `next`: go on with what it shows after the gap.
        from = instant;
        next = cron.next_wall(shown.checked_sub_signed(TICK)?, &Answers::default())?;
    }
    None
}

/// One change of a zone's offset. Offsets are seconds east of UTC.
pub(in crate::decide) struct Change {
    /// The first instant with the new offset.
    pub at: DateTime<Utc>,
    offset_before: i32,
    offset_after: i32,
}

impl Change {
    /// The wall-clock time of the change, by the old offset.
    pub fn wall_before(&self) -> Option<NaiveDateTime> {
        wall_at(self.at, self.offset_before)
    }

    /// The wall-clock time of the change, by the new offset.
    pub fn wall_after(&self) -> Option<NaiveDateTime> {
        wall_at(self.at, self.offset_after)
    }
}

/// The wall clock of a zone.
pub(in crate::decide) struct WallClock<'a, Z> {
    /// The time zone.
    pub zone: &'a Z,
}

impl<Z: TimeZone> WallClock<'_, Z> {
    /// Seconds east of UTC.
    pub fn offset(&self, at: DateTime<Utc>) -> i32 {
        self.zone.offset_from_utc_datetime(&at.naive_utc()).fix().local_minus_utc()
    }

    /// The wall-clock time at an instant.
    pub fn wall(&self, at: DateTime<Utc>) -> Option<NaiveDateTime> {
        wall_at(at, self.offset(at))
    }

    /// The latest time the clock has shown by `at`. During the repeat of an hour this is the end of
    /// that hour, so that no fixed time in it runs twice.
    fn reached_by(&self, at: DateTime<Utc>) -> Option<NaiveDateTime> {
        let shown = self.wall(at)?;
        match self.change_between(at.checked_sub_signed(DAY)?, at) {
            Some(change) => Some(shown.max(change.wall_before()?.checked_sub_signed(TICK)?)),
            None => Some(shown),
        }
    }

    /// The change after `from` and at or before `to`. Zones change at whole seconds.
    pub fn change_between(&self, from: DateTime<Utc>, to: DateTime<Utc>) -> Option<Change> {
        let offset_before = self.offset(from);
        if offset_before == self.offset(to) {
            return None;
        }
        let (mut old, mut new) = (from.timestamp(), to.timestamp());
        while new - old > 1 {
            let middle = old + (new - old) / 2;
            match self.offset(DateTime::from_timestamp(middle, 0)?) == offset_before {
                true => old = middle,
                false => new = middle,
            }
        }
        let at = DateTime::from_timestamp(new, 0)?;
        Some(Change { at, offset_before, offset_after: self.offset(at) })
    }

    /// The first instant, not before `from`, at which the clock shows `wall` or later.
    fn first_reaching(&self, wall: NaiveDateTime, from: DateTime<Utc>) -> Option<DateTime<Utc>> {
        let low = from.max(wall.and_utc().checked_sub_signed(DAY)?);
        let high = wall.and_utc().checked_add_signed(DAY)?;
        match self.change_between(low, high) {
            None => instant_at(wall, self.offset(low)),
            Some(change) if wall < change.wall_before()? => instant_at(wall, change.offset_before),
            Some(change) => Some(instant_at(wall, change.offset_after)?.max(change.at)),
        }
    }
}

fn wall_at(at: DateTime<Utc>, offset: i32) -> Option<NaiveDateTime> {
    at.naive_utc().checked_add_signed(TimeDelta::seconds(i64::from(offset)))
}

/// The instant at which a clock with this offset shows `wall`.
pub(in crate::decide) fn instant_at(wall: NaiveDateTime, offset: i32) -> Option<DateTime<Utc>> {
    Some(wall.checked_sub_signed(TimeDelta::seconds(i64::from(offset)))?.and_utc())
}
