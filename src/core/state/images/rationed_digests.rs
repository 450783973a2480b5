//! The digests whose lookup counted as a pull. They are stored because each `renew sync` is a new
//! process and would ask again. Losing the file costs one lookup for each tag.

use std::collections::BTreeMap;
use std::sync::Mutex;

use chrono::{DateTime, TimeDelta, Utc};
use serde::{Deserialize, Serialize};

use crate::state::storage::dir::StateDir;
use crate::state::storage::{checksum, file};
use renew_base::sys::threads::mutex::locked;

const NAME: &str = "cache/rationed-digests";

/// The time for which an answer is used: the period of Docker Hub's quota.
const KEPT_FOR: TimeDelta = TimeDelta::hours(6);

/// Keeps the runs of one process from undoing each other's changes.
static WRITING: Mutex<()> = Mutex::new(());

/// The answer to one lookup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    pub digest: String,
    /// The id of the image that had the name on this host then.
    pub here: Option<String>,
    pub asked: DateTime<Utc>,
}

#[derive(Default, Serialize, Deserialize)]
struct File {
    format: u32,
    images: BTreeMap<String, Answer>,
}

/// Loads the answers that hold at `now`. A clock that stepped back ends them.
fn load(state: &StateDir, now: DateTime<Utc>) -> BTreeMap<String, Answer> {
    let File { mut images, .. } =
        file::read_checksummed(&state.root().join(NAME)).unwrap_or_default();
    images.retain(|_, answer| (TimeDelta::zero()..KEPT_FOR).contains(&(now - answer.asked)));
    images
}

/// Returns the answer for an image, if one holds at `now`.
pub fn find(state: &StateDir, image: &str, now: DateTime<Utc>) -> Option<Answer> {
    load(state, now).remove(image)
}

/// Stores the answer for an image, or drops it. Writes nothing if that changes nothing.
pub fn set(state: &StateDir, image: &str, answer: Option<Answer>, now: DateTime<Utc>) {
    let _writing = locked(&WRITING);
    let mut images = load(state, now);
    if images.remove(image) == answer {
        return;
    }
    images.extend(answer.map(|answer| (image.to_owned(), answer)));
    let text = checksum::with_checksum(file::render(&File { format: 1, images }));
    if let Err(problem) = file::write(&state.root().join(NAME), &text) {
        log::debug!("{problem}");
    }
}

#[cfg(test)]
mod tests {
    use chrono::{DateTime, TimeDelta};

    use super::{Answer, NAME, find, set};
    use crate::state::StateDir;

    #[test]
    fn an_answer_holds_for_six_hours_or_until_it_is_dropped() {
        let dir = tempfile::tempdir().unwrap();
        let state = StateDir::at(dir.path());
        state.prepare().unwrap();
        let at = |minutes| DateTime::UNIX_EPOCH + TimeDelta::minutes(minutes);
        set(&state, "web:1", None, at(0));
        assert!(!dir.path().join(NAME).exists());
        let answer = Answer { digest: "d".to_owned(), here: None, asked: at(0) };
        for image in ["web:1", "db:1"] {
            set(&state, image, Some(answer.clone()), at(0));
        }
        let holds = [-1, 0, 359, 360].map(|now| find(&state, "web:1", at(now)).is_some());
        assert_eq!(holds, [false, true, true, false]);
        set(&state, "web:1", None, at(1));
        assert_eq!(["web:1", "db:1"].map(|image| find(&state, image, at(1))), [None, Some(answer)]);
    }
}
