//! A pass that changes services, as a value that can wait without a thread. Each turn builds the
//! context anew from what the last one kept, and repeats no request for that.

use std::sync::atomic::Ordering;

use super::runs::Runs;
use super::{
    PassRequest, Restart, Synced, git_deadline, head, removed_services, repository, stopped,
    unrecorded,
};
use crate::clients::Clients;
use crate::clients::freshness::NoPrograms;
use crate::config::Config;
use crate::docker::compose::Compose;
use crate::git::Git;
use crate::problem::{Cause, Owner, Problem, Trouble};
use crate::reconcile::apply::blind;
use crate::reconcile::context::{Context, ContextMemory};
use crate::reconcile::record::publish;
use crate::reconcile::report::{Outcome, Report};
use crate::reconcile::watch;
use crate::stacks::resolve::reuse;
use crate::stacks::source::fetch::Fetched;
use crate::stacks::source::open::{awaits_first_push, open_or_clone};
use crate::stacks::source::path_owners::Ownership;
use crate::stacks::source::pushed::PUSH_TRIGGER;
use crate::stacks::source::target::TargetChoice;
use crate::stacks::source::worktree::Worktree;
use crate::stacks::source::{download, fetch, pushed, target};
use crate::stacks::stack::containment::moves::refuse_redirected_mounts;
use crate::state::images::silent_registries;
use crate::state::{Silences, StateDir, known_services};
use crate::sys::disk::fs::Stamp;
use crate::wait::{Halt, LockWait, Resumable, Wakeup};

/// Brings the services in step with the repository, on this thread. Sleeps only while all runs
/// wait. If a commit takes long to arrive, one pass heals meanwhile, and a second one deploys it.
pub fn sync(clients: &Clients<'_>, request: &PassRequest<'_>) -> Synced {
    let mut synced = one_pass(clients, request);
    while download::await_end(clients, &StateDir::at(&request.config.state_dir)) {
        clients.awaits_download.set(false);
        let earlier = std::mem::replace(&mut synced, one_pass(clients, request));
        if let (Synced::Done(earlier), Synced::Done(report)) = (earlier, &mut synced) {
            keep_healing(earlier, report);
        }
    }
    synced
}

/// Reports what an `earlier` pass has done for a service, if the later one had nothing to do for it.
fn keep_healing(earlier: Report, later: &mut Report) {
    for healed in earlier.services.into_iter().filter(|it| it.result == Some(Outcome::Changed)) {
        let same = later.services.iter_mut().find(|it| it.name == healed.name);
        if let Some(idle) = same.filter(|it| it.result == Some(Outcome::Ok)) {
            *idle = healed;
        }
    }
}

fn one_pass(clients: &Clients<'_>, request: &PassRequest<'_>) -> Synced {
    let mut pass = Pass::default();
    loop {
        match pass.advance(clients, request) {
            Ok(synced) => return synced,
            Err(wakeup) => clients.clock.sleep(wakeup.at.saturating_sub(clients.clock.monotonic())),
        }
    }
}

/// A sync in progress.
#[derive(Default)]
pub struct Pass {
    /// `None` also while the pass waits for the remote: it then begins again.
    waiting: Option<Waiting>,
    /// The stored list of services when the pass began, and its configuration was still current.
    known: Option<Stamp>,
    /// The wait for another run of a service that has a fault.
    other_run: LockWait,
}

