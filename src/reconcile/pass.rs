//! A *pass* fetches the repository once, updates the files that no service uses, and then gives
//! each chosen service a *run*, which compares the service with the *target* (normally the newest
//! commit) and removes the difference.
//!
//! This file has the request and the result of a pass, and the read-only pass behind `renew plan`.
//! Commands such as `renew accept` and `renew doctor` borrow its read-only context. The pass that
//! changes things is in `syncing`.

pub mod blocking;
mod fix_search;
mod head;
mod left_running;
pub mod removed_services;
pub mod round;
mod runs;
mod seen;
pub mod syncing;
mod unrecorded;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use crate::context::Context;
use crate::context::pass_facts::PassFacts;
use crate::report::{Commits, Report, ServiceReport};
use crate::run;
use crate::run::scope::{RunKind, RunScope};
use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::git::Git;
use renew_core::config::discover::unclaimed;
use renew_core::config::{Config, Service};
use renew_core::state::images::silent_registries;
use renew_stacks::source::open::open_for_plan;
use renew_stacks::source::repository::{Repository, with_repair_hint};
use renew_stacks::source::worktree::Worktree;
use renew_stacks::source::{pushed, target};
use round::Round;

/// The input of a pass.
pub struct PassRequest<'a> {
    /// The configuration.
    pub config: &'a Config,
    /// The services to run, in configuration order.
    pub services: Vec<&'a Service>,
    /// Permission to restart the pass if the fetch changes the configuration file.
    pub restart: Restart,
    /// Set once any pass with this configuration has replaced the configuration file. Accessed
    /// under the repository lock. A later pass finds the new file in place already, so only this
    /// flag tells it that its configuration is out of date.
    pub moved: Arc<AtomicBool>,
    /// What the passes of a daemon share, so that not each of them asks git and the engine.
    pub round: Option<Arc<Round>>,
}

impl PassRequest<'_> {
    /// A request for all services of this host that does not restart.
    pub fn for_all(config: &Config) -> PassRequest<'_> {
        let services = config.here().collect();
        PassRequest { config, services, restart: Restart::Done, moved: Arc::default(), round: None }
    }
}

/// Permission to restart a pass with a configuration that it fetched.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Restart {
    /// The first try, which may restart.
    Allowed,
    /// The pass has restarted once and may not do so again.
    Done,
}

/// The result of a sync.
pub enum Synced {
    /// The pass ended with this report.
    Done(Report),
    /// The fetch brought another configuration file, which is in place now.
    ConfigMoved(Commits),
    /// The target has other stack folders than the configuration was loaded with.
    FoldersChanged(Commits),
}

/// Reports what a sync would do. Changes neither repository, working tree, engine nor state.
pub fn plan(clients: &Clients<'_>, request: &PassRequest<'_>) -> Report {
    try_plan(clients, request).unwrap_or_else(|problem| stopped(request, with_repair_hint(problem)))
}

/// The report of a pass that a problem has ended before any run.
fn stopped(request: &PassRequest<'_>, problem: Problem) -> Report {
    let services =
        request.services.iter().map(|s| ServiceReport::stopped(s.name.as_str(), problem.clone()));
    let services: Vec<ServiceReport> = services.collect();
    // Without a service to report it, the problem would be lost and the exit code be 0.
    let problems = if services.is_empty() { vec![problem] } else { Vec::new() };
    Report { services, problems, ..Report::default() }
}

fn try_plan(clients: &Clients<'_>, request: &PassRequest<'_>) -> Result<Report, Problem> {
    with_preview_context(clients, request, |cx, fetch_error| {
        preview(cx, request, RunKind::Plan, fetch_error)
    })
}

/// Like [`plan`], for a pushed commit that `git` can read. The report also says whether a slot of
/// the lease is free, without taking one.
///
/// # Errors
/// Fails if the state or compose is not available.
pub fn plan_choice(
    clients: &Clients<'_>,
    request: &PassRequest<'_>,
    git: &Git<'_>,
    choice: &target::TargetChoice,
) -> Result<Report, Problem> {
    let state = removed_services::under_former_names(request.config)?;
    let compose = clients.compose()?;
    let worktree = Worktree::new(clients, request.config, &state, git, None, choice);
    unrecorded::learn_mounts(&worktree);
    Ok(preview(
        &Context::new(worktree, &compose, &PassFacts::default()),
        request,
        RunKind::PushPlan,
        None,
    ))
}

/// Plans each requested service, and reports them in the order of the request.
fn preview(
    cx: &Context<'_>,
    request: &PassRequest<'_>,
    kind: RunKind,
    fetch_error: Option<Problem>,
) -> Report {
    let clients = cx.clients;
    // Load the registries that have timed out in earlier passes.
    clients.remember_silence(silent_registries::load(&cx.state));
    let mut report = cx.report(fetch_error);
    cx.queue.set_pending(&request.services);
    let mut to_pull = BTreeSet::new();
    for service in parents_first(cx, &request.services) {
        let (preview, images) = run::preview(RunScope { kind, ..RunScope::preview(cx, service) });
        to_pull.extend(images);
        let error = preview.error.map(with_repair_hint);
        report.services.push(ServiceReport { error, ..preview });
    }
    report.services.sort_by_cached_key(|report| {
        request.services.iter().position(|it| it.name.as_str() == report.name)
    });
    report.notes = cx.worktree.unowned_local_work_notes();
    report.notes.extend(unclaimed_stacks(cx).map(|problem| problem.to_string()));
    removed_services::preview(cx);
    report.measure(clients, &to_pull);
    report
}

