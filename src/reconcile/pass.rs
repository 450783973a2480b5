//! One pass over services: the repository is fetched once, paths that no service uses follow the
//! branch, then each service has its run.

pub mod removed_services;
pub mod round;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::config::{Config, Service};
use crate::events::Event;
use crate::git::{self, Git};
use crate::problem::{Problem, Trouble};
use crate::reconcile::clients::Clients;
use crate::reconcile::context::Context;
use crate::reconcile::record::{history, publish};
use crate::reconcile::report::{Commits, Report, ServiceReport};
use crate::reconcile::run;
use crate::reconcile::source::open::{open_for_plan, open_or_clone};
use crate::reconcile::source::repository::{Repository, with_repair_hint};
use crate::reconcile::source::target;
use crate::reconcile::source::worktree::Worktree;
use crate::state::{StateDir, silent_registries};
use round::Round;

/// The input of a pass.
pub struct PassRequest<'a> {
    /// The configuration.
    pub config: &'a Config,
    /// The services to run, in configuration order.
    pub services: Vec<&'a Service>,
    /// Permission to restart the pass if the fetch changes the configuration file.
    pub restart: Restart,
    /// Set once any pass with this configuration has replaced its file. Accessed under the
    /// repository lock. Later passes need it, because they find nothing left to move.
    pub moved: Arc<AtomicBool>,
    /// The looks that the passes of a daemon share.
    pub round: Option<Arc<Round>>,
}

impl PassRequest<'_> {
    /// A request for all services of this host that does not restart.
    #[must_use]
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
}

/// Brings the services in step with the repository.
pub fn sync(clients: &Clients<'_>, request: &PassRequest<'_>) -> Synced {
    let synced = sync_in_round(clients, request);
    let problems: &[Problem] = match &synced {
        Ok(Synced::Done(report)) => {
            publish::early_failures(clients, request.config, report);
            &report.problems
        }
        Ok(Synced::ConfigMoved(_)) => &[],
        Err(problem) => {
            publish::event(clients, request.config, Event::PassFailed(problem));
            std::slice::from_ref(problem)
        }
    };
    history::write_pass_problems(clients, request.config, problems);
    synced.unwrap_or_else(|problem| Synced::Done(stopped(request, problem)))
}

/// Reports what [`sync`] would do. Changes neither repository, working tree, engine nor state.
pub fn plan(clients: &Clients<'_>, request: &PassRequest<'_>) -> Report {
    try_plan(clients, request).unwrap_or_else(|problem| stopped(request, with_repair_hint(problem)))
}

fn stopped(request: &PassRequest<'_>, problem: Problem) -> Report {
    let services =
        request.services.iter().map(|s| ServiceReport::stopped(s.name.as_str(), problem.clone()));
    let services: Vec<ServiceReport> = services.collect();
    // Without a service to report it, the problem would be lost and the exit code be 0.
    let problems = if services.is_empty() { vec![problem] } else { Vec::new() };
    Report { services, problems, ..Report::default() }
}

/// Syncs with the looks of other runs, and again with fresher ones if those show work.
fn sync_in_round(clients: &Clients<'_>, request: &PassRequest<'_>) -> Result<Synced, Problem> {
    if let (Some(round), [service]) = (&request.round, &request.services[..])
        && let Some(report) = round.try_run(clients, request.config, service)
    {
        return Ok(Synced::Done(report));
    }
    if request.services.len() > 1 {
        clients.round.within_pass();
    }
    let mut synced = try_sync(clients, request);
    if clients.round.begin_repeat() {
        synced = try_sync(clients, request);
    }
    if let (Some(round), Err(_)) = (&request.round, &synced) {
        round.withdraw();
    }
    synced
}

