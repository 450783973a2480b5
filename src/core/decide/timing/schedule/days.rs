//! Finds the days that match a day of month, a month and a day of week. The `cron` crate does the
//! calendar arithmetic. It gets only explicit lists of days in its own numbering, never times or
//! zones, where its rules differ from Vixie's.

use std::cell::RefCell;
use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use chrono::{DateTime, Datelike, NaiveDate, NaiveTime, TimeDelta, Utc};

use super::error::ScheduleError;
use super::field::CronField;

/// The years the crate can be asked about directly; it knows none before 1970 or after 2100.
const KNOWN: std::ops::RangeInclusive<i32> = 1970..=2099;

/// The most years between two matches: 29 February on a given weekday takes 28 years, or 40 across
/// a century that is not a leap year. One more, because the first may have begun.
const YEARS_MAX: u32 = 41;

/// The size of the cache of one moment. Searching a larger one is as slow as asking the crate.
const ANSWERS_MAX: usize = 32;

/// The days on which a schedule fires.
#[derive(Debug, Clone)]
pub(super) enum Days {
    Every,
    Listed(ListedDays),
}

/// One schedule of the crate, or two when a date or a weekday is enough.
#[derive(Debug)]
pub(super) struct ListedDays {
    /// Shared between the configuration and the scheduler, since each takes half a kilobyte.
    schedules: Arc<[cron::Schedule]>,
    /// The cache key: the bits of all three fields.
    key: u64,
    last: LastAnswer,
}

impl Clone for ListedDays {
    fn clone(&self) -> Self {
        let (schedules, last) = (Arc::clone(&self.schedules), LastAnswer::default());
        ListedDays { schedules, key: self.key, last }
    }
}

impl ListedDays {
    fn next_from(&self, from: NaiveDate, answers: &Answers) -> Option<NaiveDate> {
        if let Some(day) = self.last.recall(from) {
            return Some(day);
        }
        let ask = || self.schedules.iter().filter_map(|schedule| next_from(schedule, from)).min();
        let found = answers.get_or_insert(self.key, from, ask)?;
        self.last.keep(from, found);
        Some(found)
    }
}

/// A cache of calendar lookups for all schedules at one moment. Of thousands of schedules, most
/// name the same few days.
#[derive(Debug, Clone, Default)]
pub(super) struct Answers(RefCell<Vec<(u64, NaiveDate, Option<NaiveDate>)>>);

impl Answers {
    fn get_or_insert(
        &self,
        key: u64,
        from: NaiveDate,
        ask: impl FnOnce() -> Option<NaiveDate>,
    ) -> Option<NaiveDate> {
        let mut known = self.0.borrow_mut();
        if let Some((_, _, found)) =
            known.iter().find(|(days, start, _)| (*days, *start) == (key, from))
        {
            return *found;
        }
        let found = ask();
        if known.len() < ANSWERS_MAX {
            known.push((key, from, found));
        }
        found
    }
}

/// The last lookup and its result, packed into one atomic word. It answers for every day between
/// the two: if the next match from Monday is Friday, so is the next from Tuesday. The crate takes
/// over half a microsecond per lookup, and a daemon repeats the same few.
#[derive(Debug)]
struct LastAnswer(AtomicU64);

impl Default for LastAnswer {
    /// An empty range, which answers for no day.
    fn default() -> Self {
        LastAnswer(AtomicU64::new(pack(1, 0)))
    }
}

impl LastAnswer {
    fn recall(&self, from: NaiveDate) -> Option<NaiveDate> {
        let [asked, answer] = unpack(self.0.load(Ordering::Relaxed));
        match (asked..=answer).contains(&from.num_days_from_ce()) {
            true => NaiveDate::from_num_days_from_ce_opt(answer),
            false => None,
        }
    }

    fn keep(&self, from: NaiveDate, found: NaiveDate) {
        let word = pack(from.num_days_from_ce(), found.num_days_from_ce());
        self.0.store(word, Ordering::Relaxed);
    }
}

fn pack(asked: i32, answer: i32) -> u64 {
    (u64::from(asked.cast_unsigned()) << 32) | u64::from(answer.cast_unsigned())
}

fn unpack(word: u64) -> [i32; 2] {
    [word >> 32, word & 0xFFFF_FFFF]
        .map(|half| u32::try_from(half).unwrap_or_default().cast_signed())
}

