//! Change windows such as `Mon-Fri 19:00-07:00`, in wall-clock time. A window that ends at or
//! before its start runs into the next day and belongs to the day it starts on. Reads no clock: the
//! caller passes the instant and the zone.
//!
//! A window that a zone skips as a whole, because its clocks are set forward over it, opens right
//! after the gap for as long as it would have been: a weekly window must not wait a second week.
//! An hour that comes twice is in the window both times.

use chrono::{
    DateTime, Datelike, Days, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta, TimeZone, Timelike,
    Utc, Weekday,
};

use super::schedule::Schedule;
use super::schedule::wall::{WallClock, instant_at};

const DAYS: &[&str] =
    &["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];
/// The hyphen, and what word processors make of it.
const DASHES: [char; 7] =
    ['-', '\u{2010}', '\u{2011}', '\u{2012}', '\u{2013}', '\u{2014}', '\u{2212}'];
const DAY_MIN: u32 = 24 * 60;
/// Every window opens at least once in this many days.
const WEEK_DAYS: u64 = 8;
/// The least number of ticks that [`is_reached`] examines.
const FIRES_MIN: usize = 12;

/// One window of the week.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Window {
    /// Bit 0 is Monday.
    days: u8,
    /// Minutes after midnight.
    start_min: u32,
    /// Minutes after midnight; at most 1440.
    end_min: u32,
}

/// The state of the windows at an instant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Opening {
    /// A window is open, or none is configured.
    Open,
    /// All windows are closed.
    Closed {
        /// The first instant at which one is open again.
        opens: Option<DateTime<Utc>>,
    },
}

/// The state of the windows at `now` in `zone`. An empty list is always open.
pub fn opening<Z: TimeZone>(windows: &[Window], now: DateTime<Utc>, zone: &Z) -> Opening {
    let clock = WallClock { zone };
    if windows.is_empty() || is_open(windows, now, &clock) {
        return Opening::Open;
    }
    Opening::Closed { opens: next_opening(windows, now, &clock) }
}

/// Returns true if a schedule fires while a window is open, within eight days from `now` or, if it
/// fires rarely, within its next twelve ticks.
pub fn is_reached<Z: TimeZone>(
    windows: &[Window],
    schedule: &Schedule,
    now: DateTime<Utc>,
    zone: &Z,
) -> bool {
    let clock = WallClock { zone };
    let last = now.checked_add_days(Days::new(WEEK_DAYS)).unwrap_or(now);
    let (mut fires, mut after) = (0, now);
    while after < last || fires < FIRES_MIN {
        let Some(fire) = schedule.next_after(after, zone, now) else { return false };
        if is_open(windows, fire, &clock) {
            return true;
        }
        fires += 1;
        after = fire;
    }
    windows.is_empty()
}

fn is_open<Z: TimeZone>(windows: &[Window], at: DateTime<Utc>, clock: &WallClock<'_, Z>) -> bool {
    let Some(shown) = clock.wall(at) else { return false };
    windows.iter().any(|window| window.contains(shown))
        || makes_up(windows, at, clock) == Some(true)
}

/// Checks whether `at` lies in the replacement for a window that the last clock change skipped.
fn makes_up<Z: TimeZone>(
    windows: &[Window],
    at: DateTime<Utc>,
    clock: &WallClock<'_, Z>,
) -> Option<bool> {
    let change = clock.change_between(at.checked_sub_days(Days::new(1))?, at)?;
    let (from, to) = (change.wall_before()?, change.wall_after()?);
    let skipped = windows.iter().filter_map(|window| window.within(from, to));
    Some(skipped.max().is_some_and(|length| at < change.at + length))
}

/// The first instant after `now` at which a window opens. Candidates are the window starts and the
/// next clock change. Each is tested, so a wrong candidate does no harm.
fn next_opening<Z: TimeZone>(
    windows: &[Window],
    now: DateTime<Utc>,
    clock: &WallClock<'_, Z>,
) -> Option<DateTime<Utc>> {
    let horizon = now.checked_add_days(Days::new(WEEK_DAYS + 1))?;
    let offsets = [clock.offset(now), clock.offset(horizon)];
    let today = clock.wall(now)?.date();
    let starts = windows.iter().flat_map(|window| {
        let days = (0..=WEEK_DAYS).filter_map(|n| today.checked_add_days(Days::new(n)));
        days.filter_map(|day| window.span(day)).map(|(start, _)| start)
    });
    starts
        .flat_map(|start| offsets.map(|offset| instant_at(start, offset)))
        .chain([clock.change_between(now, horizon).map(|change| change.at)])
        .flatten()
        .filter(|at| *at > now && is_open(windows, *at, clock))
        .min()
}

