//! Finds the writable mounts of services that have no record (state file) yet, before a pass
//! updates any file. Changes nothing.
//!
//! A tracked file that a container has written, such as a `config.yml` in a writable mount, is kept
//! instead of being reset to git's version. But a stack that renew first meets while it is down has
//! no containers to show its mounts. Its own run would find them too late, since the branch and the
//! paths that no service uses move first.
//!
//! Under the daemon each run has a pass of its own. So what compose has said of a service is kept while
//! its files stay as they are, or a first round would read every stack once for each of the others.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use renew_base::sys::disk::fs::Stamp;
use renew_base::sys::threads::mutex::locked;
use renew_clients::connections::Clients;
use renew_clients::connections::process_cache::TreeMounts;
use renew_core::config::default_files::ENV;
use renew_core::config::{Config, Service};
use renew_stacks::model::Model;
use renew_stacks::model::storage::mounts::writable;
use renew_stacks::source::worktree::Worktree;
use renew_stacks::stack::working_tree::without_reach;

/// A stack that does not resolve may lack a file that is not among its known inputs.
const KEPT_FOR: Duration = Duration::from_mins(5);

/// Lets compose read the checked-out stacks of the services without a record, and notes their
/// writable mounts. That is needed only if the working tree has an edit outside the known mounts.
/// Where commits must be signed, compose reads nothing of the working tree.
pub fn learn_mounts(worktree: &Worktree<'_>) {
    let Worktree { clients, config, state, .. } = worktree;
    if config.repo.allowed_signers.is_some() || !worktree.diff().has_edit_outside_mounts() {
        return;
    }
    for service in config.here().filter(|service| !state.has_record(service.name.as_str())) {
        let sources = mounts_of(clients, config, service).sources;
        worktree.diff().learn_mounts(service.name.as_str(), sources, BTreeSet::new());
    }
}

fn mounts_of(clients: &Clients<'_>, config: &Config, service: &Service) -> TreeMounts {
    let (cache, now) =
        (clients.process_cache().map(|it| &it.tree_mounts), clients.clock.monotonic());
    let selection = (service.stacks.clone(), service.profiles.clone());
    let is_fresh = |known: &TreeMounts| {
        now < known.at + KEPT_FOR
            && known.selection == selection
            && known.inputs.iter().all(|(file, stamp)| Stamp::of(file) == *stamp)
    };
    let known = cache.and_then(|all| locked(all).get(service.name.as_str()).cloned());
    if let Some(known) = known.filter(is_fresh) {
        return known;
    }
    // The usual inputs are stamped before compose reads them, so that a write meanwhile is noticed.
    let own = service.stacks.iter().flatten().map(|file| config.repo.dir.join(file));
    let usual =
        own.flat_map(|file| [file.with_file_name(ENV), file]).chain(service.env_file.clone());
    let stamped = |file: PathBuf| {
        let stamp = Stamp::of(&file);
        (file, stamp)
    };
    let mut found = TreeMounts {
        at: now,
        selection,
        inputs: usual.map(stamped).collect(),
        sources: Vec::new(),
    };
    // A stack that does not resolve is reported later, by the run of its service.
    for stack in without_reach(clients, config, service).unwrap_or_default() {
        found.sources.extend(writable(Model::new(&stack.model)));
        found.inputs.extend(stack.files.into_iter().map(stamped));
    }
    if let Some(all) = cache.filter(|_| !clients.cancel.is_set()) {
        locked(all).insert(service.name.to_string(), found.clone());
    }
    found
}
