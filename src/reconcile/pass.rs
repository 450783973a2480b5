//! One pass over services: the repository is fetched once, paths that no service uses follow the
//! branch, then each service has its run.

pub mod removed_services;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::config::{Config, Service};
use crate::git::{self, Git};
use crate::problem::{Problem, Trouble};
use crate::reconcile::clients::Clients;
use crate::reconcile::context::Context;
use crate::reconcile::record::history;
use crate::reconcile::report::{Commits, Report, ServiceReport};
use crate::reconcile::run;
use crate::reconcile::source::repository::{Repository, with_repair_hint};
use crate::reconcile::source::target;
use crate::reconcile::source::worktree::Worktree;
use crate::state::{StateDir, silent_registries};

/// What a pass is about.
pub struct PassRequest<'a> {
    /// The configuration it works from.
    pub config: &'a Config,
    /// The services of it that are in the pass, in its order.
    pub services: Vec<&'a Service>,
    /// Whether a configuration file that the fetch brings may start the pass again.
    pub restart: Restart,
    /// Whether any pass with this configuration has put another file in its place. Set and asked under
    /// the lock of the repository: the passes behind it find nothing left to move.
    pub moved: Arc<AtomicBool>,
}

/// Whether a pass may be started again with a configuration that it brought itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Restart {
    /// It may: this is the first try.
    Allowed,
    /// It may not: once is enough.
    Done,
}

/// How a sync ended.
pub enum Synced {
    /// With this report.
    Done(Report),
    /// The fetch brought another configuration file, which is in place now.
    ConfigMoved(Commits),
}

/// Brings the services in step with the repository.
pub fn sync(host: &Clients<'_>, order: &PassRequest<'_>) -> Synced {
    let synced = try_sync(host, order);
    let problems: &[Problem] = match &synced {
        Ok(Synced::Done(report)) => &report.problems,
        Ok(Synced::ConfigMoved(_)) => &[],
        Err(problem) => std::slice::from_ref(problem),
    };
    history::write_pass_problems(host, order.config, problems);
    synced.unwrap_or_else(|problem| Synced::Done(stopped(order, problem)))
}

/// Says what [`sync`] would do. Leaves repository, tree, engine and state as they are.
pub fn plan(host: &Clients<'_>, order: &PassRequest<'_>) -> Report {
    try_plan(host, order).unwrap_or_else(|problem| stopped(order, with_repair_hint(problem)))
}

fn stopped(order: &PassRequest<'_>, problem: Problem) -> Report {
    let services =
        order.services.iter().map(|s| ServiceReport::stopped(s.name.as_str(), problem.clone()));
    let services: Vec<ServiceReport> = services.collect();
    // With no service to carry it, the problem would go unsaid and the exit code be 0.
    let problems = if services.is_empty() { vec![problem] } else { Vec::new() };
    Report { services, problems, ..Report::default() }
}

fn try_sync(host: &Clients<'_>, order: &PassRequest<'_>) -> Result<Synced, Problem> {
    let config = order.config;
    let state = StateDir::at(&config.state_dir);
    let git = target::open_or_clone(host, config, git_deadline(order))?;
    state.prepare()?;
    let left = removed_services::carry_over(config, &state);
    let child = state.running_git();
    let git = git.recorded_at(child.clone());
    let repository = repository(host, order, &git, &child);
    let lock = repository.lock()?;
    let (choice, fetch_error) = target::fetch_and_choose(host, config, &state, &repository, &lock)?;
    let compose = host.compose()?;
    let worktree = Worktree::new(host, config, &state, &git, Some(repository), &choice);
    let stays;
    let (worktree, config_moved) =
        match repository.with_repair(&lock, |_| worktree.follow_branch(&lock)) {
            Ok(config_moved) => {
                target::save_accepted(config, &state, &lock, &choice);
                (worktree, config_moved)
            }
            Err(problem) if problem.trouble == Trouble::Interrupted => return Err(problem),
            Err(problem) => {
                stays = choice.stay(problem)?;
                (Worktree::new(host, config, &state, &git, Some(repository), &stays), false)
            }
        };
    let cx = Context::new(worktree, &compose);
    let config_moved = order.moved.fetch_or(config_moved, Ordering::SeqCst) || config_moved;
    drop(lock);
    if config_moved && order.restart == Restart::Allowed {
        return Ok(Synced::ConfigMoved(cx.commits()));
    }
    let mut report = cx.report(fetch_error);
    let silent = silent_registries::load(&cx.state);
    host.remember_silence(silent.clone());
    let others: Vec<&Service> = config.here().filter(|one| !asked_for(order, one)).collect();
    report.services = cx.queue.run_all(&order.services, &others, |service| {
        let name = service.name.as_str();
        let run = || match left.get(name) {
            Some(problem) => ServiceReport::stopped(name, problem.clone()),
            None => run::run(&cx, service),
        };
        (!host.cancel.is_set()).then(run)
    });
    if host.cancel.is_set() && report.services.len() < order.services.len() {
        report.problems.push(Problem::interrupted());
    } else {
        removed_services::let_go(&cx);
    }
    if let Some(news) = host.silence().filter(|now| *now != silent)
        && let Err(problem) = silent_registries::save(&cx.state, &news)
    {
        log::debug!("{problem}");
    }
    Ok(Synced::Done(report))
}

