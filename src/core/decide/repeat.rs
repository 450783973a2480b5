//! Recognises a lasting problem, and decides when to report it again.

use chrono::{DateTime, TimeDelta, Utc};

/// The shortest time between two reports.
const SOONEST: TimeDelta = TimeDelta::hours(1);
/// The longest time between two reports, so that a missed one is repeated the next day.
const LATEST: TimeDelta = TimeDelta::days(1);
/// The least number of hex digits of a docker or git id in a message.
const ID_CHARS_MIN: usize = 12;

/// Returns true if a problem that began at `since` is due for another report: after 1, 2, 4, 8 and
/// 16 hours, then once a day. A clock that was set back does not silence it for longer.
pub fn is_due(since: DateTime<Utc>, reported: DateTime<Utc>, now: DateTime<Utc>) -> bool {
    let pause = (reported - since).clamp(SOONEST, LATEST);
    (now - reported).abs() >= pause
}

/// A message without the parts that differ on every run: times and container ids.
pub fn gist(message: &str) -> String {
    let words =
        message.split([' ', '/', '\n']).map(|word| if is_volatile(word) { "…" } else { word });
    words.collect::<Vec<_>>().join(" ")
}

fn is_volatile(word: &str) -> bool {
    let bare = word.trim_matches(|c: char| !c.is_ascii_alphanumeric());
    let id = bare.len() >= ID_CHARS_MIN && bare.bytes().all(|byte| byte.is_ascii_hexdigit());
    id || is_time(bare)
}

/// Returns true for a date or a time, such as `2026-12-18`, `12:05` and `12:05:01.5Z`.
fn is_time(word: &str) -> bool {
    let digits = |part: Option<&str>, count: usize| {
        part.is_some_and(|part| part.len() == count && part.bytes().all(|b| b.is_ascii_digit()))
    };
    let mut parts = word.split(':');
    let clock = digits(parts.next(), 2) && digits(parts.next(), 2);
    let mut parts = word.split('-');
    clock || digits(parts.next(), 4) && digits(parts.next(), 2) && parts.next().is_some()
}

#[cfg(test)]
mod tests {
    use chrono::{DateTime, TimeDelta};

    use super::{gist, is_due};

    #[test]
    fn a_problem_is_repeated_after_growing_pauses() {
        let at = |minutes| DateTime::UNIX_EPOCH + TimeDelta::minutes(minutes);
        let (mut reported, mut said) = (0, Vec::new());
        for minute in (0..60 * 24 * 5).step_by(3) {
            if is_due(at(0), at(reported), at(minute)) {
                said.push(minute / 60);
                reported = minute;
            }
        }
        assert_eq!(said, [1, 2, 4, 8, 16, 32, 56, 80, 104]);
        assert!(!is_due(at(0), at(0), at(-5)) && is_due(at(0), at(0), at(-600)));
    }

    #[test]
    fn messages_that_differ_only_in_time_are_equal() {
        let id = "0123456789abcdef0123456789abcdef";
        for (one, other, same) in [
            ("web exited with code 3", "web exited with code 3", true),
            ("web exited with code 3", "web exited with code 4", false),
            ("web exited with code 1", "web exited with code 137", false),
            ("db exited", "shop-db exited", false),
            ("web1 exited", "web2 exited", false),
            ("port 8080 is taken", "port 8081 is taken", false),
            ("127.0.0.1:80 is taken", "127.0.0.2:80 is taken", false),
            ("again from 2026-12-18 12:05 UTC on", "again from 2026-12-19 07:41 UTC on", true),
            ("again from 12:05:01 UTC on", "again from 12:15:59 UTC on", true),
            (
                &format!("refused /containers/{id}/start"),
                "refused /containers/fedcba987654/start",
                true,
            ),
            ("not tried again: it failed (web exited)", "web exited", false),
            ("", "web exited", false),
        ] {
            assert_eq!(gist(one) == gist(other), same, "{one} / {other}");
        }
    }
}