/// The state of a pass between two turns.
enum Waiting {
    ForRepository(Box<Git<'static>>, LockWait),
    ForRuns(Box<Running>, Box<ContextMemory>),
}

/// A pass that has chosen its target.
struct Running {
    git: Git<'static>,
    compose: Compose<'static>,
    choice: TargetChoice,
    runs: Runs,
    report: Report,
    /// The silent registries as they were stored at the beginning.
    silent: Silences,
}

/// Publishes how the poll went. A pass that did not ask its remote cannot tell if the problems there
/// have ended, and publishes nothing.
fn publish_poll(
    clients: &Clients<'_>,
    config: &Config,
    choice: &TargetChoice,
    fetched: &Fetched,
    report: &Report,
) {
    let has_skipped_fetch = (clients.trigger == PUSH_TRIGGER || clients.is_healing())
        && pushed::has_upstream(config, &choice.position);
    if has_skipped_fetch || clients.awaits_download.get() {
        return;
    }
    let missed = fetched.outcome.as_ref().err().filter(|_| fetch::is_new_poll(clients, fetched));
    publish::poll(clients, config, report, missed);
}

impl Pass {
    /// Works until the pass ends or has to wait.
    ///
    /// # Errors
    /// Returns the time at which to call it again, with the same clients and request.
    pub fn advance(
        &mut self,
        clients: &Clients<'_>,
        request: &PassRequest<'_>,
    ) -> Result<Synced, Wakeup> {
        if self.waiting.is_none() && awaits_first_push(clients, request.config) {
            // Nothing is wrong with the host, so the pass is published without this problem.
            let (message, resolution) =
                ("this host waits for its first push", "push to it from an operator's machine");
            let problem = Problem::setup(Cause::RepoMissing, message, resolution);
            publish::pass(clients, request.config, &Report::default());
            return Ok(Synced::Done(stopped(request, problem)));
        }
        clients.fallback.may_write.set(true);
        let mut turn = self.take_turn(clients, request);
        let synced = loop {
            match turn {
                Ok(synced) => break Ok(synced),
                Err(Halt::Failed(problem)) => break Err(problem),
                // A pass with facts of its own is never repeated, so the loop ends.
                Err(Halt::Repeat(freshness)) => {
                    clients.round.repeat_with(freshness);
                    turn = self.open(clients, request);
                }
                Err(Halt::Wait(wakeup)) => {
                    if let (Some(round), None | Some(Waiting::ForRepository(..))) =
                        (&request.round, &self.waiting)
                    {
                        round.expect_no_poll();
                    }
                    return Err(wakeup);
                }
            }
        };
        if let (Some(round), Err(_)) = (&request.round, &synced) {
            round.withdraw();
        }
        match &synced {
            Ok(Synced::Done(report)) => publish::early_failures(clients, request.config, report),
            Ok(Synced::ConfigMoved(_) | Synced::FoldersChanged(_)) => {}
            Err(problem) => {
                publish::failed_pass(clients, request.config, problem);
                if problem.cause.owner() == Owner::Repository || problem.cause == Cause::GitMissing
                {
                    blind::without_git(
                        clients,
                        &StateDir::at(&request.config.state_dir),
                        &request.services,
                    );
                }
            }
        }
        let synced = synced.unwrap_or_else(|problem| Synced::Done(stopped(request, problem)));
        if let Synced::Done(report) = &synced {
            self.watch(clients, request.config, report);
        }
        Ok(synced)
    }

    /// Looks for the outages that fail no run. Of the passes of a round, only that with its own poll
    /// measures the disks.
    fn watch(&self, clients: &Clients<'_>, config: &Config, report: &Report) {
        watch::checks_after(clients, config, report);
        if self.known.is_some() {
            watch::disks(clients, config, report);
        }
    }

    fn take_turn(&mut self, clients: &Clients<'_>, request: &PassRequest<'_>) -> Resumable<Synced> {
        match self.waiting.take() {
            None => self.begin(clients, request),
            Some(Waiting::ForRepository(git, wait)) => {
                self.fetch(clients, request, git.with_exec(clients.exec.as_ref()), wait)
            }
            Some(Waiting::ForRuns(running, memory)) => {
                self.resume(clients, request, running, *memory)
            }
        }
    }

    /// Syncs with the polls of other runs if that is enough.
    fn begin(&mut self, clients: &Clients<'_>, request: &PassRequest<'_>) -> Resumable<Synced> {
        self.await_other_run(clients, request)?;
        if let (Some(round), [service]) = (&request.round, &request.services[..])
            && let Some(report) = round.try_run(clients, request.config, service)?
        {
            return Ok(Synced::Done(report));
        }
        if request.services.len() > 1 {
            clients.round.within_pass();
        }
        self.open(clients, request)
    }

