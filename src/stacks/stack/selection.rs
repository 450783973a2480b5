//! Notes what has selected the compose services of a release, and finds what has changed since.
//!
//! Three things decide which compose services run: git, renew.json, and files on the host such as an
//! untracked `.env` with `COMPOSE_PROFILES`. Only the first two may remove a container.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::{Stack, Stacks};
use crate::resolve::spec::fingerprint;
use renew_base::sys::disk::fs::Stamp;
use renew_base::sys::sha256::sha256;
use renew_core::config::Service;
use renew_core::decide::plan::ServiceKey;
use renew_core::state::Record;
use renew_core::state::record::selection::Selection;

/// The selection for the `record` that a run leaves, whose target has these `stacks` at a `commit`. The
/// old one stays while the release has a compose service that the target has dropped.
pub fn after_run(
    service: &Service,
    stacks: &Stacks,
    record: &Record,
    commit: &str,
) -> Option<Selection> {
    let services = running(stacks);
    let has_dropped_one =
        record.services().any(|(key, recorded)| recorded.replicas > 0 && !services.contains(&key));
    if stacks.resolve_error.is_some() || has_dropped_one {
        return record.selection.clone();
    }
    let inputs = sha256(&String::from_iter(stacks.list.iter().map(Stack::inputs_to_record)));
    let listed_files = listed_files(service);
    let is_current = |old: &Selection| {
        old.inputs == inputs && old.services == services && old.listed_files == listed_files
    };
    if record.selection.as_ref().is_some_and(is_current) {
        return record.selection.clone();
    }
    let hashes = read_from_host(stacks).map(|path| (path.clone(), fingerprint(path)));
    let host_files = hashes.filter(|(_, hash)| !hash.is_empty()).collect();
    // A file that has changed during the run is not what has selected these compose services.
    let mut stamps = stacks.list.iter().flat_map(|stack| &stack.resolved.untracked);
    if stamps.any(|(path, stamp)| Stamp::of(path) != *stamp) {
        return record.selection.clone();
    }
    Some(Selection {
        services,
        commit: commit.to_owned(),
        inputs,
        profiles: service.profiles.iter().cloned().collect(),
        listed_files,
        host_files,
        env_sha256: stacks.env.sha256().map(str::to_owned),
    })
}

/// The compose services to which some `stacks` give containers.
fn running(stacks: &Stacks) -> BTreeSet<ServiceKey> {
    let mut keys = BTreeSet::new();
    for model in stacks.list.iter().map(Stack::model) {
        let with_replicas = model.services().filter(|(_, service)| service.replicas() > 0);
        keys.extend(with_replicas.map(|(name, _)| ServiceKey::new(model.project(), name)));
    }
    keys
}

/// Returns true if renew.json has lost a profile or a file since an `old` selection.
pub fn is_narrowed(old: &Selection, service: &Service) -> bool {
    old.profiles.iter().any(|profile| !service.profiles.contains(profile))
        || !old.listed_files.is_subset(&listed_files(service))
}

/// Describes each difference between the files on the host and those of an `old` selection.
pub fn host_changes(old: &Selection, stacks: &Stacks) -> Vec<String> {
    let mut changes = Vec::new();
    for path in BTreeSet::from_iter(old.host_files.keys().chain(read_from_host(stacks))) {
        let (before, now) =
            (old.host_files.get(path).map_or("", String::as_str), fingerprint(path));
        if before != now {
            let what = if path.exists() { "has changed" } else { "is missing" };
            changes.push(format!("{} {what}", path.display()));
        }
    }
    if old.env_sha256.as_deref() != stacks.env.sha256() {
        changes.push("the secret env file has changed".to_owned());
    }
    changes
}

/// The files outside git that compose has read, or would have read if they existed.
pub fn read_from_host(stacks: &Stacks) -> impl Iterator<Item = &PathBuf> {
    stacks.list.iter().flat_map(|stack| &stack.resolved.untracked).map(|(path, _)| path)
}

/// The compose files and variable files of an entry in renew.json. A discovered folder lists none.
fn listed_files(service: &Service) -> BTreeSet<PathBuf> {
    let entries = service.written_files.iter().filter(|_| service.discovered.is_none());
    entries.flat_map(|entry| entry.paths()).chain(&service.variable_files).cloned().collect()
}
