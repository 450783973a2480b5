//! What must survive a restart: one record per service, one lock per service, and a cache that may
//! be lost. Written only through the lock of its service, by atomic replacement.

mod anchors;
mod attempt;
mod cache;
mod checksum;
mod commits;
mod delays;
#[cfg(test)]
pub(crate) mod fuzz;
pub mod history;
mod images;
mod known_services;
mod local_work;
mod locks;
mod memory;
mod origin;
mod pass_problems;
mod pause;
mod quarantine;
mod record;
mod releases;
pub mod reported;
mod secrets;
mod service_key;
mod silent_registries;
mod skipped;
mod unchecked_images;

pub use attempt::Attempt;
pub use cache::Resolved;
pub use delays::{Delay, Delays};
pub use history::History;
pub use images::{Fetched, Images};
pub use known_services::{Entries, Former};
pub use local_work::PutAside;
pub use locks::ServiceLock;
pub use origin::Unlike;
pub use pause::Pause;
pub use quarantine::{Hold, Probation, Quarantine, Quarantines};
pub use record::{FORMAT, ProjectRecord, Projects, Record, ServiceRecord};
pub use releases::Release;
pub use silent_registries::{Silence, Silences};

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use crate::problem::{Cause, Problem};
use crate::sys;
use crate::sys::files::Files;
use crate::sys::fs::read_own;
use crate::sys::trust::{self, Distrust, Owners};

/// How many stacks of a service are looked through for what compose last made of one.
const STACKS_MAX: usize = 64;

/// The folders of the state. All of them are swept.
const FOLDERS: &[&str] = &[
    "services", "paused", "history", "locks", "cache", "models", "releases", "running", "anchors",
    "tmp",
];

/// The state directory.
#[derive(Debug, Clone)]
pub struct StateDir {
    root: PathBuf,
    /// Services that are on file under another name.
    filed: BTreeMap<String, String>,
}

impl StateDir {
    /// The state directory at `root`, which need not exist yet.
    #[must_use]
    pub fn at(root: &Path) -> StateDir {
        StateDir { root: root.to_path_buf(), filed: BTreeMap::new() }
    }

    /// Where it is.
    #[must_use]
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Whether a path is one of its folders, or lies in one: what is there is renew's to remove.
    #[must_use]
    pub fn keeps(&self, path: &Path) -> bool {
        FOLDERS.iter().any(|folder| path.starts_with(self.root.join(folder)))
    }

    /// Makes the directory and its folders, private to us, and checks that it is.
    ///
    /// # Errors
    /// When it cannot be made or written, or others can write it.
    pub fn prepare(&self) -> Result<(), Problem> {
        let fail = |cause: io::Error| {
            Problem::setup(
                Cause::StateDir,
                format!("cannot use the state directory {}: {cause}", self.root.display()),
                "make it writable for the user that runs renew, or set state_dir",
            )
        };
        self.check()?;
        for folder in [""].iter().chain(FOLDERS) {
            let path = self.root.join(folder);
            if !path.is_dir() {
                Files::OWN.create_private_dirs(&path).map_err(fail)?;
            }
            // Where anybody may make folders, somebody else may have made this one first.
            trust::check(&path, Owners::Root)
                .map_err(|distrust| open_to_others(&path, distrust))?;
            sys::temp::sweep_dead(Files::OWN, &path).map_err(fail)?;
        }
        // Inside a working tree it must not show up as work to be committed.
        let ignore = self.root.join(".gitignore");
        if !ignore.exists() {
            Files::OWN.write(&ignore, b"*\n").map_err(fail)?;
        }
        Ok(())
    }

    /// Refuses a directory that others can write, or, as root, put another in the place of. Changes
    /// nothing; one that is not there yet is judged by where it would be.
    ///
    /// # Errors
    /// Who could change it, and the command that mends it.
    pub fn check(&self) -> Result<(), Problem> {
        let shown = self.root.display();
        if fs::metadata(&self.root).is_ok_and(|meta| meta.mode() & 0o022 != 0) {
            return Err(Problem::setup(
                Cause::StateDirOpen,
                format!("others can write the state directory {shown}"),
                format!("run `chmod 0700 {shown}`"),
            ));
        }
        trust::check_before_making(&self.root)
            .map_err(|distrust| open_to_others(&self.root, distrust))
    }

    /// Where the child that a run of this service has in flight is written down.
    #[must_use]
    pub fn running(&self, service: &str) -> PathBuf {
        self.root.join("running").join(service)
    }

    /// Where the git process that works on the repository is written down. No service has such a name.
    #[must_use]
    pub fn running_git(&self) -> PathBuf {
        self.root.join("running").join("git~")
    }

    /// Where the model that is applied for one stack of a service is kept.
    #[must_use]
    pub fn model(&self, service: &str, stack: usize) -> PathBuf {
        self.models().join(format!("{service}.{stack}.json"))
    }

    /// Where all applied models are: containers made from one of them have it in their labels.
    #[must_use]
    pub fn models(&self) -> PathBuf {
        self.root.join("models")
    }