    /// Waits while a push or a `renew sync` has a service with a fault. That run may have observed the
    /// containers before the fault, and the engine does not report it again.
    fn await_other_run(
        &mut self,
        clients: &Clients<'_>,
        request: &PassRequest<'_>,
    ) -> Resumable<()> {
        if let [service] = &request.services[..]
            && clients.fault.load(Ordering::SeqCst)
            && let Err(busy) = StateDir::at(&request.config.state_dir).lock(service.name.as_str())
            && busy.trouble == Trouble::Busy
        {
            self.other_run.retry(service.longest_wait(), (clients.clock, &clients.cancel))?;
        }
        Ok(())
    }

    fn open(&mut self, clients: &Clients<'_>, request: &PassRequest<'_>) -> Resumable<Synced> {
        let state = StateDir::at(&request.config.state_dir);
        self.known.get_or_insert_with(|| known_services::stamp(&state));
        fetch::await_pending(clients, &request.config.repo)?;
        let git = open_or_clone(clients, request.config, git_deadline(request))?;
        state.prepare()?;
        fetch::await_answer(clients, request.config, &git)?;
        self.fetch(clients, request, git.recorded_at(state.running_git()), LockWait::default())
    }

    /// Chooses the target and moves the free paths under the repository lock, then begins the runs.
    fn fetch(
        &mut self,
        clients: &Clients<'_>,
        request: &PassRequest<'_>,
        git: Git<'_>,
        mut wait: LockWait,
    ) -> Resumable<Synced> {
        let (config, state) = (request.config, StateDir::at(&request.config.state_dir));
        let (child_record, kept_git) =
            (state.running_git(), git.with_exec(NoPrograms::unobserved()));
        let repository = repository(clients, request, &git, &child_record);
        let lock = match repository.lock_or_wait(&mut wait) {
            Err(waiting @ Halt::Wait(_)) => {
                self.waiting = Some(Waiting::ForRepository(Box::new(kept_git), wait));
                return Err(waiting);
            }
            taken => taken?,
        };
        let locked_at = clients.clock.monotonic();
        let mut barred = match self.is_overtaken(config, &state) {
            true => removed_services::postpone_renames(config, &state),
            false => removed_services::carry_over(config, &state),
        };
        let (choice, fetched) =
            target::fetch_and_choose(clients, config, &state, &repository, &lock)?;
        let compose = clients.compose()?;
        let worktree = Worktree::new(clients, config, &state, &git, Some(repository), &choice);
        unrecorded::learn_mounts(&worktree);
        let fallback;
        let (worktree, config_moved) = match repository
            .with_repair(&lock, |_| worktree.follow_branch(&lock, refuse_redirected_mounts))
        {
            Ok(config_moved) => {
                target::save_accepted(config, &state, &lock, &choice);
                (worktree, config_moved)
            }
            Err(problem) if problem.trouble == Trouble::Interrupted => return Err(problem.into()),
            Err(problem) => {
                fallback = choice.fall_back(&state, &git, problem)?;
                (Worktree::new(clients, config, &state, &git, Some(repository), &fallback), false)
            }
        };
        let mut cx = Context::new(worktree, &compose);
        reuse::unchanged(&cx.resolver, Some(&lock));
        let config_moved = request.moved.fetch_or(config_moved, Ordering::SeqCst) || config_moved;
        let newer = cx.folders().store(&lock)?;
        let has_folders = newer.is_none();
        cx.resolver.memory.newer_folders = newer.unwrap_or_default().folders;
        let has_services = has_folders && !(config_moved && request.restart == Restart::Allowed);
        cx.head = has_services.then(|| head::note(&cx, &lock));
        match &request.round {
            Some(round) if config_moved || !has_folders || !barred.is_empty() => round.withdraw(),
            Some(round) => round.publish(&cx, &compose, &fetched, locked_at),
            None => {}
        }
        drop(lock);
        match request.restart {
            Restart::Allowed if config_moved => return Ok(Synced::ConfigMoved(cx.commits())),
            _ if has_folders => {}
            Restart::Allowed => return Ok(Synced::FoldersChanged(cx.commits())),
            Restart::Done => barred.extend(removed_services::postpone_removals(config)),
        }
        let running = Running {
            git: kept_git,
            compose: compose.with_exec(NoPrograms::unobserved()),
            choice: cx.worktree.choice.clone(),
            runs: Runs::new(&cx, &request.services, barred),
            report: cx.report(fetched.outcome.clone().err()),
            silent: silent_registries::load(&state),
        };
        publish_poll(clients, config, &choice, &fetched, &running.report);
        self.begin_runs(cx, request, Box::new(running))
    }

