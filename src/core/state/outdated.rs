//! The last report of newer tags, and what registries have said for such reports. The loss of the first
//! repeats a notice, and that of the second some requests.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use crate::decide::named::named_enum;
use crate::state::storage::dir::StateDir;
use crate::state::storage::file::{FileFormat, StateFile};
use renew_base::problem::Problem;

const LAST_NAME: &str = "outdated.json";
const MEMORY_NAME: &str = "outdated-registries.json";

named_enum! {
    /// How the tag of an image stands beside the others of its repository.
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    pub enum TagState {
        /// None is newer.
        Current = "current",
        /// It has a successor.
        Outdated = "outdated",
        /// It has no number, or the image does not come from a registry.
        NotComparable = "not_comparable",
        /// Its repository or its stack cannot be read.
        Unknown = "unknown",
    }
}

/// The result of one check.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct TagReport {
    /// The time of the check.
    pub checked_at: DateTime<Utc>,
    /// One entry for each compose service that compose does not build, and that its stack does not leave out.
    pub images: Vec<TagEntry>,
}

/// The image of one compose service.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct TagEntry {
    /// The service.
    pub service: String,
    /// The compose service; empty if the stacks of the service cannot be read.
    pub compose_service: String,
    /// The image as git names it.
    pub image: String,
    /// Its tag, if it has one.
    pub tag: Option<String>,
    /// `current`, `outdated`, `not_comparable` or `unknown`.
    pub state: TagState,
    /// The newest successor with the same first number.
    pub newest_same_major: Option<String>,
    /// The newest successor of all.
    pub newest: Option<String>,
    /// True if the platform or the date of one of these could not be checked.
    pub unconfirmed: bool,
    /// Why it is unknown, not comparable or unconfirmed.
    pub reason: Option<String>,
    /// The file of the repository to edit.
    pub file: String,
    /// The address of the release notes, if the image names a known forge.
    pub releases: Option<String>,
}

/// The number of entries in each state.
#[derive(Debug, Serialize)]
pub struct TagCounts {
    /// Those without a successor.
    pub current: usize,
    /// Those with one.
    pub outdated: usize,
    /// Those whose tag has no number, or that come from no registry.
    pub not_comparable: usize,
    /// Those whose repository or stack cannot be read.
    pub unknown: usize,
}

/// The JSON form of a report.
#[derive(Debug, Serialize)]
pub struct CountedReport {
    #[serde(flatten)]
    pub report: TagReport,
    /// The number of entries in each state.
    pub counts: TagCounts,
}

impl TagReport {
    pub fn with(&self, state: TagState) -> impl Iterator<Item = &TagEntry> {
        self.images.iter().filter(move |it| it.state == state)
    }

    pub fn counted(self) -> CountedReport {
        let count = |state| self.with(state).count();
        let counts = TagCounts {
            current: count(TagState::Current),
            outdated: count(TagState::Outdated),
            not_comparable: count(TagState::NotComparable),
            unknown: count(TagState::Unknown),
        };
        CountedReport { report: self, counts }
    }
}

impl TagCounts {
    pub fn in_words(&self) -> String {
        let TagCounts { current, outdated, not_comparable, unknown } = self;
        format!(
            "{current} current, {outdated} outdated, {not_comparable} not comparable, {unknown} unknown"
        )
    }
}

impl TagEntry {
    /// `shop/db`, or `shop` for a service that cannot be read.
    pub fn name(&self) -> String {
        [&*self.service, &self.compose_service].join("/").trim_end_matches('/').to_owned()
    }

    /// Its one or two successors, the older first.
    pub fn successors(&self) -> Vec<&str> {
        let mut tags =
            Vec::from_iter(self.newest_same_major.iter().chain(&self.newest).map(String::as_str));
        tags.dedup();
        tags
    }

    /// `17.2 -> 17.5 or 18.1`
    pub fn step(&self) -> String {
        let doubt = if self.unconfirmed { " (unconfirmed)" } else { "" };
        format!(
            "{} -> {}{doubt}",
            self.tag.as_deref().unwrap_or_default(),
            self.successors().join(" or ")
        )
    }
}

/// The last check of the daemon.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LastCheck {
    format: FileFormat<1>,
    pub report: TagReport,
    /// The successors that a notice has named, by service and compose service.
    #[serde(rename = "told")]
    pub announced: BTreeMap<String, BTreeMap<String, BTreeSet<String>>>,
}

impl StateFile for LastCheck {
    fn recover(_: &std::path::Path, _: &serde_json::Error) -> LastCheck {
        LastCheck::default()
    }
}

impl LastCheck {
    /// Returns `None` if there was none, or its file cannot be read.
    pub fn of(state: &StateDir) -> Option<LastCheck> {
        let stored = LastCheck::load_or_default(&state.root().join(LAST_NAME));
        Some(stored).filter(|it| *it != LastCheck::default())
    }

    /// # Errors
    /// Fails if the file cannot be replaced.
    pub fn store(&self, state: &StateDir) -> Result<(), Problem> {
        self.save(&state.root().join(LAST_NAME))
    }
}

/// What must not be asked again soon.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct RegistryMemory {
    format: FileFormat<1>,
    /// The end of the `Retry-After` of each registry.
    pub resting_until: BTreeMap<String, DateTime<Utc>>,
    /// The images of Docker Hub, by name and platform.
    pub images: BTreeMap<String, SeenImage>,
}

/// What a registry has had behind a tag.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SeenImage {
    pub at: DateTime<Utc>,
    /// False if it has had no image for the platform.
    pub exists: bool,
    /// `None` also for the zero date of a reproducible build.
    pub built: Option<DateTime<Utc>>,
    pub releases: Option<String>,
}

impl StateFile for RegistryMemory {
    fn recover(_: &std::path::Path, _: &serde_json::Error) -> RegistryMemory {
        RegistryMemory::default()
    }

    fn is_needed(&self) -> bool {
        *self != RegistryMemory::default()
    }
}

impl RegistryMemory {
    pub fn of(state: &StateDir) -> RegistryMemory {
        RegistryMemory::load_or_default(&state.root().join(MEMORY_NAME))
    }

    /// # Errors
    /// Fails if the file cannot be replaced.
    pub fn store(&self, state: &StateDir) -> Result<(), Problem> {
        state.prepare()?;
        self.save(&state.root().join(MEMORY_NAME))
    }
}

#[cfg(test)]
mod tests {
    use super::{LastCheck, RegistryMemory, StateFile};
    use crate::state::storage::file::render;

    #[test]
    fn the_first_formats_open_whole() {
        let golden = include_bytes!("../../../tests/golden/outdated-v1.json");
        let last = LastCheck::parse(golden, "f".as_ref()).unwrap();
        assert_eq!(last.report.images[0].step(), "17.2 -> 17.5 or 18.1");
        assert_eq!(render(&last), golden);

        let golden = include_bytes!("../../../tests/golden/outdated-registries-v1.json");
        assert_eq!(render(&RegistryMemory::parse(golden, "f".as_ref()).unwrap()), golden);
    }
}
