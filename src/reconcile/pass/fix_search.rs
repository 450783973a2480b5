//! Asks the remote for a newer commit while a run waits for a site, and plans it. Changes nothing.

use std::time::Duration;

use super::{PassRequest, git_deadline, with_preview_context};
use crate::context::fix_search::WantedFix;
use crate::run::{self, scope::RunScope};
use renew_clients::connections::Clients;
use renew_clients::git::remote::fetch::remote_id;
use renew_core::config::{Config, Repo, Service};
use renew_stacks::source::open::open_for_plan;
use renew_stacks::source::pushed::follows_branch;

/// The time between two requests to the remote.
const ASK_EVERY: Duration = Duration::from_secs(3);
/// The time between two looks at the request to end.
const NAP: Duration = Duration::from_millis(50);

/// Works until the branch has a commit that is the `wanted` fix, or the `clients` are cancelled.
/// Returns its id.
pub fn search(
    clients: &Clients<'_>,
    config: &Config,
    service: &Service,
    wanted: &WantedFix,
) -> Option<String> {
    let request = PassRequest { services: vec![service], ..PassRequest::for_all(config) };
    let git = open_for_plan(clients, config, git_deadline(&request)).ok()?;
    follows_branch(config, &git).ok().filter(|follows| *follows)?;
    let (Repo { remote, branch, .. }, mut judged) = (&config.repo, wanted.known.clone());
    while !clients.cancel.is_set() {
        if let Some(tip) = remote_id(&git, remote, branch).ok().filter(|it| !judged.contains(it)) {
            let verdict = with_preview_context(clients, &request, |cx, fetch_error| {
                // A commit that is refused, as for its signature, leaves the target as it was.
                let is_fix = || {
                    !wanted.known.contains(&cx.target.id)
                        && run::is_fix(RunScope::preview(cx, service), wanted)
                };
                fetch_error.map_or_else(|| Ok(is_fix().then(|| cx.target.id.clone())), Err)
            });
            match verdict.flatten() {
                Ok(Some(fix)) => return Some(fix),
                Ok(None) => judged.push(tip),
                Err(problem) => log::debug!("{}: {problem}", service.name),
            }
        }
        let next = clients.clock.monotonic() + ASK_EVERY;
        while clients.clock.monotonic() < next && !clients.cancel.is_set() {
            clients.clock.sleep(NAP);
        }
    }
    None
}
