//! Notes the containers that have started on a torn file, so that the runs of their services recreate
//! them once it is repaired. Repairs nothing itself.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use chrono::{DateTime, Utc};

use super::repository::Repository;
use super::target::TargetChoice;
use crate::docker::engine::{Container, Inspected};
use crate::git;
use crate::problem::Problem;
use crate::state::StateDir;
use crate::state::torn_files::{self, TornFile};
use crate::sys::fs::real;
use crate::sys::lock::Lock;
use crate::sys::marks::host_booted_at;

/// Looks for torn files among those that differ from the target.
pub(crate) fn find(repository: &Repository<'_>, lock: &Lock, choice: &TargetChoice) {
    let (git, Some(differences)) = (repository.git, &choice.differences) else { return };
    let commits = || {
        let mut commits = released_commits(&repository.state());
        commits.extend([choice.position.head.id.clone(), choice.target.id.clone()]);
        commits
    };
    match git::torn::among(git, differences, commits) {
        Ok(names) => {
            note(repository, lock, &Vec::from_iter(names.iter().map(|it| git.top().join(it))))
        }
        Err(problem) => log::debug!("{problem}"),
    }
}

/// The commits at which the files of some compose service may have stayed.
fn released_commits(state: &StateDir) -> BTreeSet<String> {
    let mut commits = BTreeSet::new();
    for record in state.recorded().iter().filter_map(|name| state.record(name).ok()) {
        commits.extend(record.services().map(|(_, it)| it.files_commit(&record.commit).to_owned()));
    }
    // An empty name would mean the index.
    commits.remove("");
    commits
}

/// Notes the containers on the `torn` files, and forgets the files whose containers are gone.
pub(super) fn note(repository: &Repository<'_>, lock: &Lock, torn: &[PathBuf]) {
    if let Err(problem) = try_note(repository, lock, torn) {
        log::warn!("cannot look for containers on damaged files: {problem}");
    }
}

fn try_note(repository: &Repository<'_>, lock: &Lock, torn: &[PathBuf]) -> Result<(), Problem> {
    let (state, top) = (repository.state(), repository.git.top());
    let known = torn_files::load(&state);
    if torn.is_empty() && known.is_empty() {
        return Ok(());
    }
    let engine = repository.clients.engine()?;
    let (containers, mut all) = (engine.all_compose_containers()?, known.clone());
    for file in torn {
        let path = file.strip_prefix(top).unwrap_or(file).to_string_lossy();
        // If it cannot be repaired, its containers are still recreated only once.
        let is_known = all.iter().any(|it| it.path == path && it.is_in(top));
        let Some(mut entry) = TornFile::at(top, &path).filter(|_| !is_known) else { continue };
        for container in containers.iter().filter(|it| mounts(it, top, file)) {
            let (seen, now) = (engine.inspect(&container.id)?, repository.clock.now());
            if seen.is_some_and(|seen| has_started_on(&seen, entry.written, now)) {
                log::warn!("{} has started on {path}, which was damaged", container.name);
                entry.containers.insert(container.id.0.clone());
            }
        }
        all.extend((!entry.containers.is_empty()).then_some(entry));
    }
    all.retain(|file| {
        file.is_in(top) || containers.iter().any(|it| file.containers.contains(&it.id.0))
    });
    if all == known { Ok(()) } else { torn_files::save(&state, lock, all) }
}

/// Returns true if a container has the file through a mount of the working tree `top`.
fn mounts(container: &Container, top: &Path, file: &Path) -> bool {
    let mut sources = container.mounts.iter().map(|mount| real(mount.source.as_ref()));
    sources.any(|source| source.starts_with(top) && file.starts_with(source))
}

/// Returns true if the engine has started a container again since a file was `written`. A first start
/// does not count: a program may empty its own file when it stops, and would be recreated for ever.
///
/// A board without a clock boots in the past, so that its times cannot be compared. But whatever runs
/// has started after the boot.
fn has_started_on(seen: &Inspected, written: DateTime<Utc>, now: DateTime<Utc>) -> bool {
    let booted = host_booted_at(now);
    let is_from_before_boot = !(booted..=now).contains(&written);
    let has_started_since = |time| seen.started_at.is_some_and(|started| started >= time);
    is_from_before_boot && (seen.has_process() || has_started_since(booted))
        || seen.finished_at.is_some() && has_started_since(written)
}