    /// Where temporary things of runs live.
    #[must_use]
    pub fn temp(&self) -> PathBuf {
        self.root.join("tmp")
    }

    /// The services that have a record, also those that left the configuration.
    #[must_use]
    pub fn recorded(&self) -> Vec<String> {
        let files = fs::read_dir(self.root.join("services")).into_iter().flatten().flatten();
        let name =
            |file: fs::DirEntry| Some(file.file_name().to_str()?.strip_suffix(".json")?.to_owned());
        files.filter_map(name).collect()
    }

    fn record_path(&self, service: &str) -> PathBuf {
        self.file_of("services", service)
    }

    /// The record of a service; a service never seen has an empty one.
    ///
    /// # Errors
    /// When it was written by a newer renew, or cannot be read. A broken one is not an error: see
    /// [`Record::parse`].
    pub fn record(&self, service: &str) -> Result<Record, Problem> {
        let path = self.record_path(service);
        match read_own(&path) {
            Err(cause) if cause.kind() == io::ErrorKind::NotFound => Ok(Record::default()),
            Err(cause) => Err(Problem::setup(
                Cause::StateUnreadable,
                format!("cannot read {}: {cause}", path.display()),
                "check the state directory",
            )),
            Ok(text) => Record::parse(&text, &path),
        }
    }

    /// Writes the record of a service, if it says anything new. The lock proves that nobody else
    /// writes it. A record that does not parse is kept aside, not overwritten unseen.
    ///
    /// # Errors
    /// When the file cannot be replaced; the old one is then still in place.
    pub fn store(&self, lock: &ServiceLock, record: &Record) -> Result<(), Problem> {
        let path = self.record_path(lock.service());
        debug_assert!(lock.path().starts_with(&self.root), "a lock of another state");
        let before = read_own(&path).ok();
        if let Some(text) = &before {
            match Record::parse(text, &path) {
                Ok(old) if old == *record => return Ok(()),
                Ok(_) => {}
                Err(newer) => return Err(newer),
            }
            if Record::is_broken(text) {
                // Best effort: what matters is that the good record takes its place.
                let _ = Files::OWN.rename(&path, &path.with_extension("json.corrupt"));
            }
        }
        let text = checksum::seal(record.with_secrets().render());
        sys::fs::replace(&path, &text).map_err(|cause| not_written(&path, &cause))
    }

    fn cache_path(&self, service: &str, stack: usize) -> PathBuf {
        self.file_of("cache", &format!("{}.{stack}", self.filed(service)))
    }

    /// What compose last made of a stack, if it is still there and readable.
    #[must_use]
    pub fn cached(&self, service: &str, stack: usize) -> Option<Resolved> {
        let text = read_own(&self.cache_path(service, stack)).ok()?;
        checksum::holds(&text).then(|| serde_json::from_slice(&text).ok())?
    }

    /// What compose last made of a stack, wherever it then stood in the configuration.
    #[must_use]
    pub fn last_resolved(&self, service: &str, spec: &str) -> Option<Resolved> {
        let mut kept = (0..STACKS_MAX).filter_map(|stack| self.cached(service, stack));
        kept.find(|kept| kept.spec == spec)
    }

    /// Keeps what compose made of a stack.
    ///
    /// # Errors
    /// When the file cannot be replaced.
    pub fn cache(
        &self,
        lock: &ServiceLock,
        stack: usize,
        resolved: &Resolved,
    ) -> Result<(), Problem> {
        let path = self.cache_path(lock.service(), stack);
        let text = checksum::seal(serde_json::to_vec(resolved).unwrap_or_default());
        sys::fs::replace(&path, &text).map_err(|cause| not_written(&path, &cause))
    }
}

fn open_to_others(dir: &Path, distrust: Distrust) -> Problem {
    let elsewhere = "set state_dir to a place that only root can write, such as /var/lib/renew";
    let resolution = match distrust.fix {
        Some(command) => format!("run `{command}`, or {elsewhere}"),
        None => elsewhere.to_owned(),
    };
    let message = format!("the state directory {} {}", dir.display(), distrust.why);
    Problem::setup(Cause::StateDirOpen, message, resolution)
}

fn not_written(path: &Path, cause: &io::Error) -> Problem {
    Problem::setup(
        Cause::StateWrite,
        format!("cannot write {}: {cause}", path.display()),
        "free space or make the state directory writable; nothing was lost",
    )
}

/// Why a file must not be used or overwritten, if a newer renew wrote it.
fn newer_format(text: &[u8], known: u32, path: &Path) -> Option<Problem> {
    #[derive(Deserialize)]
    struct Version {
        format: u32,
    }
    let Version { format } = serde_json::from_slice(text).ok()?;
    (format > known).then(|| {
        Problem::setup(
            Cause::StateNewer,
            format!(
                "{} has format {format}, and this renew knows formats up to {known}",
                path.display()
            ),
            "upgrade renew; the file was left as it is",
        )
    })
}
