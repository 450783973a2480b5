//! Images whose registries could not be asked what their tags mean now. For people; no run decides by it.

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use super::History;

/// An image whose registry could not be asked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unasked {
    /// The image, as git names it.
    pub image: String,
    /// Why.
    pub why: String,
    /// What to do.
    pub resolution: String,
    /// Since the first pass that could not.
    pub since: DateTime<Utc>,
}

impl Unasked {
    /// Whether both say the same, whatever numbers are in it: how long a registry still wants to be left
    /// alone is no news.
    fn same(&self, other: &Unasked) -> bool {
        let bare = |text: &str| text.replace(|c: char| c.is_ascii_digit(), "");
        self.image == other.image && bare(&self.why) == bare(&other.why)
    }
}

impl History {
    /// Takes down which images a pass could not ask for. Those of which that was known keep their beginning,
    /// and are told from then on; all others are not told yet.
    pub fn unasked(&mut self, now: Vec<Unasked>) {
        let known = [std::mem::take(&mut self.unasked), std::mem::take(&mut self.unasked_once)];
        let known = known.concat();
        for one in now {
            match known.iter().find(|before| before.image == one.image) {
                Some(before) if before.same(&one) => self.unasked.push(before.clone()),
                Some(before) => self.unasked.push(Unasked { since: before.since, ..one }),
                None => self.unasked_once.push(one),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use chrono::{DateTime, TimeDelta};

    use super::Unasked;
    use crate::state::History;

    #[test]
    fn what_goes_on_is_told_with_its_beginning_and_numbers_are_no_news() {
        let at = |minutes| DateTime::UNIX_EPOCH + TimeDelta::minutes(minutes);
        let one = |image: &str, why: &str, minutes| Unasked {
            image: image.to_owned(),
            why: why.to_owned(),
            resolution: "wait".to_owned(),
            since: at(minutes),
        };
        let mut history = History::default();
        history.unasked(vec![one("web:1", "it wants 300 s of rest", 0)]);
        assert!(history.unasked.is_empty(), "it may have passed by the next time");
        history.unasked(vec![one("web:1", "it wants 240 s of rest", 1)]);
        assert_eq!(history.unasked, [one("web:1", "it wants 300 s of rest", 0)]);
        let before = history.clone();
        history.unasked(vec![one("web:1", "it wants 120 s of rest", 3)]);
        assert_eq!(history, before, "nothing is written");
        history.unasked(vec![one("web:1", "no answer", 6), one("web:2", "no answer", 6)]);
        history.unasked(vec![one("web:1", "no answer", 9), one("web:2", "no answer", 9)]);
        let told = history.unasked.iter().map(|one| (one.why.as_str(), one.since));
        assert_eq!(told.collect::<Vec<_>>(), [("no answer", at(0)), ("no answer", at(6))]);
        history.unasked(Vec::new());
        assert_eq!(history, History::default());
    }
}