    /// Gives the runs their first turn, unless other services go first.
    fn begin_runs(
        &mut self,
        cx: Context<'_>,
        request: &PassRequest<'_>,
        mut running: Box<Running>,
    ) -> Resumable<Synced> {
        let clients = cx.clients;
        // The list of all files can be large, and is rarely needed after the first turn.
        running.choice.listing = None;
        clients.remember_silence(running.silent.clone());
        if let (Some(round), [service]) = (&request.round, &request.services[..]) {
            round.skip_poll_if_touched(clients, service);
            if let Err(halt) = round.give_way(clients, service) {
                self.waiting = Some(Waiting::ForRuns(running, Box::new(cx.into_memory())));
                return Err(halt);
            }
        }
        self.run(cx, request, running)
    }

    fn resume(
        &mut self,
        clients: &Clients<'_>,
        request: &PassRequest<'_>,
        running: Box<Running>,
        memory: ContextMemory,
    ) -> Resumable<Synced> {
        let (config, exec) = (request.config, clients.exec.as_ref());
        let (git, compose) = (running.git.with_exec(exec), running.compose.with_exec(exec));
        let (state, choice) = (StateDir::at(&config.state_dir), running.choice.clone());
        let child_record = state.running_git();
        let mut worktree =
            Worktree::read_only(clients, config, &state, &git, &choice, Ownership::default());
        worktree.repository = Some(repository(clients, request, &git, &child_record));
        self.run(Context::new(worktree, &compose).recall(memory), request, running)
    }

    /// Returns true if another pass has changed the stored list of services meanwhile. Its
    /// configuration may be newer, and this pass would take an added service for a removed one.
    fn is_overtaken(&self, config: &Config, state: &StateDir) -> bool {
        self.known != Some(known_services::stamp(state)) || config.is_outdated()
    }

    /// Gives the runs their turns, and ends the pass after the last of them.
    fn run(
        &mut self,
        cx: Context<'_>,
        request: &PassRequest<'_>,
        mut running: Box<Running>,
    ) -> Resumable<Synced> {
        if let Some(wakeup) = running.runs.advance(&cx) {
            self.waiting = Some(Waiting::ForRuns(running, Box::new(cx.into_memory())));
            return Err(Halt::Wait(wakeup));
        }
        let Running { mut runs, mut report, silent, .. } = *running;
        let clients = cx.clients;
        report.services = runs.take_reports(&cx, &request.services);
        let lacks_runs =
            report.services.len() < request.services.len() && !clients.round.must_repeat();
        if clients.cancel.is_set() && lacks_runs {
            report.problems.push(Problem::interrupted());
        } else {
            if !self.is_overtaken(cx.config, &cx.state) {
                removed_services::clean_up(&cx, &report.services);
            }
            cx.worktree.remember_if_clean();
        }
        if let Some(updated) = clients.silence().filter(|now| *now != silent)
            && let Err(problem) = silent_registries::save(&cx.state, &updated)
        {
            log::debug!("{problem}");
        }
        match clients.round.needed() {
            Some(needed) => Err(Halt::Repeat(needed)),
            None => Ok(Synced::Done(report)),
        }
    }
}