fn asked_for(order: &PassRequest<'_>, service: &Service) -> bool {
    order.services.iter().any(|one| one.name == service.name)
}

fn try_plan(host: &Clients<'_>, order: &PassRequest<'_>) -> Result<Report, Problem> {
    with_preview_context(host, order, |cx, fetch_error| {
        host.remember_silence(silent_registries::load(&cx.state));
        let mut report = cx.report(fetch_error);
        cx.queue.set_pending(&order.services);
        let mut pulled = BTreeSet::new();
        for service in &order.services {
            let (foreseen, images) = run::preview(cx, service);
            pulled.extend(images);
            let error = foreseen.error.map(with_repair_hint);
            report.services.push(ServiceReport { error, ..foreseen });
        }
        report.notes = cx.worktree.unowned_local_work_notes();
        removed_services::foretell(cx);
        report.measure(host, &pulled);
        report
    })
}

/// Looks at the services as a sync would, from the commit it would work towards; what keeps a newer
/// one from being known is told.
///
/// # Errors
/// When the repository, the state or compose is not available.
pub fn with_preview_context<T>(
    host: &Clients<'_>,
    order: &PassRequest<'_>,
    look: impl FnOnce(&Context<'_>, Option<Problem>) -> T,
) -> Result<T, Problem> {
    let config = order.config;
    let git = target::open_for_plan(host, config, git_deadline(order))?;
    let state = removed_services::under_former_names(config)?;
    let (looked, fetch_error) =
        match git::fetch::preview(&git, &config.repo.remote, &config.repo.branch) {
            Ok(looked) => (Some(looked), None),
            Err(problem) => (None, Some(with_repair_hint(problem))),
        };
    let position = target::position(config, &git)?;
    let last = position.upstream.clone().unwrap_or_else(|| position.head.clone());
    let (reader, wanted) =
        looked.as_ref().map_or((&git, &last), |looked| (&looked.git, &looked.target));
    let choice = target::choose(config, &state, reader, &position, wanted.clone(), None)?;
    let compose = host.compose()?;
    let cx = Context::new(Worktree::new(host, config, &state, reader, None, &choice), &compose);
    Ok(look(&cx, fetch_error))
}

fn repository<'a>(
    host: &'a Clients<'_>,
    order: &PassRequest<'a>,
    git: &'a Git<'a>,
    child: &'a Path,
) -> Repository<'a> {
    let repo = &order.config.repo;
    // Who holds the lock may be at the end of its own deadline, and its git then has to be ended.
    let deadline = git_deadline(order);
    let (clock, patience) = (host.clock, deadline + deadline.min(LOCK_GRACE));
    let (remote, branch, cancel) = (&repo.remote, &repo.branch, &host.cancel);
    Repository { git, clock, remote, branch, cancel, patience, child }
}

/// How long a git that is told to end may still hold the lock, at most.
const LOCK_GRACE: Duration = Duration::from_secs(30);

fn git_deadline(order: &PassRequest<'_>) -> Duration {
    let of = |service: &&Service| service.timeouts.git;
    order.services.iter().map(of).max().unwrap_or(Duration::from_secs(120))
}
