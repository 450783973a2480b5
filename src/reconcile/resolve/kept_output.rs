//! `env_check_every`: the daemon keeps the output of `env_command` in memory, since secret managers
//! count requests.

use std::collections::BTreeSet;
use std::path::Path;

use super::Resolver;
use crate::config::Service;
use crate::problem::Problem;
use crate::reconcile::clients::Clients;
use crate::reconcile::clients::process_cache::EnvOutput;
use crate::state::StateDir;
use crate::sys::mutex::locked;
use crate::sys::path::normal;

/// Returns the kept output if it still holds, else the result of `ask`.
pub(super) fn or_ask(
    service: &Service,
    resolver: &Resolver<'_>,
    clients: &Clients<'_>,
    ask: impl FnOnce() -> Result<Vec<u8>, Problem>,
) -> Result<Vec<u8>, Problem> {
    let Some(cache) = clients
        .process_cache()
        .filter(|_| !service.env_check_every.is_zero() && service.may_run_scripts())
    else {
        return ask();
    };
    let (name, commit, now) =
        (service.name.to_string(), resolver.revision.commit.id.clone(), clients.clock.monotonic());
    let oldest = now
        .saturating_sub(service.env_check_every)
        .max(clients.round.requested_at().unwrap_or_default());
    let kept = locked(&cache.env_outputs).get(&name).cloned();
    let output = match kept.filter(|it| it.command == service.env_command && it.asked >= oldest) {
        Some(kept) if kept.commit == commit || !is_touched(service, resolver, &kept.commit) => {
            EnvOutput { commit, ..kept }
        }
        Some(_) | None => {
            EnvOutput { command: service.env_command.clone(), commit, asked: now, text: ask()? }
        }
    };
    let mut all = locked(&cache.env_outputs);
    all.retain(|name, _| resolver.all_services().iter().any(|it| it.name.as_str() == name));
    all.insert(name, output.clone());
    Ok(output.text)
}

/// Returns true if the target may differ from an `earlier` commit in the folder of a stack, in what the
/// stack uses, or in a file that the command names.
fn is_touched(service: &Service, resolver: &Resolver<'_>, earlier: &str) -> bool {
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
    let state = StateDir::at(&resolver.state_dir);
    for cached in
        (0..service.stacks.len()).filter_map(|index| state.cached(service.name.as_str(), index))
    {
        paths.extend(cached.tracked.into_keys().chain(cached.footprint.whole));
    }
    paths.contains("")
        || resolver.git.differ_in((earlier, &resolver.revision.commit.id), &paths).unwrap_or(true)
}
