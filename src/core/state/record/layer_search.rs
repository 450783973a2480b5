//! What the record knows of databases in the own layers of containers: the searches that have taken long,
//! and the consents to lose a database.

use std::collections::BTreeSet;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use serde::{Deserialize, Serialize};

use crate::decide::plan::{Database, ServiceKey};

/// A search that takes less is simply repeated by the next run.
const SLOW: Duration = Duration::from_secs(60);
/// The pause after a slow search, as a multiple of its length.
const PAUSE_FACTOR: u32 = 5;
/// The longest pause. It also ends one that was noted while the clock was wrong.
const PAUSE_MAX: Duration = Duration::from_hours(1);

/// A slow search that refuses a change is not repeated at once. Its run has the lock of the service, which
/// `renew accept` needs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlowSearch {
    /// The reason why it has not finished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
    /// The earliest time of the next search.
    pub again_at: DateTime<Utc>,
}

impl SlowSearch {
    /// The note of a search that has just ended; `None` if it was quick.
    pub fn of(failure: Option<String>, took: Duration, now: DateTime<Utc>) -> Option<SlowSearch> {
        let pause = TimeDelta::from_std(took.saturating_mul(PAUSE_FACTOR).min(PAUSE_MAX)).ok()?;
        (took >= SLOW).then_some(SlowSearch { failure, again_at: now + pause })
    }

    /// Returns true if its result still takes the place of a new search.
    pub fn stands_at(&self, now: DateTime<Utc>) -> bool {
        (self.again_at - now).to_std().is_ok_and(|left| left <= PAUSE_MAX)
    }
}

/// Returns true if a database of a compose service may be lost, by a consent for good (`disposable`) or by
/// one that is `accepted` for a pending change.
pub(super) fn may_lose(
    disposable: &BTreeSet<String>,
    accepted: &BTreeSet<String>,
    key: &ServiceKey,
    database: &Database,
) -> bool {
    let fingerprint = database.fingerprint(key);
    let Some(consent) = Database::lasting_consent(&fingerprint) else { return false };
    // An entry that is a fingerprint was given for one path, and covers no other.
    disposable.contains(&fingerprint)
        || disposable.contains(&consent)
        || accepted.iter().filter_map(|it| Database::lasting_consent(it)).any(|it| it == consent)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::plan::DatabaseFormat;

    #[test]
    fn a_consent_covers_its_file_name_in_its_compose_service() {
        let disposable = ["data_in_container p/web */a.db", "data_in_container p/web /old/b.db"];
        let accepted = ["data_in_container p/web /my dir /c.db", "mount_moved p/web /d.db"];
        let [disposable, accepted] = [disposable, accepted].map(|it| it.map(str::to_owned).into());
        for (service, path, expected) in [
            ("web", "/a.db", true),
            ("web", "/x/y/a.db", true),
            ("web", "/x/data.db", false),
            ("web", "/a.db/other.db", false),
            ("side", "/a.db", false),
            ("web", "/old/b.db", true),
            ("web", "/new/b.db", false),
            ("web", "/x/c.db", true),
            ("side", "/x/c.db", false),
            ("web", "/d.db", false),
        ] {
            let database = Database { format: DatabaseFormat::Sqlite, path: path.to_owned() };
            let key = ServiceKey::new("p", service);
            assert_eq!(
                may_lose(&disposable, &accepted, &key, &database),
                expected,
                "{service} {path}"
            );
        }
    }

    #[test]
    fn a_slow_search_stands_for_five_times_its_length() {
        let at = |seconds| DateTime::UNIX_EPOCH + TimeDelta::seconds(seconds);
        for (took_s, later_s, stands) in [
            (59, 0, false),
            (60, 299, true),
            (60, 301, false),
            (600, 2999, true),
            (600, -86_400, false),
        ] {
            let slow = SlowSearch::of(None, Duration::from_secs(took_s), at(0));
            assert_eq!(
                slow.is_some_and(|it| it.stands_at(at(later_s))),
                stands,
                "{took_s} {later_s}"
            );
        }
    }
}
