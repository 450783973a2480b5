//! Which services a configuration had, so that one that is not in it any more is told, and one that only has
//! another name keeps what is known of it. One small file, written when that changes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::{STACKS_MAX, ServiceLock, StateDir, newer_format, not_written};
use crate::problem::Problem;
use crate::sys;
use crate::sys::files::Files;
use crate::sys::fs::read_own;

/// The format this renew writes. It reads this one and all before.
const FORMAT: u32 = 1;

/// Folders with a file for each service. The record comes last: as long as it is there, what was begun with a
/// service can be done again.
const FOLDERS: [&str; 5] = ["paused", "history", "releases", "anchors", "services"];

#[derive(Debug, Default, Serialize, Deserialize)]
struct File {
    format: u32,
    /// Names of services by configuration file: several may share a state directory.
    configs: BTreeMap<PathBuf, BTreeSet<String>>,
}

/// The services of this host as a configuration has them: by name, the compose files from the root of the
/// working tree.
pub type Entries = BTreeMap<String, BTreeSet<String>>;

/// What a configuration has no more.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Former {
    /// Services that have another name now: from the new one to the old.
    pub renamed: BTreeMap<String, String>,
    /// Services that are gone.
    pub removed: BTreeSet<String>,
}

impl StateDir {
    fn entries_path(&self) -> PathBuf {
        self.root.join("entries.json")
    }

    /// What cannot be read is not known: then nothing counts as gone.
    fn entries(&self) -> File {
        let path = self.entries_path();
        let text = read_own(&path).unwrap_or_default();
        match newer_format(&text, FORMAT, &path) {
            Some(_) => File::default(),
            None => serde_json::from_slice(&text).unwrap_or_default(),
        }
    }

    /// What the configuration at `path` had before and has not among its `entries` now. One that is new and has
    /// the very compose files of one that is gone is the same under another name.
    #[must_use]
    pub fn former(&self, path: &Path, entries: &Entries) -> Former {
        let known = self.entries().configs;
        let elsewhere = |name: &String| {
            known
                .iter()
                .any(|(other, names)| other != path && other.is_file() && names.contains(name))
        };
        let gone = known.get(path).into_iter().flatten();
        let gone = gone.filter(|name| !entries.contains_key(*name) && !elsewhere(name));
        let mut former = Former { removed: gone.cloned().collect(), ..Former::default() };
        if former.removed.is_empty() {
            return former;
        }
        for (new, files) in entries {
            let is_known = known.get(path).is_some_and(|names| names.contains(new));
            if is_known || self.record_path(new).exists() {
                continue;
            }
            let same = |old: &&String| {
                let paths = self.record(old).map(|record| record.paths).unwrap_or_default();
                !files.is_empty() && files.is_subset(&paths)
            };
            if let Some(old) = former.removed.iter().find(same).cloned() {
                former.removed.remove(&old);
                former.renamed.insert(new.clone(), old);
            }
        }
        former
    }

    /// Takes down which services the configuration at `path` has; the same as before writes nothing.
    ///
    /// # Errors
    /// When the file cannot be replaced.
    pub fn store_entries(&self, path: &Path, names: BTreeSet<String>) -> Result<(), Problem> {
        let mut file = self.entries();
        if file.configs.get(path) == Some(&names) {
            return Ok(());
        }
        file.format = FORMAT;
        file.configs.retain(|other, _| other.is_file());
        file.configs.insert(path.to_path_buf(), names);
        let own = self.entries_path();
        let text = serde_json::to_vec_pretty(&file).unwrap_or_default();
        sys::fs::replace(&own, &text).map_err(|cause| not_written(&own, &cause))
    }

    /// The same state directory, in which services are found under the names that they had. For those who only
    /// look.
    #[must_use]
    pub fn under_former_names(mut self, former: &Former) -> StateDir {
        self.filed.clone_from(&former.renamed);
        self
    }

    /// The name under which a service is on file.
    pub(super) fn filed<'n>(&'n self, service: &'n str) -> &'n str {
        self.filed.get(service).map_or(service, String::as_str)
    }

