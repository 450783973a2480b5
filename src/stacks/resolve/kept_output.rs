//! Keeps the output of `env_command` in the daemon's memory for the time in `env_check_every`.
//!
//! Secret managers count requests, and without that setting every run of a service asks again. The
//! command runs sooner if a run was requested (as by a webhook), a commit touches the stack or the
//! command's files, or a sync in another process has got other secrets or has seen the command
//! fail.

use std::collections::BTreeSet;
use std::path::Path;

use super::Resolver;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::path::normal;
use renew_base::sys::sha256::sha256;
use renew_base::sys::threads::mutex::locked;
use renew_clients::connections::Clients;
use renew_clients::connections::process_cache::EnvOutput;
use renew_core::config::Service;
use renew_core::state::{History, StateDir};

/// Returns the kept output if it is still valid. Otherwise runs the command, and keeps its output.
pub(super) fn cached_or_run(
    service: &Service,
    resolver: &Resolver<'_>,
    clients: &Clients<'_>,
    run_command: impl FnOnce() -> Result<Vec<u8>, Problem>,
) -> Result<Vec<u8>, Problem> {
    // Only the daemon has this cache.
    let Some(cache) = clients
        .process_cache()
        .filter(|_| !service.env_check_every.is_zero() && service.may_run_scripts())
    else {
        return run_command();
    };
    let (name, commit, now) =
        (service.name.to_string(), resolver.revision.commit.id.clone(), clients.clock.monotonic());
    // A requested run, as after a webhook, accepts no output from before the request.
    let oldest_valid = now
        .saturating_sub(service.env_check_every)
        .max(clients.round.requested_at().unwrap_or_default());
    let kept = locked(&cache.command_outputs).get(&name).cloned();
    // A sync in another process cannot update this memory. It leaves the hash of its output with
    // the cached model, or its failure in the history, so both are checked.
    let state = StateDir::at(&resolver.state_dir);
    let resolved_with = state.cached(&name, 0).and_then(|model| model.env_sha256);
    let error = History::read_status(&state, &name).ok().and_then(|history| history.last?.error);
    let has_failed = error.is_some_and(|error| error.reason == Cause::EnvCommand.key());
    // The cached model must be made with the kept output, or with the same output as at the last
    // use. Any other hash means that another process has got other secrets.
    let is_valid = |kept: &EnvOutput| {
        kept.command == service.env_command
            && !has_failed
            && kept.asked >= oldest_valid
            && (resolved_with == kept.resolved_with || resolved_with == Some(sha256(&kept.text)))
            && (kept.commit == commit || !is_touched(service, resolver, &kept.commit))
    };
    let output = match kept.filter(is_valid) {
        Some(kept) => EnvOutput { commit, resolved_with, ..kept },
        None => {
            let (command, text) = (service.env_command.clone(), run_command()?);
            clients.round.asked_for_secrets.borrow_mut().insert(name.clone());
            EnvOutput { command, commit, resolved_with, asked: now, text }
        }
    };
    // Outputs of services that have left the configuration are dropped.
    let mut all = locked(&cache.command_outputs);
    all.retain(|name, _| resolver.all_services().iter().any(|it| it.name.as_str() == name));
    all.insert(name, output.clone());
    Ok(output.text)
}

/// Forgets the kept output of a service, unless the command has already run in this pass. Returns
/// true if it was forgotten. A run calls this so that no change rests on secrets that may be stale.
pub fn discard(service: &str, resolver: &Resolver<'_>, clients: &Clients<'_>) -> bool {
    let is_fresh = clients.round.asked_for_secrets.borrow().contains(service);
    let cache = clients.process_cache().filter(|_| !is_fresh);
    let was_kept =
        cache.is_some_and(|cache| locked(&cache.command_outputs).remove(service).is_some());
    if was_kept {
        resolver.memory.command_outputs.borrow_mut().remove(service);
    }
    was_kept
}

/// Returns true if the commit to deploy may differ from an `earlier` one in the folder of a stack,
/// in what the stack uses, or in a file that the command names.
fn is_touched(service: &Service, resolver: &Resolver<'_>, earlier: &str) -> bool {
    // Any piece of an argument may be a path, as in `sh -c "cat secrets.env"`.
    let words = service
        .env_command
        .iter()
        .flat_map(|it| it.split([' ', '=', ';', '<', '|', '"', '\'']).chain([it.as_str()]));
    let folders = service.stacks.iter().flatten().filter_map(|file| file.parent());
    let named = words
        .filter(|it| !it.is_empty() && *it != ".")
        .map(Path::new)
        .chain(folders)
        .map(|it| normal(&resolver.git.base().join(it)));
    let mut paths: BTreeSet<String> = named
        .filter(|it| it.is_relative() && !it.starts_with(".."))
        .map(|it| it.display().to_string())
        .collect();
    // Add the files that compose has read, and the paths that containers mount or builds use.
    let state = StateDir::at(&resolver.state_dir);
    for cached in
        (0..service.stacks.len()).filter_map(|index| state.cached(service.name.as_str(), index))
    {
        paths.extend(cached.tracked.into_keys().chain(cached.input_set.whole));
    }
    // The empty path stands for the whole commit.
    paths.contains("")
        || resolver.git.differ_in(earlier, &resolver.revision.commit.id, &paths).unwrap_or(true)
}
