//! Points in time and spans as people read them: in the time of this host, rounded.

use chrono::{DateTime, Local, NaiveDateTime, TimeDelta, Utc};

/// Formats a local time to the minute, with its offset from UTC.
pub fn minute(at: DateTime<Utc>) -> String {
    at.with_timezone(&Local).format("%Y-%m-%d %H:%M %:z").to_string()
}

/// Formats a local date.
pub fn day(at: DateTime<Utc>) -> String {
    at.with_timezone(&Local).date_naive().to_string()
}

/// Rewrites the times in a stored message, which are in UTC or in the zone of the run that wrote
/// it, so that one screen has one time zone.
pub fn localize(text: &str) -> String {
    let (mut done, mut rest) = (String::new(), text);
    while let Some(first) = rest.chars().next() {
        if first.is_ascii_digit()
            && let Some((local, after)) = leading_time(rest)
        {
            done.push_str(&local);
            rest = after;
        } else {
            done.push(first);
            rest = &rest[first.len_utf8()..];
        }
    }
    done
}

/// Converts the time at the start of a text, and returns the text after it too.
fn leading_time(text: &str) -> Option<(String, &str)> {
    ["%Y-%m-%d %H:%M:%S", "%Y-%m-%d %H:%M"].into_iter().find_map(|form| {
        let with_offset = format!("{form} %:z");
        let (wall, rest) = NaiveDateTime::parse_and_remainder(text, form).ok()?;
        let (at, rest) = match rest.strip_prefix(" UTC") {
            Some(rest) => (wall.and_utc().fixed_offset(), rest),
            None => DateTime::parse_and_remainder(text, &with_offset).ok()?,
        };
        Some((at.with_timezone(&Local).format(&with_offset).to_string(), rest))
    })
}

/// Formats a past time, as in `3 min ago`.
pub fn ago(at: DateTime<Utc>, now: DateTime<Utc>) -> String {
    match now - at {
        // The clock was set back, so any span would be wrong.
        past if past < TimeDelta::zero() => minute(at),
        past => format!("{} ago", rounded(past)),
    }
}

/// Formats a future time, as in `in 3 min`.
pub fn ahead(at: DateTime<Utc>, now: DateTime<Utc>) -> String {
    format!("in {}", rounded((at - now).max(TimeDelta::zero())))
}

/// Formats a duration, with tenths below ten seconds.
pub fn took(ms: u64) -> String {
    match ms {
        0..=9_999 => format!("{}.{} s", ms / 1_000, ms % 1_000 / 100),
        _ => rounded(TimeDelta::milliseconds(i64::try_from(ms).unwrap_or(i64::MAX))),
    }
}

/// Formats a span in the largest unit of which it has at least two.
pub fn rounded(span: TimeDelta) -> String {
    match span.num_seconds() {
        seconds @ ..=119 => format!("{seconds} s"),
        seconds @ 120..=7_199 => format!("{} min", seconds / 60),
        seconds @ 7_200..=172_799 => format!("{} h", seconds / 3_600),
        seconds => format!("{} d", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use chrono::{DateTime, TimeDelta};

    use super::{ago, ahead, took};

    #[test]
    fn spans_are_rounded() {
        for (ms, text) in [
            (0, "0.0 s"),
            (2_140, "2.1 s"),
            (10_900, "10 s"),
            (119_999, "119 s"),
            (120_000, "2 min"),
            (7_200_000, "2 h"),
            (172_800_000, "2 d"),
        ] {
            assert_eq!(took(ms), text, "{ms}");
        }
        let (now, later) = (DateTime::UNIX_EPOCH, DateTime::UNIX_EPOCH + TimeDelta::seconds(150));
        assert_eq!(ago(now, later), "2 min ago");
        assert_eq!(ahead(later, now), "in 2 min");
        assert!(ago(later, now).starts_with("19"), "a clock that went back");
    }
}