/// The times that lie in both lists, of which an empty one is always open. `None` if there are none.
pub fn common(ones: &[Window], others: &[Window]) -> Option<Vec<Window>> {
    if ones.is_empty() || others.is_empty() {
        return Some([ones, others].concat());
    }
    let spans = |windows: &[Window]| -> Vec<_> {
        let days = NaiveDate::default().iter_days().take(DAYS.len() + 1);
        days.flat_map(|day| windows.iter().filter_map(move |window| window.span(day))).collect()
    };
    let minute = |time: NaiveDateTime| time.hour() * 60 + time.minute();
    let (others, mut shared) = (spans(others), Vec::new());
    for (from, to) in spans(ones) {
        for (start, end) in others
            .iter()
            .map(|(start, end)| (from.max(*start), to.min(*end)))
            .filter(|(start, end)| start < end)
        {
            let days = 1 << start.weekday().num_days_from_monday();
            shared.push(Window { days, start_min: minute(start), end_min: minute(end) });
        }
    }
    Some(shared).filter(|shared| !shared.is_empty())
}

impl Window {
    /// Parses `DAYS HH:MM-HH:MM`; DAYS is `daily` (or nothing), a day, a range that may run over
    /// the weekend (`Fri-Mon`), or a list of these (`Mon,Wed-Fri`). Blanks around the parts do not
    /// matter.
    ///
    /// # Errors
    /// A message for any other text, and for a window of no length.
    pub fn parse(text: &str) -> Result<Window, String> {
        let Some(first_digit) = text.find(|c: char| c.is_ascii_digit()) else {
            return Err("it needs times; a whole day is 00:00-24:00".to_owned());
        };
        let (days, times) = text.split_at(first_digit);
        let days = parse_days(days.trim())?;
        let Some((start, end)) = times.split_once(DASHES) else {
            return Err(format!("{times:?} is not a span of times"));
        };
        let start_min = minutes(start).filter(|m| *m < DAY_MIN);
        let start_min = start_min.ok_or_else(|| format!("{start:?} is not a time"))?;
        let end_min = minutes(end).ok_or_else(|| format!("{end:?} is not a time"))?;
        if start_min == end_min {
            return Err("it ends when it starts; a whole day is 00:00-24:00".to_owned());
        }
        Ok(Window { days, start_min, end_min })
    }

    /// Returns true if `wall_time` is in the window.
    fn contains(&self, wall_time: NaiveDateTime) -> bool {
        let minute = wall_time.hour() * 60 + wall_time.minute();
        let (today, yesterday) = (wall_time.weekday(), wall_time.weekday().pred());
        if self.start_min < self.end_min {
            return self.on(today) && (self.start_min..self.end_min).contains(&minute);
        }
        self.on(today) && minute >= self.start_min || self.on(yesterday) && minute < self.end_min
    }

    fn on(&self, day: Weekday) -> bool {
        self.days & (1 << day.num_days_from_monday()) != 0
    }

    /// The start and the end of the window, if it starts on `day`.
    fn span(&self, day: NaiveDate) -> Option<(NaiveDateTime, NaiveDateTime)> {
        let midnight = day.and_time(NaiveTime::MIN);
        let at = |min: u32| midnight.checked_add_signed(TimeDelta::minutes(i64::from(min)));
        let next_day = if self.end_min <= self.start_min { DAY_MIN } else { 0 };
        self.on(day.weekday()).then_some((at(self.start_min)?, at(self.end_min + next_day)?))
    }

    /// The length of the window, if it lies entirely between `from` and `to`.
    fn within(&self, from: NaiveDateTime, to: NaiveDateTime) -> Option<TimeDelta> {
        let first = from.date().pred_opt()?;
        let days = first.iter_days().take_while(|day| *day <= to.date());
        let spans = days.filter_map(|day| self.span(day));
        spans.filter_map(|(start, end)| (from <= start && end <= to).then_some(end - start)).max()
    }
}

fn parse_days(text: &str) -> Result<u8, String> {
    if text.is_empty() || text.eq_ignore_ascii_case("daily") {
        return Ok(0b111_1111);
    }
    let mut days = 0;
    for part in text.split_terminator(',') {
        let (first, last) = part.split_once(DASHES).unwrap_or((part, part));
        let (mut day, last) = (day(first.trim())?, day(last.trim())?);
        loop {
            days |= 1 << day;
            if day == last {
                break;
            }
            day = (day + 1) % DAYS.len();
        }
    }
    Ok(days)
}

/// Finds a day by its name, or by two or more of its first letters.
fn day(text: &str) -> Result<usize, String> {
    let lower = text.to_ascii_lowercase();
    let found = DAYS.iter().position(|name| lower.len() >= 2 && name.starts_with(&lower));
    found.ok_or_else(|| format!("{text:?} is not a day (Mon, Tue, Wed, Thu, Fri, Sat, Sun)"))
}

/// `H:MM` or `HH:MM` up to 24:00.
fn minutes(text: &str) -> Option<u32> {
    let (hours, minutes) = text.trim().split_once(':')?;
    let digits = |s: &str| s.len() <= 2 && s.bytes().all(|b| b.is_ascii_digit());
    if !digits(hours) || !digits(minutes) || minutes.len() < 2 {
        return None;
    }
    let (hours, minutes): (u32, u32) = (hours.parse().ok()?, minutes.parse().ok()?);
    let total = hours * 60 + minutes;
    (minutes < 60 && total <= DAY_MIN).then_some(total)
}

#[cfg(test)]
mod tests;
