//! The last report of newer tags, and what registries have said for such reports. The loss of the first
//! repeats a notice, and that of the second some requests.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Local, TimeDelta, Utc};
use serde::{Deserialize, Serialize};

use crate::decide::named::named_enum;
use crate::decide::tag_order::Successors;
use crate::decide::version::name_and_tag;
use crate::state::record::Record;
use crate::state::storage::dir::StateDir;
use crate::state::storage::file::{FileFormat, StateFile};
use renew_base::problem::Problem;

const LAST_NAME: &str = "outdated.json";
const MEMORY_NAME: &str = "outdated-registries.json";
/// The time from a check to each retry for its temporarily unknown images. A day has no more retries.
const RETRY_DELAYS: [TimeDelta; 3] =
    [TimeDelta::hours(1), TimeDelta::hours(4), TimeDelta::hours(12)];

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
    /// The newest successor with the same major and the same variant, such as `pg16`.
    pub newest_same_major: Option<String>,
    /// The newest successor of all.
    pub newest: Option<String>,
    /// True if the platform or the date of one of these could not be checked.
    pub unconfirmed: bool,
    /// Why it is unknown, not comparable or unconfirmed.
    pub reason: Option<String>,
    /// True if it is unknown for a cause that may pass, such as a rate limit. Absent otherwise.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub temporary: bool,
    /// The file to edit: one of the repository, an env file of the host, or `env_command`.
    pub file: String,
    /// The variable there that has the tag. Absent if the file has the tag itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub variable: Option<String>,
    /// The time at which a successor has failed on this host, by its tag. Absent if none has.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub failed_here: BTreeMap<String, DateTime<Utc>>,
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
        let failures = String::from_iter(self.failures().map(|it| format!(" ({it})")));
        format!(
            "{} -> {}{doubt}{failures}",
            self.tag.as_deref().unwrap_or_default(),
            self.successors().join(" or ")
        )
    }

    /// `17.5 failed here on 2027-01-05`, so that nobody takes that successor again unwarned.
    pub fn failures(&self) -> impl Iterator<Item = String> {
        let day = |at: &DateTime<Utc>| at.with_timezone(&Local).date_naive();
        self.failed_here.iter().map(move |(tag, at)| format!("{tag} failed here on {}", day(at)))
    }

    /// `shop/compose.yaml`, or `shop/.env (APP_TAG)`.
    pub fn place(&self) -> String {
        let variable = self.variable.as_ref().map(|it| format!(" ({it})"));
        format!("{}{}", self.file, variable.unwrap_or_default())
    }

    /// Notes the successors that are in the quarantine of the service's `record`.
    pub fn note_failures(&mut self, record: &Record) {
        let (name, offers) = (name_and_tag(&self.image).0, self.successors());
        let of_projects = record.quarantine.values().filter_map(|it| it.get(&self.compose_service));
        let failed = of_projects.flatten().filter(|it| it.with.is_none()).filter_map(|it| {
            let (failed_name, tag) = name_and_tag(&it.target.image);
            (failed_name == name && offers.contains(&tag)).then(|| (tag.to_owned(), it.since))
        });
        self.failed_here = failed.collect();
    }

    /// Drops the offers that the release in the service's `record` has reached since the check.
    pub fn forget_deployed(&mut self, record: &Record) {
        if self.state != TagState::Outdated {
            return;
        }
        let (name, old) = name_and_tag(&self.image);
        let mut own = record.services().filter(|(key, _)| key.service == self.compose_service);
        let deployed = own.find_map(|(_, release)| {
            let (deployed_name, tag) = name_and_tag(&release.image);
            (deployed_name == name && Successors::of(old)?.is_newer(tag, old)).then_some(tag)
        });
        let Some((tag, mut left)) = deployed.and_then(|it| Some((it, Successors::of(it)?))) else {
            return;
        };
        self.successors().into_iter().for_each(|offer| left.consider(offer));
        let [within, beyond] = [&left.within_major, &left.beyond_major]
            .map(|it| it.newest_first().next().map(str::to_owned));
        let repository = self.image.split('@').next().and_then(|it| it.strip_suffix(old));
        self.image = format!("{}{tag}", repository.unwrap_or_default());
        (self.tag, self.newest) = (Some(tag.to_owned()), beyond.or_else(|| within.clone()));
        self.newest_same_major = within;
        if self.newest.is_none() {
            (self.state, self.unconfirmed) = (TagState::Current, false);
            (self.reason, self.releases) = (None, None);
        }
    }
}

/// The reason for a check of the daemon.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Occasion {
    Schedule,
    /// Only the images that were temporarily unknown are asked for.
    Retry,
}

