//! Notes the containers that have started on a torn file. Repairs nothing itself.
//!
//! A file is *torn* if a power cut let its name reach the disk, but not its content. After the
//! reboot, docker may start `web` on an empty `nginx.conf`, and repairing the file does not make
//! `web` read it again. So the container is noted before the repair, and the run of its service
//! recreates it afterwards.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use chrono::{DateTime, Utc};

use renew_base::problem::Problem;
use renew_base::sys::disk::fs::real;
use renew_base::sys::disk::lock::Lock;
use renew_base::sys::time::marks::host_booted_at;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, Inspected};
use renew_clients::git::{self, Commit, Git, Move};
use renew_core::state::StateDir;
use renew_core::state::repository::torn_files;
use renew_core::state::repository::torn_files::TornFile;

/// Searches for containers that have started on torn files, under the repository lock.
pub(super) struct TornFileScan<'a> {
    pub clients: &'a Clients<'a>,
    pub state: StateDir,
    pub git: &'a Git<'a>,
    pub lock: &'a Lock,
}

impl TornFileScan<'_> {
    /// Looks for torn files among the `differences` between the working tree and the commit to
    /// deploy, and notes their containers.
    pub fn find(&self, differences: &[Move], head: &Commit, target: &Commit) {
        // A file that looks cut short is not torn if it is simply the version of one of these two
        // commits, or of a deployed release.
        let commits =
            || &released_commits(&self.state) | &[head.id.clone(), target.id.clone()].into();
        match git::worktree::torn::among(self.git, differences, commits) {
            Ok(torn) => self.note(&torn),
            Err(problem) => log::debug!("{problem}"),
        }
    }

    /// Notes the containers that have started on the `torn` files. A failure is only logged.
    pub fn note(&self, torn: &[PathBuf]) {
        if let Err(problem) = self.try_note(torn) {
            log::warn!("cannot look for containers on damaged files: {problem}");
        }
    }

    fn try_note(&self, torn: &[PathBuf]) -> Result<(), Problem> {
        let (TornFileScan { clients, state, lock, .. }, top) = (self, self.git.top());
        let known = torn_files::load(state);
        if torn.is_empty() && known.is_empty() {
            return Ok(());
        }
        let engine = clients.engine()?;
        let (containers, mut entries) = (engine.all_compose_containers()?, known.clone());
        for file in torn {
            let path = file.strip_prefix(top).unwrap_or(file).to_string_lossy();
            // A file is noted only once, so that its containers are recreated only once even if the
            // file cannot be repaired.
            let is_known = entries.iter().any(|it| it.path == path && it.is_in(top));
            let Some(mut entry) = TornFile::at(top, &path).filter(|_| !is_known) else { continue };
            for container in containers.iter().filter(|it| mounts(it, top, file)) {
                let (seen, now) = (engine.inspect(&container.id)?, clients.clock.now());
                if seen.is_some_and(|seen| has_started_on(&seen, entry.written, now)) {
                    log::warn!("{} has started on {path}, which was damaged", container.name);
                    entry.containers.insert(container.id.0.clone());
                }
            }
            entries.extend((!entry.containers.is_empty()).then_some(entry));
        }
        // Keep an entry while its file is not yet repaired (`is_in`), or one of its containers
        // exists.
        entries.retain(|file| {
            file.is_in(top) || containers.iter().any(|it| file.containers.contains(&it.id.0))
        });
        if entries == known { Ok(()) } else { torn_files::save(state, lock, entries) }
    }
}

/// The commits from which the mounted files of the deployed compose services come.
fn released_commits(state: &StateDir) -> BTreeSet<String> {
    let mut commits = BTreeSet::new();
    for record in state.recorded().iter().filter_map(|name| state.record(name).ok()) {
        commits.extend(record.services().map(|(_, it)| it.files_commit(&record.commit).to_owned()));
    }
    // Git would take an empty commit id to mean the index.
    commits.remove("");
    commits
}

/// Returns true if a container has the file through a mount of the working tree `top`.
fn mounts(container: &Container, top: &Path, file: &Path) -> bool {
    let mut sources = container.mounts.iter().map(|mount| real(mount.source.as_ref()));
    sources.any(|source| source.starts_with(top) && file.starts_with(source))
}

/// Returns true if the engine has started the container `seen` again since a file was `written`. A
/// first start does not count: a program may empty its own file when it stops, and would be
/// recreated for ever.
///
/// A board without a clock boots in the past, so its times cannot be compared. But if the file is
/// from before the boot, every running container has started after it was written.
fn has_started_on(seen: &Inspected, written: DateTime<Utc>, now: DateTime<Utc>) -> bool {
    let booted = host_booted_at(now);
    // A time in the future is from before the boot too: the clock has gone back since.
    let is_from_before_boot = !(booted..=now).contains(&written);
    let has_started_since = |time| seen.started_at.is_some_and(|started| started >= time);
    // In the second case, `finished_at` shows that the container has stopped before, so that its
    // last start was not its first.
    is_from_before_boot && (seen.has_process() || has_started_since(booted))
        || seen.finished_at.is_some() && has_started_since(written)
}
