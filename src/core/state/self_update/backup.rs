//! The copy of the state from before a trial, and its restoration. Never touches events, keys or
//! the models that containers point to.

use std::path::{Path, PathBuf};

use serde_json::Value;

use super::slot_dir::SlotDir;
use crate::state::record::Record;
use crate::state::storage::dir::STACKS_MAX;
use crate::state::storage::file;
use renew_base::problem::Problem;
use renew_base::sys::disk::files::Files;

/// The condition under which a file is put back.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Restore {
    /// The file holds conclusions of renew, and those of a bad version are not trusted.
    Always,
    /// The file holds an order of a person or a fact outside this host, which a return cannot undo.
    IfUnreadable,
}

const FOLDERS: &[(&str, Restore)] = &[
    ("services", Restore::Always),
    ("releases", Restore::Always),
    ("history", Restore::Always),
    ("anchors", Restore::Always),
    ("paused", Restore::IfUnreadable),
    ("leases", Restore::IfUnreadable),
];

const FILES: &[(&str, Restore)] = &[
    ("last-good-config.json", Restore::Always),
    ("troubles.json", Restore::Always),
    ("silent-registries.json", Restore::Always),
    ("entries.json", Restore::IfUnreadable),
    ("folders.json", Restore::IfUnreadable),
    ("left-running.json", Restore::IfUnreadable),
    ("put-aside.json", Restore::IfUnreadable),
    ("pushed.json", Restore::IfUnreadable),
    ("push-runs.json", Restore::IfUnreadable),
];

/// The copy of the files of the host and of some services.
pub struct StateBackup<'a> {
    dir: &'a SlotDir,
    services: Vec<&'a String>,
}

impl<'a> StateBackup<'a> {
    /// The copy for `services`. Those of another configuration have no part in a trial.
    pub fn of(dir: &'a SlotDir, services: impl IntoIterator<Item = &'a String>) -> Self {
        StateBackup { dir, services: services.into_iter().collect() }
    }

    /// Replaces the copy.
    ///
    /// # Errors
    /// Fails if a file cannot be read or written.
    pub fn take(&self) -> Result<(), Problem> {
        Self::discard(self.dir);
        for (folder, _) in FOLDERS {
            let path = self.copy(folder);
            let created = Files::OWN.create_private_dirs(&path);
            created.map_err(|cause| file::not_written(&path, &cause))?;
        }
        self.names().try_for_each(|name| mirror(&self.original(&name), &self.copy(&name)))
    }

    /// Puts the copy back. May be repeated after a crash.
    ///
    /// # Errors
    /// Fails if a file cannot be read or written.
    pub fn restore(&self) -> Result<(), Problem> {
        if !self.copy("").is_dir() {
            return Ok(());
        }
        self.dir.state.prepare()?;
        for service in &self.services {
            // A run that has the lock will store its own record in any case.
            let Ok(_lock) = self.dir.state.lock(service) else { continue };
            let has_order = self.has_other_hold(service);
            for (name, rule) in files_of(service) {
                self.restore_file(&name, if has_order { Restore::IfUnreadable } else { rule })?;
            }
            for stack in 0..STACKS_MAX {
                let cached = self.dir.state.cache_path(service, stack);
                if cached.exists() {
                    file::remove(&cached)?;
                }
            }
        }
        FILES.iter().try_for_each(|(name, rule)| self.restore_file(name, *rule))
    }

    /// Takes the copy, or brings it up to date with the files that this version can still read.
    pub fn refresh(&self) -> Result<(), Problem> {
        if !self.copy("").is_dir() {
            return self.take();
        }
        let mut readable = self.names().filter(|name| !self.is_unreadable(name));
        readable.try_for_each(|name| mirror(&self.original(&name), &self.copy(&name)))
    }

    /// Puts back only the files that the version before could not read any more.
    pub fn restore_unreadable(&self) -> Result<(), Problem> {
        if !self.copy("").is_dir() {
            return Ok(());
        }
        self.names().try_for_each(|name| self.restore_file(&name, Restore::IfUnreadable))
    }

    /// Names a file that the version before the trial could not read any more.
    pub fn find_unreadable(&self) -> Option<String> {
        self.names().find(|name| self.is_unreadable(name))
    }

    /// Removes the copy, which holds secrets. The next trial removes whatever is left.
    pub fn discard(dir: &SlotDir) {
        let _ = Files::OWN.remove_all(&StateBackup::of(dir, []).copy(""));
    }

    fn restore_file(&self, name: &str, rule: Restore) -> Result<(), Problem> {
        if rule == Restore::Always || self.is_unreadable(name) {
            mirror(&self.copy(name), &self.original(name))?;
        }
        Ok(())
    }

    /// Returns true if an operator began or ended a hold during the trial. The old record would
    /// deploy the release that they went away from.
    fn has_other_hold(&self, service: &str) -> bool {
        let name = format!("services/{service}.json");
        let [before, now] = [self.copy(&name), self.original(&name)].map(|path| {
            let text = file::read(&path).ok()?.filter(|text| !Record::is_broken(text))?;
            Record::parse(&text, &path).ok().map(|it| (it.hold, it.order.map(|it| it.since)))
        });
        now.is_some_and(|now| now != before.unwrap_or_default())
    }

    fn is_unreadable(&self, name: &str) -> bool {
        format_of(&self.original(name)) > format_of(&self.copy(name))
    }

    fn names(&self) -> impl Iterator<Item = String> {
        let of_services = self.services.iter().flat_map(|service| files_of(service));
        of_services.map(|(name, _)| name).chain(FILES.iter().map(|(name, _)| (*name).to_owned()))
    }

    fn original(&self, name: &str) -> PathBuf {
        self.dir.state.root().join(name)
    }

    fn copy(&self, name: &str) -> PathBuf {
        self.dir.path.join("state-before").join(name)
    }
}

fn files_of(service: &str) -> impl Iterator<Item = (String, Restore)> {
    FOLDERS.iter().map(move |(folder, rule)| (format!("{folder}/{service}.json"), *rule))
}

/// The format of a file. A missing one has the first, and a broken one is beyond all.
fn format_of(path: &Path) -> u64 {
    match file::read_checksummed::<Value>(path) {
        None if path.exists() => u64::MAX,
        content => content.and_then(|content| content["format"].as_u64()).unwrap_or(1),
    }
}

/// Makes `to` equal to `from`, also in being absent.
fn mirror(from: &Path, to: &Path) -> Result<(), Problem> {
    match file::read(from)? {
        content if file::read(to).is_ok_and(|present| present == content) => Ok(()),
        Some(content) => file::write(to, &content),
        None => file::remove(to),
    }
}
