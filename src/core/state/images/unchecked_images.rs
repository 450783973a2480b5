//! Images whose tags could not be checked in their registries. For people; no run decides by it.

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

/// An image whose registry could not be asked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UncheckedImage {
    /// The image, as git names it.
    pub image: String,
    /// Description of the failure.
    pub why: String,
    /// Advice for the operator.
    pub resolution: String,
    /// Time of the first failed check.
    pub since: DateTime<Utc>,
}

impl UncheckedImage {
    /// Compares image and message, ignoring digits: a countdown in the message is no change.
    pub(in crate::state) fn same(&self, other: &UncheckedImage) -> bool {
        let bare = |text: &str| text.replace(|c: char| c.is_ascii_digit(), "");
        self.image == other.image && bare(&self.why) == bare(&other.why)
    }
}

#[cfg(test)]
mod tests {
    use chrono::{DateTime, TimeDelta};

    use super::UncheckedImage;
    use crate::state::History;

    #[test]
    fn a_lasting_lookup_failure_keeps_its_start_time() {
        let at = |minutes| DateTime::UNIX_EPOCH + TimeDelta::minutes(minutes);
        let one = |image: &str, why: &str, minutes| UncheckedImage {
            image: image.to_owned(),
            why: why.to_owned(),
            resolution: "wait".to_owned(),
            since: at(minutes),
        };
        let mut history = History::default();
        history.record_unchecked(vec![one("web:1", "it wants 300 s of rest", 0)]);
        assert!(history.unasked.is_empty(), "it may have passed by the next time");
        history.record_unchecked(vec![one("web:1", "it wants 240 s of rest", 1)]);
        assert_eq!(history.unasked, [one("web:1", "it wants 300 s of rest", 0)]);
        let before = history.clone();
        history.record_unchecked(vec![one("web:1", "it wants 120 s of rest", 3)]);
        assert_eq!(history, before, "nothing is written");
        history.record_unchecked(vec![one("web:1", "no answer", 6), one("web:2", "no answer", 6)]);
        history.record_unchecked(vec![one("web:1", "no answer", 9), one("web:2", "no answer", 9)]);
        let told = history.unasked.iter().map(|one| (one.why.as_str(), one.since));
        assert_eq!(told.collect::<Vec<_>>(), [("no answer", at(0)), ("no answer", at(6))]);
        history.record_unchecked(Vec::new());
        assert_eq!(history, History::default());
    }
}