/// The last check of the daemon.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LastCheck {
    format: FileFormat<1>,
    pub report: TagReport,
    /// The successors that a notice has named, by service and compose service.
    #[serde(rename = "told")]
    pub announced: BTreeMap<String, BTreeMap<String, BTreeSet<String>>>,
    /// The times of the last retries, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    retries: Vec<DateTime<Utc>>,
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

    /// Takes the `report` of a check. After a retry most entries are as old as they were, so the time stays.
    pub fn replace(&mut self, mut report: TagReport, occasion: Occasion) {
        if occasion == Occasion::Retry {
            self.retries.push(std::mem::replace(&mut report.checked_at, self.report.checked_at));
            self.retries.drain(..self.retries.len().saturating_sub(RETRY_DELAYS.len()));
        }
        self.report = report;
    }

    /// The time at which the temporarily unknown images are asked for again, if they are.
    pub fn retry_at(&self) -> Option<DateTime<Utc>> {
        let checked_at = self.report.checked_at;
        self.report.images.iter().find(|it| it.temporary)?;
        let n_since = self.retries.iter().filter(|at| **at > checked_at).count();
        let last = self.retries.last().map_or(checked_at, |at| checked_at.max(*at));
        let first_of_day =
            self.retries.first().filter(|_| self.retries.len() >= RETRY_DELAYS.len());
        let due = last + *RETRY_DELAYS.get(n_since)?;
        Some(first_of_day.map_or(due, |first| due.max(*first + TimeDelta::days(1))))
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
    /// The end of the `Retry-After` of each registry, or of that for its images alone.
    pub resting_until: BTreeMap<String, DateTime<Utc>>,
    /// The images of Docker Hub, by name and platform.
    pub images: BTreeMap<String, SeenImage>,
}

/// What a registry has had behind a tag.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SeenImage {
    pub at: DateTime<Utc>,
    /// False if it has had no released image for the platform.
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
    use chrono::TimeDelta;

    use super::{LastCheck, Occasion, Record, RegistryMemory, StateFile, TagReport, TagState};
    use crate::state::storage::file::render;

    fn last_check() -> LastCheck {
        serde_json::from_str(include_str!("../../../tests/golden/outdated-v1.json")).unwrap()
    }

    fn record() -> Record {
        let golden = include_str!("../../../tests/golden/service-record-v1-left.json");
        serde_json::from_str(golden).unwrap()
    }

    #[test]
    fn a_successor_that_has_failed_here_is_offered_with_the_day_of_its_failure() {
        let (mut entry, mut record) = (last_check().report.images.remove(0), record());
        let of_shop = record.quarantine.get_mut("shop").unwrap();
        let mut failure = of_shop["web"][0].clone();
        failure.target.image = "postgres:17.5".to_owned();
        let day = failure.since.with_timezone(&chrono::Local).date_naive();
        of_shop.insert("db".to_owned(), vec![failure]);
        entry.note_failures(&record);
        assert_eq!(entry.step(), format!("17.2 -> 17.5 or 18.1 (17.5 failed here on {day})"));
    }

    #[test]
    fn an_offer_is_forgotten_once_it_is_deployed() {
        for (deployed, expected) in [
            ("postgres:16.9", Some("17.2 -> 17.5 or 18.1")),
            ("other:18.1", Some("17.2 -> 17.5 or 18.1")),
            ("postgres:17.3", Some("17.3 -> 17.5 or 18.1")),
            ("postgres:17.5", Some("17.5 -> 18.1")),
            ("postgres:18.1", None),
            ("postgres:18.2", None),
        ] {
            let (mut entry, mut record) = (last_check().report.images.remove(0), record());
            let (key, _) = record.services().next().unwrap();
            let services = &mut record.projects.get_mut(&key.project).unwrap().services;
            services.get_mut(&key.service).unwrap().image = deployed.to_owned();
            entry.compose_service = key.service;
            entry.forget_deployed(&record);
            let step = (entry.state == TagState::Outdated).then(|| entry.step());
            assert_eq!(step.as_deref(), expected, "{deployed}");
        }
    }

    #[test]
    fn an_outage_is_retried_at_most_three_times_in_a_day_under_any_schedule() {
        for (hours_apart, expected) in [(168, &[1, 5, 17][..]), (2, &[1, 3, 5, 25, 27, 29])] {
            let mut last = last_check();
            assert_eq!(last.retry_at(), None);
            last.report.images[0].temporary = true;
            let (began, mut retried) = (last.report.checked_at, Vec::new());
            for hour in 1..48 {
                let checked_at = began + TimeDelta::hours(hour);
                let report = TagReport { checked_at, ..last.report.clone() };
                if hour % hours_apart == 0 {
                    last.replace(report, Occasion::Schedule);
                } else if last.retry_at().is_some_and(|at| at <= checked_at) {
                    last.replace(report, Occasion::Retry);
                    retried.push(hour);
                }
                last = LastCheck::parse(&render(&last), "f".as_ref()).unwrap();
            }
            assert_eq!(retried, expected);
        }
    }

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
