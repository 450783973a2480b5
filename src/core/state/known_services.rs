//! The service names that each configuration had, to detect removed and renamed services. One small
//! file, written only when the names change.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::loss::StateLoss;
use super::storage::dir::{STACKS_MAX, StateDir};
use super::storage::file;
use super::storage::file::StateFile;
use super::storage::locks::ServiceLock;
use super::{CopyStage, Record};
use renew_base::problem::Problem;
use renew_base::sys::disk::fs::Stamp;

const NAME: &str = "entries.json";

/// Folders with a file for each service. The record comes last: while it exists, an interrupted
/// rename or removal is repeated.
const FOLDERS: [&str; 9] = [
    "leases",
    "paused",
    "history",
    "releases",
    "anchors",
    super::jobs::FOLDER,
    super::sites::FOLDER,
    super::host_files::FOLDER,
    "services",
];

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct File {
    format: u32,
    /// Names of services by configuration file: several may share a state directory.
    configs: BTreeMap<PathBuf, BTreeSet<String>>,
}

impl StateFile for File {
    const IS_CACHED: bool = true;
}

/// The configured services of this host: name, and compose files relative to the working tree.
pub type ComposeFilesByService = BTreeMap<String, BTreeSet<String>>;

/// The service names that a configuration no longer has.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FormerServices {
    /// Services that have another name now: from the new one to the old.
    pub renamed: BTreeMap<String, String>,
    /// Services that are gone.
    pub removed: BTreeSet<String>,
}

/// Compares the `entries` of the configuration at `path` with its stored names. A new service with
/// the compose files of a removed one counts as renamed. An unreadable file names none. A known heir takes
/// the state of its old name even if an earlier service of its own name has left some behind.
pub fn former(
    state: &StateDir,
    path: &Path,
    entries: &ComposeFilesByService,
    old_name_by_heir: &BTreeMap<String, String>,
) -> FormerServices {
    let mut configs = File::load_or_default(&state.root().join(NAME)).configs;
    let known = configs.remove(path).unwrap_or_default();
    let mut former = FormerServices::default();
    for name in known.iter().filter(|name| !entries.contains_key(*name)) {
        if !configs.iter().any(|(other, names)| other.is_file() && names.contains(name)) {
            former.removed.insert(name.clone());
        }
    }
    if former.removed.is_empty() {
        return former;
    }
    for (new, files) in entries {
        let is_unused = !known.contains(new) && !state.record_path(new).exists();
        let mut earlier =
            former.removed.iter().filter(|old| is_unused || old_name_by_heir.get(new) == Some(old));
        if let Some(old) = earlier.find(|old| uses_all(state, old, files)).cloned() {
            former.removed.remove(&old);
            former.renamed.insert(new.clone(), old);
        }
    }
    former
}

/// Returns a value that changes whenever names are stored.
pub fn stamp(state: &StateDir) -> Stamp {
    Stamp::of(&state.root().join(NAME))
}

/// Stores the service names of the configuration at `path`, if they changed.
///
/// # Errors
/// Fails if the file cannot be replaced.
pub fn save(state: &StateDir, path: &Path, names: BTreeSet<String>) -> Result<(), Problem> {
    let mut configs = File::load_or_default(&state.root().join(NAME)).configs;
    if configs.get(path) == Some(&names) {
        return Ok(());
    }
    configs.retain(|other, _| other.is_file());
    configs.insert(path.to_path_buf(), names);
    File { format: File::FORMAT, configs }.save(&state.root().join(NAME))
}

/// Moves the files of a service to its new name. Can be repeated after an interruption.
///
/// # Errors
/// Fails if a file cannot be renamed.
pub fn rename(state: &StateDir, old: &ServiceLock, new: &ServiceLock) -> Result<(), Problem> {
    StateLoss::rename(state, old.service(), new.service())?;
    for (from, to) in files_of(state, old.service()).iter().zip(files_of(state, new.service())) {
        file::rename(from, &to)?;
    }
    Ok(())
}

/// Removes the files of a service. Can be repeated after an interruption.
///
/// # Errors
/// Fails if a file cannot be removed.
pub fn forget(state: &StateDir, lock: &ServiceLock) -> Result<(), Problem> {
    files_of(state, lock.service()).iter().try_for_each(|path| file::remove(path))
}

/// Like [`forget`], but leaves a record with nothing but the service's copies of data and its own
/// volumes, if it has any.
///
/// # Errors
/// Fails if a file cannot be removed or replaced.
pub fn forget_all_but_copies(state: &StateDir, lock: &ServiceLock) -> Result<(), Problem> {
    let old = state.record(lock.service())?;
    let mut rest = Record { newest_release: old.newest_release, ..Record::default() };
    rest.data.copies = old.data.listed().cloned().collect();
    rest.own_volumes = old.own_volumes;
    if rest.data.copies.is_empty() && rest.own_volumes.is_empty() {
        return forget(state, lock);
    }
    rest.data.advance(CopyStage::Fresh, CopyStage::Kept);
    let (files, record) = (files_of(state, lock.service()), state.record_path(lock.service()));
    files.iter().filter(|path| **path != record).try_for_each(|path| file::remove(path))?;
    state.store(lock, &rest)
}