impl Days {
    /// Combines the three fields.
    ///
    /// If neither day field begins with `*`, either is enough; otherwise both must match, which a
    /// bare `*` always does.
    pub(super) fn new(
        date: CronField,
        month: CronField,
        weekday: CronField,
        date_offset: usize,
    ) -> Result<Days, ScheduleError> {
        let every_date = CronField { bits: 0xFFFF_FFFE, star: true };
        let every_weekday = CronField { bits: 0x7F, star: true };
        let every_month = 0x1FFE;
        if (date.bits, month.bits, weekday.bits) == (every_date.bits, every_month, 0x7F) {
            return Ok(Days::Every);
        }
        let either = !date.star && !weekday.star;
        let mut listed = Vec::new();
        if exists(date, month) {
            let partner = if either { every_weekday } else { weekday };
            listed.push(ask_for(date, month, partner)?);
        }
        if either {
            listed.push(ask_for(every_date, month, weekday)?);
        }
        if listed.is_empty() {
            return Err(ScheduleError::new(
                date_offset,
                "no month it names has such a day: it never runs",
            )
            .hint("April, June, September and November have 30 days, February 28 or 29"));
        }
        let key = date.bits << 32 | month.bits << 16 | weekday.bits << 1 | u64::from(either);
        let (schedules, last) = (listed.into(), LastAnswer::default());
        Ok(Days::Listed(ListedDays { schedules, key, last }))
    }

    /// The first matching day, `from` included.
    pub(super) fn next_from(&self, from: NaiveDate, answers: &Answers) -> Option<NaiveDate> {
        match self {
            Days::Every => Some(from),
            Days::Listed(listed) => listed.next_from(from, answers),
        }
    }
}

/// Returns true if any of the dates occurs in any of the months.
fn exists(date: CronField, month: CronField) -> bool {
    let first = date.numbers().next().unwrap_or(u8::MAX);
    month.numbers().any(|month| {
        first
            <= match month {
                2 => 29,
                4 | 6 | 9 | 11 => 30,
                _ => 31,
            }
    })
}

/// Builds the crate's schedule for midnight on these days. Sunday is 1 in the crate's week.
fn ask_for(
    date: CronField,
    month: CronField,
    weekday: CronField,
) -> Result<cron::Schedule, ScheduleError> {
    let text = format!(
        "0 0 0 {} {} {} *",
        list(date.numbers()),
        list(month.numbers()),
        list(weekday.numbers().map(|number| number + 1)),
    );
    cron::Schedule::from_str(&text).map_err(|error| {
        ScheduleError::new(0, format!("the calendar does not take `{text}`: {error}"))
    })
}

fn list(numbers: impl Iterator<Item = u8>) -> String {
    numbers.map(|number| number.to_string()).collect::<Vec<_>>().join(",")
}

fn next_from(schedule: &cron::Schedule, from: NaiveDate) -> Option<NaiveDate> {
    let mut start = from;
    for _ in 0..=YEARS_MAX {
        let year = stand_in(start.year())?;
        let found = ask(schedule, start.with_year(year)?);
        let direct = year == start.year();
        match found {
            Some(day) if direct && KNOWN.contains(&day.year()) => return Some(day),
            Some(day) if day.year() == year => return day.with_year(start.year()),
            Some(_) | None if direct => start = NaiveDate::from_ymd_opt(*KNOWN.end() + 1, 1, 1)?,
            Some(_) | None => start = NaiveDate::from_ymd_opt(start.year() + 1, 1, 1)?,
        }
    }
    None
}

fn ask(schedule: &cron::Schedule, from: NaiveDate) -> Option<NaiveDate> {
    let midnight: DateTime<Utc> = from.and_time(NaiveTime::MIN).and_utc();
    let before = midnight.checked_sub_signed(TimeDelta::seconds(1))?;
    schedule.after(&before).next().map(|found| found.date_naive())
}

/// A year with the same calendar that the crate knows. There are fourteen kinds of years, and any
/// 28 years in a row without an exception in them show all fourteen.
fn stand_in(year: i32) -> Option<i32> {
    if KNOWN.contains(&year) {
        return Some(year);
    }
    let kind = |year: i32| {
        let first = NaiveDate::from_ymd_opt(year, 1, 1)?;
        Some((first.weekday(), first.leap_year()))
    };
    (2000..2028).find(|known| kind(*known) == kind(year))
}
