//! This host's observation of a moving tag, which `image_min_age` goes by. The time in an image is
//! that of its build, and can be forged.

use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use serde::{Deserialize, Serialize};

/// The number of times that a tag may use up its age before the operator hears of it.
const AGES_UNTIL_RESTLESS: u32 = 3;

/// The latest value of a tag in its registry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeenTag {
    /// `NAME@DIGEST`.
    pub digest: String,
    /// The time from which every answer of the registry has named it.
    pub since: DateTime<Utc>,
    /// The time from which a compose service has been waiting, for this digest or earlier ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub awaited_since: Option<DateTime<Utc>>,
}

impl SeenTag {
    /// Continues the observation with an answer. A clock that stepped back begins it anew.
    pub fn after(before: Option<&SeenTag>, digest: &str, now: DateTime<Utc>) -> SeenTag {
        let before = before.filter(|before| before.since <= now);
        SeenTag {
            digest: digest.to_owned(),
            since: before.filter(|before| before.digest == digest).map_or(now, |it| it.since),
            awaited_since: before.and_then(|before| before.awaited_since),
        }
    }

    /// The time at which the digest has this `age`.
    pub fn aged_at(&self, age: Duration) -> DateTime<Utc> {
        later(self.since, age)
    }

    /// The beginning of the wait, if the tag has kept moving for several times the `age`.
    pub fn restless_since(&self, age: Duration, now: DateTime<Utc>) -> Option<DateTime<Utc>> {
        let limit = age.saturating_mul(AGES_UNTIL_RESTLESS);
        self.awaited_since.filter(|since| later(*since, limit) <= now)
    }
}

fn later(time: DateTime<Utc>, by: Duration) -> DateTime<Utc> {
    let later = TimeDelta::from_std(by).ok().and_then(|by| time.checked_add_signed(by));
    later.unwrap_or(DateTime::<Utc>::MAX_UTC)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use chrono::{DateTime, TimeDelta};

    use super::SeenTag;

    #[test]
    fn only_an_unbroken_observation_ages_a_digest() {
        let (at, age) = (|s| DateTime::UNIX_EPOCH + TimeDelta::seconds(s), Duration::from_secs(10));
        let mut seen = SeenTag { awaited_since: Some(at(5)), ..SeenTag::after(None, "a", at(5)) };
        for (now, digest, aged, restless) in [
            (9, "a", 15, false),
            (14, "b", 24, false),
            (20, "a", 30, false),
            (35, "c", 45, true),
            (2, "c", 12, false),
        ] {
            seen = SeenTag::after(Some(&seen), digest, at(now));
            let found = (seen.aged_at(age), seen.restless_since(age, at(now)).is_some());
            assert_eq!(found, (at(aged), restless), "{digest} at {now}");
        }
    }
}