/// Moves the history of a service away, so that it outlasts [`forget`].
///
/// # Errors
/// Fails if the file cannot be renamed.
pub fn keep_history(state: &StateDir, lock: &ServiceLock) -> Result<(), Problem> {
    let service = lock.service();
    file::rename(&state.file_of("history", service), &state.file_of("history", &kept_name(service)))
}

/// The name under which that history is read. No service can have it.
pub fn kept_name(service: &str) -> String {
    format!("{service}~")
}

/// Returns true if the recorded release of `service` uses all of `files`.
fn uses_all(state: &StateDir, service: &str, files: &BTreeSet<String>) -> bool {
    state.record(service).is_ok_and(|record| !files.is_empty() && files.is_subset(&record.paths))
}

/// Lists the files that a service may have, the record last.
fn files_of(state: &StateDir, service: &str) -> Vec<PathBuf> {
    let cached = (0..STACKS_MAX).map(|stack| state.cache_path(service, stack));
    let cached = cached.chain([state.folder_files_path(service), state.compared_path(service)]);
    cached.chain(FOLDERS.iter().map(|folder| state.file_of(folder, service))).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{ComposeFilesByService, FormerServices, StateDir};
    use crate::state::{Record, known_services, releases};

    /// `a=a.yml` is a service with one compose file.
    fn entries(text: &str) -> ComposeFilesByService {
        let one = |text: &str| {
            let (name, file) = text.split_once('=').unwrap();
            (name.to_owned(), BTreeSet::from([file.to_owned()]))
        };
        text.split_whitespace().map(one).collect()
    }

    #[test]
    fn removed_and_renamed_services_are_told_apart() {
        for (before, now, renamed, removed) in [
            ("a=a.yml b=b.yml", "a=a.yml b=b.yml", "", ""),
            ("a=a.yml b=b.yml", "a=a.yml", "", "b"),
            ("a=a.yml b=b.yml", "a=a.yml c=b.yml", "c<b", ""),
            ("a=a.yml b=b.yml", "c=a.yml d=b.yml", "c<a d<b", ""),
            ("a=a.yml b=b.yml", "a=b.yml", "", "b"),
            ("a=a.yml", "b=b.yml", "", "a"),
            ("a=a.yml", "a=b.yml c=a.yml", "", ""),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let (state, config) = (StateDir::at(&dir.path().join("state")), dir.path().join("c"));
            std::fs::write(&config, "").unwrap();
            state.prepare().unwrap();
            assert_eq!(
                known_services::former(&state, &config, &entries(before), &[].into()),
                FormerServices::default(),
                "never seen"
            );
            for (name, paths) in entries(before) {
                let lock = state.lock(&name).unwrap();
                state.store(&lock, &Record { paths, ..Record::default() }).unwrap();
            }
            known_services::save(&state, &config, entries(before).into_keys().collect()).unwrap();
            let former = known_services::former(&state, &config, &entries(now), &[].into());
            let pairs = former.renamed.iter().map(|(new, old)| format!("{new}<{old}"));
            assert_eq!(pairs.collect::<Vec<_>>().join(" "), renamed, "{before} -> {now}");
            let gone: Vec<&str> = former.removed.iter().map(String::as_str).collect();
            assert_eq!(gone.join(" "), removed, "{before} -> {now}");
            let other = dir.path().join("other");
            assert_eq!(
                known_services::former(&state, &other, &entries(now), &[].into()),
                FormerServices::default(),
                "of another file"
            );
        }
    }

    #[test]
    fn state_follows_a_rename_and_goes_with_a_removal() {
        let dir = tempfile::tempdir().unwrap();
        let state = StateDir::at(&dir.path().join("state"));
        state.prepare().unwrap();
        let (old, new) = (state.lock("old").unwrap(), state.lock("new").unwrap());
        let record = Record { commit: "1".to_owned(), ..Record::default() };
        state.store(&old, &record).unwrap();
        releases::add(&state, &old, &record, 2).unwrap();
        let former = FormerServices {
            renamed: [("new".to_owned(), "old".to_owned())].into(),
            ..FormerServices::default()
        };
        let looking = state.clone().under_former_names(&former.renamed);
        assert_eq!(looking.record("new").unwrap().commit, "1");
        known_services::rename(&state, &old, &new).unwrap();
        assert_eq!(state.record("new").unwrap().commit, "1");
        assert_eq!(
            (releases::load(&state, "new").len(), releases::load(&state, "old").len()),
            (1, 0)
        );
        known_services::forget(&state, &new).unwrap();
        assert_eq!(state.record("new").unwrap(), Record::default());
        assert!(releases::load(&state, "new").is_empty());
    }
}