/// Puts each service after its *parents*, the services with a container whose namespaces or volumes
/// it shares. Its preview then knows which of those containers will be replaced.
fn parents_first<'s>(cx: &Context<'_>, services: &[&'s Service]) -> Vec<&'s Service> {
    let mut remaining = services.to_vec();
    let mut ordered = Vec::new();
    while !remaining.is_empty() {
        let ready = remaining.iter().position(|service| {
            let parents = cx.pending_parents(service.name.as_str());
            !parents.iter().any(|parent| remaining.iter().any(|it| it.name.as_str() == parent))
        });
        // If the remaining services wait for each other in a cycle, the first one begins.
        ordered.push(remaining.remove(ready.unwrap_or(0)));
    }
    ordered
}

/// Mentions the new stack folders that no service has. Call it after the services have resolved.
fn unclaimed_stacks(cx: &Context<'_>) -> Option<Problem> {
    let ownership = cx.worktree.ownership();
    // No service has the empty name, so `others` lists every service that uses the file.
    let is_used =
        |file: &Path| !ownership.others("", &cx.git.base().join(file).to_string_lossy()).is_empty();
    unclaimed(&cx.folders().preview().ok()?, cx.config, cx.clients.clock.now(), &is_used)
}

/// Returns the configuration with the services that the next sync would discover. If the repository
/// cannot be read, the stack folders that are known already are used.
pub fn with_incoming_folders(clients: &Clients<'_>, config: Config) -> Config {
    if !config.has_folders() {
        return config;
    }
    let request = PassRequest::for_all(&config);
    match with_preview_context(clients, &request, |cx, _| cx.folders().preview()).flatten() {
        Ok(catalogue) => config.with_folders(&catalogue),
        Err(_) => config.with_known_folders(),
    }
}

/// Calls `inspect` with a read-only context for the commit that a sync would choose, and with the
/// error of the fetch if it failed.
///
/// # Errors
/// Fails if the repository, the state or compose is not available.
pub fn with_preview_context<T>(
    clients: &Clients<'_>,
    request: &PassRequest<'_>,
    inspect: impl FnOnce(&Context<'_>, Option<Problem>) -> T,
) -> Result<T, Problem> {
    let config = request.config;
    let git = open_for_plan(clients, config, git_deadline(request))?;
    let state = removed_services::under_former_names(config)?;
    let (fetched, fetch_error) = match pushed::preview_branch(config, &git) {
        Ok(fetched) => (fetched, None),
        Err(problem) => (None, Some(with_repair_hint(problem))),
    };
    // The wanted commit is the one just fetched. Without one, it is the tip of the branch at the
    // last fetch, or else the commit that is checked out.
    let reader = fetched.as_ref().map_or(&git, |fetched| &fetched.git);
    let position = target::position(config, reader)?;
    let last_known = position.upstream.as_ref().unwrap_or(&position.head);
    let wanted = fetched.as_ref().map_or(last_known, |fetched| &fetched.target);
    let choice = target::choose(config, &state, reader, &position, wanted.clone(), None)?;
    let compose = clients.compose()?;
    let worktree = Worktree::new(clients, config, &state, reader, None, &choice);
    unrecorded::learn_mounts(&worktree);
    let cx = Context::new(worktree, &compose, &PassFacts::default());
    Ok(inspect(&cx, fetch_error))
}

/// Returns write access to the repository, with the deadlines of `request`.
pub fn repository<'a>(
    clients: &'a Clients<'_>,
    request: &PassRequest<'a>,
    git: &'a Git<'a>,
    child_record: &'a Path,
) -> Repository<'a> {
    let repo = &request.config.repo;
    // The lock holder may use up its own deadline, and then needs time to terminate its git.
    let deadline = git_deadline(request);
    let (clock, lock_timeout) = (clients.clock, deadline + deadline.min(LOCK_GRACE));
    let (remote, branch, cancel) = (&repo.remote, &repo.branch, &clients.cancel);
    let doorbell = clients.doorbell.as_ref();
    let state_dir = &request.config.state_dir;
    Repository {
        git,
        clock,
        remote,
        branch,
        cancel,
        doorbell,
        lock_timeout,
        child_record,
        clients,
        state_dir,
    }
}

/// The longest time for which a terminated git may keep the repository locked.
const LOCK_GRACE: Duration = Duration::from_secs(30);

/// Returns the longest `timeouts.git` of the requested services.
pub fn git_deadline(request: &PassRequest<'_>) -> Duration {
    let timeouts = request.services.iter().map(|service| service.timeouts.git);
    timeouts.max().unwrap_or(Duration::from_secs(120))
}
