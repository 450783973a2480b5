//! Back-off for registries that timed out. It is stored because each `renew sync` is a new process
//! and would wait again. The file exists only while there are any.

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use crate::decide::timing::backoff::REGISTRY;
use crate::state::storage::dir::StateDir;
use crate::state::storage::file::StateFile;
use renew_base::problem::Problem;

const NAME: &str = "silent-registries.json";

/// The back-off of one registry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Silence {
    /// The registry, or the mirror.
    pub registry: String,
    /// Number of consecutive timeouts.
    pub failures: u32,
    /// Earliest time of the next request.
    pub until: DateTime<Utc>,
    /// The error message of the last timeout.
    pub why: String,
}

/// The back-offs of all registries.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Silences(pub Vec<Silence>);

#[derive(Debug, Default, Serialize, Deserialize)]
struct File {
    format: u32,
    #[serde(default)]
    registries: Vec<Silence>,
}

impl Silences {
    /// Lists the back-offs that last at `now`. A clock that stepped back does not extend them.
    pub fn resting(&self, now: DateTime<Utc>) -> impl Iterator<Item = &Silence> {
        self.0.iter().filter(move |silence| {
            let since = silence.until.checked_sub_signed(REGISTRY.after(silence.failures));
            since.is_some_and(|since| (since..silence.until).contains(&now))
        })
    }

    /// Records a request at `now`. A timeout, with its message in `silent`, lengthens the back-off;
    /// any answer ends it.
    pub fn record_request(&mut self, registry: &str, silent: Option<&str>, now: DateTime<Utc>) {
        let at = self.0.iter().position(|known| known.registry == registry);
        let before = at.map(|at| self.0.remove(at));
        let Some(why) = silent else { return };
        let failures = before.map_or(0, |before| before.failures).saturating_add(1);
        let until = now.checked_add_signed(REGISTRY.after(failures)).unwrap_or(now);
        let (registry, why) = (registry.to_owned(), why.to_owned());
        self.0.push(Silence { registry, failures, until, why });
    }
}

impl StateFile for File {
    fn is_needed(&self) -> bool {
        !self.registries.is_empty()
    }
}

/// Loads the back-offs; none if the file cannot be read.
pub fn load(state: &StateDir) -> Silences {
    Silences(File::load_or_default(&state.root().join(NAME)).registries)
}

/// Stores the back-offs. Of two concurrent passes the later one wins, at the cost of one request.
///
/// # Errors
/// Fails if the file cannot be written.
pub fn save(state: &StateDir, silences: &Silences) -> Result<(), Problem> {
    File { format: File::FORMAT, registries: silences.0.clone() }.save(&state.root().join(NAME))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use chrono::{DateTime, TimeDelta};

    use super::Silences;
    use crate::state::StateDir;
    use crate::state::images::silent_registries;

    const GOLDEN: &str = include_str!("../../../../tests/golden/silent-registries-v1.json");

    #[test]
    fn a_silent_registry_is_backed_off_until_it_answers() {
        let at = |seconds| DateTime::UNIX_EPOCH + TimeDelta::seconds(seconds);
        let mut silences = Silences::default();
        let rests = |silences: &Silences, now| silences.resting(at(now)).count();
        silences.record_request("r:5000", None, at(0));
        assert_eq!(silences, Silences::default(), "it answered");
        silences.record_request("r:5000", Some("no answer"), at(0));
        silences.record_request("other", None, at(1));
        assert_eq!([0, 59, 60].map(|now| rests(&silences, now)), [1, 1, 0]);
        assert_eq!(rests(&silences, -1), 0, "the clock was set back");
        silences.record_request("r:5000", Some("no answer"), at(60));
        assert_eq!([179, 180].map(|now| rests(&silences, now)), [1, 0], "two minutes");
        (0..20).for_each(|_| silences.record_request("r:5000", Some("no answer"), at(1000)));
        assert_eq!([1599, 1600].map(|now| rests(&silences, now)), [1, 0], "never above ten");
        silences.record_request("r:5000", None, at(1600));
        assert_eq!(silences, Silences::default());
    }

    #[test]
    fn the_first_format_is_read_for_ever_and_there_is_no_file_without_need() {
        let dir = tempfile::tempdir().unwrap();
        let (state, file) = (StateDir::at(dir.path()), dir.path().join("silent-registries.json"));
        assert_eq!(silent_registries::load(&state), Silences::default());
        fs::write(&file, GOLDEN).unwrap();
        let known = silent_registries::load(&state);
        assert_eq!((known.0[0].registry.as_str(), known.0[0].failures), ("registry.example", 2));
        silent_registries::save(&state, &known).unwrap();
        assert_eq!(fs::read_to_string(&file).unwrap(), GOLDEN, "and written so");
        silent_registries::save(&state, &Silences::default()).unwrap();
        assert!(!file.exists());
        fs::write(&file, "half a").unwrap();
        assert_eq!(silent_registries::load(&state), Silences::default(), "they are asked");
    }
}