fn try_sync(clients: &Clients<'_>, request: &PassRequest<'_>) -> Result<Synced, Problem> {
    let config = request.config;
    let state = StateDir::at(&config.state_dir);
    let git = open_or_clone(clients, config, git_deadline(request))?;
    state.prepare()?;
    let rename_errors = removed_services::carry_over(config, &state);
    let child_record = state.running_git();
    let git = git.recorded_at(child_record.clone());
    let repository = repository(clients, request, &git, &child_record);
    let lock = repository.lock()?;
    let (choice, fetch_error) =
        target::fetch_and_choose(clients, config, &state, &repository, &lock)?;
    let compose = clients.compose()?;
    let worktree = Worktree::new(clients, config, &state, &git, Some(repository), &choice);
    let fallback;
    let (worktree, config_moved) =
        match repository.with_repair(&lock, |_| worktree.follow_branch(&lock)) {
            Ok(config_moved) => {
                target::save_accepted(config, &state, &lock, &choice);
                (worktree, config_moved)
            }
            Err(problem) if problem.trouble == Trouble::Interrupted => return Err(problem),
            Err(problem) => {
                fallback = choice.fall_back(problem)?;
                (Worktree::new(clients, config, &state, &git, Some(repository), &fallback), false)
            }
        };
    let cx = Context::new(worktree, &compose);
    let config_moved = request.moved.fetch_or(config_moved, Ordering::SeqCst) || config_moved;
    match &request.round {
        Some(round) if config_moved || !rename_errors.is_empty() => round.withdraw(),
        Some(round) => round.publish(&cx, &compose),
        None => {}
    }
    drop(lock);
    if config_moved && request.restart == Restart::Allowed {
        return Ok(Synced::ConfigMoved(cx.commits()));
    }
    let mut report = cx.report(fetch_error);
    publish::pass(clients, config, &report);
    let silent = silent_registries::load(&cx.state);
    clients.remember_silence(silent.clone());
    let others: Vec<&Service> =
        config.here().filter(|other| !is_requested(request, other)).collect();
    report.services = cx.queue.run_all(&request.services, &others, |service| {
        let name = service.name.as_str();
        if clients.cancel.is_set() {
            return None;
        }
        Some(match rename_errors.get(name) {
            Some(problem) => ServiceReport::stopped(name, problem.clone()),
            None => run::run(&cx, service),
        })
    });
    if clients.cancel.is_set() && report.services.len() < request.services.len() {
        report.problems.push(Problem::interrupted());
    } else {
        removed_services::clean_up(&cx);
        cx.worktree.remember_if_clean();
    }
    if let Some(updated) = clients.silence().filter(|now| *now != silent)
        && let Err(problem) = silent_registries::save(&cx.state, &updated)
    {
        log::debug!("{problem}");
    }
    Ok(Synced::Done(report))
}

fn is_requested(request: &PassRequest<'_>, service: &Service) -> bool {
    request.services.iter().any(|other| other.name == service.name)
}

fn try_plan(clients: &Clients<'_>, request: &PassRequest<'_>) -> Result<Report, Problem> {
    with_preview_context(clients, request, |cx, fetch_error| {
        clients.remember_silence(silent_registries::load(&cx.state));
        let mut report = cx.report(fetch_error);
        cx.queue.set_pending(&request.services);
        let mut pulled = BTreeSet::new();
        for service in &request.services {
            let (preview, images) = run::preview(cx, service);
            pulled.extend(images);
            let error = preview.error.map(with_repair_hint);
            report.services.push(ServiceReport { error, ..preview });
        }
        report.notes = cx.worktree.unowned_local_work_notes();
        removed_services::preview(cx);
        report.measure(clients, &pulled);
        report
    })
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
    let (fetched, fetch_error) =
        match git::fetch::preview(&git, &config.repo.remote, &config.repo.branch) {
            Ok(fetched) => (Some(fetched), None),
            Err(problem) => (None, Some(with_repair_hint(problem))),
        };
    let position = target::position(config, &git)?;
    let last = position.upstream.clone().unwrap_or_else(|| position.head.clone());
    let (reader, wanted) =
        fetched.as_ref().map_or((&git, &last), |fetched| (&fetched.git, &fetched.target));
    let choice = target::choose(config, &state, reader, &position, wanted.clone(), None)?;
    let compose = clients.compose()?;
    let cx = Context::new(Worktree::new(clients, config, &state, reader, None, &choice), &compose);
    Ok(inspect(&cx, fetch_error))
}

fn repository<'a>(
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
    Repository { git, clock, remote, branch, cancel, lock_timeout, child_record }
}

/// The longest time for which a terminated git may keep the repository locked.
const LOCK_GRACE: Duration = Duration::from_secs(30);

fn git_deadline(request: &PassRequest<'_>) -> Duration {
    let timeouts = request.services.iter().map(|service| service.timeouts.git);
    timeouts.max().unwrap_or(Duration::from_secs(120))
}
