//! Registries that let us wait in vain, and until when they are left alone. One small file, there only
//! while there are any: each `renew sync` is a process of its own, and would wait anew.

use std::io;
use std::path::PathBuf;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use super::{StateDir, newer_format, not_written};
use crate::decide::backoff::REGISTRY;
use crate::problem::Problem;
use crate::sys;
use crate::sys::files::Files;
use crate::sys::fs::read_own;

/// The format this renew writes. It reads this one and all before.
const FORMAT: u32 = 1;

/// One that was silent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Silence {
    /// The registry, or the mirror.
    pub registry: String,
    /// How often in a row.
    pub failures: u32,
    /// It is not asked before that.
    pub until: DateTime<Utc>,
    /// What was said of it.
    pub why: String,
}

/// All that are silent.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Silences(pub Vec<Silence>);

#[derive(Debug, Default, Serialize, Deserialize)]
struct File {
    format: u32,
    #[serde(default)]
    registries: Vec<Silence>,
}

impl Silences {
    /// Those that are not asked at `now`. A clock that stepped back does not make that longer than it was
    /// meant to be.
    pub fn resting(&self, now: DateTime<Utc>) -> impl Iterator<Item = &Silence> {
        let lasts = move |one: &&Silence| {
            let since = one.until.checked_sub_signed(REGISTRY.after(one.failures));
            since.is_some_and(|since| (since..one.until).contains(&now))
        };
        self.0.iter().filter(lasts)
    }

    /// A registry was asked at `now`: it let us wait in vain and is left alone for longer than before, or
    /// it answered in whatever way.
    pub fn heard(&mut self, registry: &str, silent: Option<&str>, now: DateTime<Utc>) {
        let at = self.0.iter().position(|known| known.registry == registry);
        let before = at.map(|at| self.0.remove(at));
        let Some(why) = silent else { return };
        let failures = before.map_or(0, |before| before.failures).saturating_add(1);
        let until = now.checked_add_signed(REGISTRY.after(failures)).unwrap_or(now);
        let (registry, why) = (registry.to_owned(), why.to_owned());
        self.0.push(Silence { registry, failures, until, why });
    }
}

impl StateDir {
    fn silences_path(&self) -> PathBuf {
        self.root().join("silent-registries.json")
    }

    /// The registries that were silent. Where that cannot be read, they are asked.
    #[must_use]
    pub fn silences(&self) -> Silences {
        let path = self.silences_path();
        let text = read_own(&path).unwrap_or_default();
        match newer_format(&text, FORMAT, &path) {
            Some(_) => Silences::default(),
            None => Silences(serde_json::from_slice::<File>(&text).unwrap_or_default().registries),
        }
    }

    /// Takes down which registries are silent. Of two passes at the same time the later one is right: at
    /// the worst one of them is asked once more.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn store_silences(&self, silences: &Silences) -> Result<(), Problem> {
        let path = self.silences_path();
        if silences.0.is_empty() {
            return match Files::OWN.remove(&path) {
                Err(cause) if cause.kind() != io::ErrorKind::NotFound => {
                    Err(not_written(&path, &cause))
                }
                Ok(()) | Err(_) => Ok(()),
            };
        }
        let file = File { format: FORMAT, registries: silences.0.clone() };
        let mut text = serde_json::to_vec_pretty(&file).unwrap_or_default();
        text.push(b'\n');
        sys::fs::replace(&path, &text).map_err(|cause| not_written(&path, &cause))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use chrono::{DateTime, TimeDelta};

    use super::Silences;
    use crate::state::StateDir;

    const GOLDEN: &str = include_str!("../../tests/golden/silent-registries-v1.json");

    #[test]
    fn who_is_silent_is_left_alone_for_longer_each_time_and_forgotten_when_it_answers() {
        let at = |seconds| DateTime::UNIX_EPOCH + TimeDelta::seconds(seconds);
        let mut silences = Silences::default();
        let rests = |silences: &Silences, now| silences.resting(at(now)).count();
        silences.heard("r:5000", None, at(0));
        assert_eq!(silences, Silences::default(), "it answered");
        silences.heard("r:5000", Some("no answer"), at(0));
        silences.heard("other", None, at(1));
        assert_eq!([0, 59, 60].map(|now| rests(&silences, now)), [1, 1, 0]);
        assert_eq!(rests(&silences, -1), 0, "the clock was set back");
        silences.heard("r:5000", Some("no answer"), at(60));
        assert_eq!([179, 180].map(|now| rests(&silences, now)), [1, 0], "two minutes");
        (0..20).for_each(|_| silences.heard("r:5000", Some("no answer"), at(1000)));
        assert_eq!([1599, 1600].map(|now| rests(&silences, now)), [1, 0], "never above ten");
        silences.heard("r:5000", None, at(1600));
        assert_eq!(silences, Silences::default());
    }

    #[test]
    fn the_first_format_is_read_for_ever_and_there_is_no_file_without_need() {
        let dir = tempfile::tempdir().unwrap();
        let (state, file) = (StateDir::at(dir.path()), dir.path().join("silent-registries.json"));
        assert_eq!(state.silences(), Silences::default());
        fs::write(&file, GOLDEN).unwrap();
        let known = state.silences();
        assert_eq!((known.0[0].registry.as_str(), known.0[0].failures), ("registry.example", 2));
        state.store_silences(&known).unwrap();
        assert_eq!(fs::read_to_string(&file).unwrap(), GOLDEN, "and written so");
        state.store_silences(&Silences::default()).unwrap();
        assert!(!file.exists());
        fs::write(&file, "half a").unwrap();
        assert_eq!(state.silences(), Silences::default(), "they are asked");
    }
}
