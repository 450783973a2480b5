//! The earlier releases of a service, to which a rollback can return. They are stored beside the
//! record, so that a settled run does not read them.

pub mod destination;
mod rotations;
mod set_back;
mod snapshot_choice;
pub mod values;

use std::collections::BTreeSet;
use std::path::Path;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use super::record::Record;
use super::record::projects::{Projects, ServiceRecord};
use super::snapshots::REGRET;
use super::storage::dir::StateDir;
use super::storage::file;
use super::storage::file::StateFile;
use super::storage::locks::ServiceLock;
use crate::decide::plan::ServiceKey;
use crate::decide::settings::Block;
use renew_base::problem::Problem;
use rotations::Rotation;

/// An earlier release, as its record described it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Release {
    /// Its number, growing.
    pub id: u64,
    /// The commit it came with.
    pub commit: String,
    /// Time at which it became the current release.
    #[serde(default)]
    pub at: Option<DateTime<Utc>>,
    /// Time at which another release took its place.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<DateTime<Utc>>,
    /// Its compose projects.
    pub projects: Projects,
    /// The settings from its compose files.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub settings: Vec<Block>,
}

impl Release {
    /// The current release of a record.
    pub fn of(record: &Record) -> Release {
        Release {
            id: record.release,
            commit: record.commit.clone(),
            at: record.at,
            until: None,
            projects: record.projects.clone(),
            settings: record.settings.released.clone(),
        }
    }

    /// Finds one of its compose services.
    pub fn service(&self, key: &ServiceKey) -> Option<&ServiceRecord> {
        self.projects.get(&key.project)?.services.get(&key.service)
    }

    /// Lists its compose services.
    pub fn services(&self) -> impl Iterator<Item = (ServiceKey, &ServiceRecord)> {
        super::record::projects::services(&self.projects)
    }
}

#[derive(Default, Serialize, Deserialize)]
pub struct File {
    format: u32,
    releases: Vec<Release>,
    /// The rotations since the oldest of them. The releases around one may not be kept.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    rotations: Vec<Rotation>,
}

impl StateFile for File {
    /// A newer file is parsed too, for the warning if that fails. [`load`] ignores its content.
    const FORMAT_MAX: u32 = u32::MAX;

    fn recover(path: &Path, cause: &serde_json::Error) -> File {
        log::warn!("{} is broken: {cause}", path.display());
        File::default()
    }
}

/// Loads the earlier releases of a service, newest last; empty if the file is unreadable or too new.
pub fn load(state: &StateDir, service: &str) -> Vec<Release> {
    load_file(state, service).releases
}

fn load_file(state: &StateDir, service: &str) -> File {
    let file = File::load_or_default(&state.file_of("releases", service));
    if file.format <= File::FORMAT { file } else { File::default() }
}

/// The numbers and the projects of releases.
fn in_sequence<'r>(releases: impl Iterator<Item = &'r Release>) -> Vec<(u64, &'r Projects)> {
    releases.map(|release| (release.id, &release.projects)).collect()
}

/// Adds the current release before it is replaced, and keeps as many as [`trim`].
///
/// # Errors
/// Fails if the file cannot be replaced.
pub fn add(
    state: &StateDir,
    lock: &ServiceLock,
    record: &Record,
    n_kept: usize,
) -> Result<(), Problem> {
    let (mut stored, current) = (load_file(state, lock.service()), Release::of(record));
    let sequence = in_sequence(stored.releases.iter().chain([&current]));
    stored.rotations = rotations::along(stored.rotations, &sequence);
    stored.releases.retain(|known| known.id != current.id);
    stored.releases.push(current);
    save(state, lock, stored, n_kept)
}

/// Forgets all but the `n_kept` newest earlier releases, those that have a snapshot, and those with the
/// previous version of a compose service.
///
/// # Errors
/// Fails if the file cannot be replaced.
pub fn trim(state: &StateDir, lock: &ServiceLock, n_kept: usize) -> Result<(), Problem> {
    let stored = load_file(state, lock.service());
    if stored.releases.len() <= n_kept {
        return Ok(());
    }
    save(state, lock, stored, n_kept)
}

/// Lets an image stand for one of the same sources that is gone.
pub fn replace_image(
    state: &StateDir,
    lock: &ServiceLock,
    old: &str,
    new: &str,
) -> Result<(), Problem> {
    let mut stored = load_file(state, lock.service());
    for release in &mut stored.releases {
        super::record::projects::replace_image(&mut release.projects, old, new);
    }
    save(state, lock, stored, usize::MAX)
}

fn save(
    state: &StateDir,
    lock: &ServiceLock,
    File { mut releases, mut rotations, .. }: File,
    n_kept: usize,
) -> Result<(), Problem> {
    let excess = releases.len().saturating_sub(n_kept);
    let record = state.record(lock.service()).unwrap_or_default();
    for release in releases.iter_mut().filter(|release| release.id != record.release) {
        release.until = release.until.or(record.at);
    }
    let previous = with_previous_versions(&releases, &record);
    let is_needed = |id| record.data.has_snapshot(id) || previous.contains(&id);
    releases.extract_if(..excess, |release| !is_needed(release.id)).for_each(drop);
    rotations.retain(|rotation| releases.iter().any(|release| release.id < rotation.release));
    let path = state.file_of("releases", lock.service());
    let stored = File { format: File::FORMAT, releases, rotations };
    let text = serde_json::to_vec_pretty(&stored).unwrap_or_default();
    if matches!(file::read(&path), Ok(Some(before)) if before == text) {
        return Ok(());
    }
    file::write(&path, &text)
}

/// The ids of the last release before the present image of each compose service, unless the latest change
/// came more than seven days after that. Updates of side services would otherwise push them out.
fn with_previous_versions(releases: &[Release], record: &Record) -> BTreeSet<u64> {
    let previous = record.services().filter_map(|(key, now)| {
        let is_other = |past: &ServiceRecord| past.image_id != now.image_id;
        releases.iter().rfind(|release| release.service(&key).is_some_and(is_other))
    });
    let is_recent =
        |it: &&Release| it.until.zip(record.at).is_some_and(|(end, now)| now - end < REGRET);
    previous.filter(is_recent).map(|release| release.id).collect()
}

#[cfg(test)]
mod tests {
    use super::File;

    #[test]
    fn the_first_format_is_read_for_ever() {
        let golden = include_str!("../../../tests/golden/releases-v1.json");
        let file: File = serde_json::from_str(golden).unwrap();
        let [release] = &file.releases[..] else { panic!("one release") };
        assert!(release.id == 3 && release.at.is_some() && !release.commit.is_empty());
        let services = release.projects.values().flat_map(|project| project.services.values());
        assert!(services.map(|service| &service.image_id).any(|id| !id.is_empty()));
    }

    #[test]
    fn rotations_are_part_of_the_first_format() {
        let golden = include_str!("../../../tests/golden/releases-v1-rotations.json");
        let file: File = serde_json::from_str(golden).unwrap();
        let expected: serde_json::Value = serde_json::from_str(golden).unwrap();
        assert_eq!(serde_json::to_value(file).unwrap(), expected);
    }
}