    /// The file of a service in one of the folders.
    pub(super) fn file_of(&self, folder: &str, service: &str) -> PathBuf {
        self.root.join(folder).join(format!("{}.json", self.filed(service)))
    }

    /// Gives all that is known of a service to the one that it is now. Cut off, it is done again.
    ///
    /// # Errors
    /// When a file cannot be renamed.
    pub fn rename_service(&self, old: &ServiceLock, new: &ServiceLock) -> Result<(), Problem> {
        for (from, to) in self.files_of(old.service()).into_iter().zip(self.files_of(new.service()))
        {
            match Files::OWN.rename(&from, &to) {
                Err(cause) if cause.kind() != std::io::ErrorKind::NotFound => {
                    return Err(not_written(&to, &cause));
                }
                Ok(()) | Err(_) => {}
            }
        }
        Ok(())
    }

    /// Forgets all about a service. Cut off, it is done again.
    ///
    /// # Errors
    /// When a file cannot be removed.
    pub fn forget_service(&self, lock: &ServiceLock) -> Result<(), Problem> {
        for file in self.files_of(lock.service()) {
            match Files::OWN.remove(&file) {
                Err(cause) if cause.kind() != std::io::ErrorKind::NotFound => {
                    return Err(not_written(&file, &cause));
                }
                Ok(()) | Err(_) => {}
            }
        }
        Ok(())
    }

    /// The files of a service, there or not, the record last.
    fn files_of(&self, service: &str) -> Vec<PathBuf> {
        let cached = (0..STACKS_MAX).map(|stack| self.cache_path(service, stack));
        cached.chain(FOLDERS.iter().map(|folder| self.file_of(folder, service))).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{Entries, Former, StateDir};
    use crate::state::Record;

    /// `a=a.yml` is a service with one compose file.
    fn entries(text: &str) -> Entries {
        let one = |text: &str| {
            let (name, file) = text.split_once('=').unwrap();
            (name.to_owned(), BTreeSet::from([file.to_owned()]))
        };
        text.split_whitespace().map(one).collect()
    }

    #[test]
    fn who_is_gone_and_who_has_another_name() {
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
            assert_eq!(state.former(&config, &entries(before)), Former::default(), "never seen");
            for (name, paths) in entries(before) {
                let lock = state.lock(&name).unwrap();
                state.store(&lock, &Record { paths, ..Record::default() }).unwrap();
            }
            state.store_entries(&config, entries(before).into_keys().collect()).unwrap();
            let former = state.former(&config, &entries(now));
            let pairs = former.renamed.iter().map(|(new, old)| format!("{new}<{old}"));
            assert_eq!(pairs.collect::<Vec<_>>().join(" "), renamed, "{before} -> {now}");
            let gone: Vec<&str> = former.removed.iter().map(String::as_str).collect();
            assert_eq!(gone.join(" "), removed, "{before} -> {now}");
            let other = dir.path().join("other");
            assert_eq!(state.former(&other, &entries(now)), Former::default(), "of another file");
        }
    }

    #[test]
    fn what_is_known_goes_along_or_is_forgotten() {
        let dir = tempfile::tempdir().unwrap();
        let state = StateDir::at(&dir.path().join("state"));
        state.prepare().unwrap();
        let (old, new) = (state.lock("old").unwrap(), state.lock("new").unwrap());
        let record = Record { commit: "1".to_owned(), ..Record::default() };
        state.store(&old, &record).unwrap();
        state.keep_release(&old, &record, 2).unwrap();
        let former =
            Former { renamed: [("new".to_owned(), "old".to_owned())].into(), ..Former::default() };
        let looking = state.clone().under_former_names(&former);
        assert_eq!(looking.record("new").unwrap().commit, "1");
        state.rename_service(&old, &new).unwrap();
        assert_eq!(state.record("new").unwrap().commit, "1");
        assert_eq!((state.releases("new").len(), state.releases("old").len()), (1, 0));
        state.forget_service(&new).unwrap();
        assert_eq!(state.record("new").unwrap(), Record::default());
        assert!(state.releases("new").is_empty());
    }
}
