//! Carries out a *pass*: one fetch, followed by a run of each chosen service. Both `renew sync` and
//! the daemon deploy through this file.
//!
//! A pass often waits: for the remote, for a lock, or for `web` to become healthy. That must not
//! tie up a worker of the daemon, so `Pass` is a state machine. Each call of `Pass::advance` is a
//! *turn*, which ends with a result or with the time for the next turn. The context of the runs
//! borrows from local variables, so each turn rebuilds it from what the last turn kept, and repeats
//! no request for that.
//!
//! Suppose that a commit changes the README and the `nginx.conf` that `web` mounts:
//!
//! - `begin` first tries the facts that another pass of the daemon has just read (see `round`).
//!   They suffice for a service with nothing to do. The service of `web` has work, so its pass goes
//!   on.
//! - `open` opens or clones the repository. A pass of the daemon waits for the remote here, before
//!   it takes the repository lock, so that it does not hold the lock during that wait.
//! - `fetch` takes the lock, chooses the *target* (the commit to deploy), and updates the files
//!   that no service uses, such as the README. If that brings a new `renew.json` or other stack
//!   folders, the pass ends so that its caller can start again with the right services.
//! - `run` gives the services their turns, after the lock is released. `nginx.conf` changes only
//!   here, together with `web`.
//! - The state of removed services is cleaned up last, because one of the runs may take over their
//!   containers and needs their records for that.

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
            carry_over_healed(earlier, report);
        }
    }
    synced
}

/// Carries the changes of an `earlier` pass, which healed during a download, into the `later`
/// report. A service that was healed would otherwise be reported as merely `ok`.
fn carry_over_healed(earlier: Report, later: &mut Report) {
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
    /// Where the next turn resumes. It is `None` before the first turn, and also while the pass
    /// waits for the remote: the next turn then starts from the beginning.
    waiting: Option<Waiting>,
    /// The stamp of the stored list of services when the pass began to read the repository, and its
    /// configuration was still current. `None` for a pass that only uses shared polls.
    known: Option<Stamp>,
    /// The progress of the wait in `await_other_run`.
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
    /// The registries that do not answer, as stored when the pass began. The list is written again
    /// only if the runs change it.
    silent: Silences,
}

/// Publishes whether the fetch worked. A pass that did not ask its remote, or whose download goes
/// on, cannot tell if the problems there have ended, and publishes nothing.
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
                // A run has found that facts from other passes are not enough, so the pass starts
                // over with fresher ones. A pass that has read everything itself is never repeated,
                // so the loop ends.
                Err(Halt::Repeat(freshness)) => {
                    clients.round.repeat_with(freshness);
                    turn = self.open(clients, request);
                }
                Err(Halt::Wait(wakeup)) => {
                    // Other passes may be blocking their threads until this one shares its poll. It
                    // has to wait before it has a poll, so it lets them go.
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
                // No run can begin without git, but stopped containers can still be started.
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

    /// Checks for the outages that make no run fail. Only a pass that has read the repository
    /// itself measures the disks, so that a round does not do so once for each service.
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

    /// Starts the pass. A pass over one service first tries what another pass has read from git and
    /// the engine, and ends at once if that shows nothing to do.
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

    /// Waits for the lock of the service if the engine has reported a fault of one of its
    /// containers, and a push or a `renew sync` holds that lock.
    ///
    /// A busy service is normally skipped. But the other run may have observed the containers
    /// before the fault, and the engine does not report the fault again.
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

    /// Opens or clones the repository, waits for the answer of the remote, and goes on to `fetch`.
    fn open(&mut self, clients: &Clients<'_>, request: &PassRequest<'_>) -> Resumable<Synced> {
        let state = StateDir::at(&request.config.state_dir);
        self.known.get_or_insert_with(|| known_services::stamp(&state));
        fetch::await_pending(clients, &request.config.repo)?;
        let git = open_or_clone(clients, request.config, git_deadline(request))?;
        state.prepare()?;
        fetch::await_answer(clients, request.config, &git)?;
        self.fetch(clients, request, git.recorded_at(state.running_git()), LockWait::default())
    }

    /// Chooses the target and updates the files that no service uses, both under the repository
    /// lock. Then begins the runs.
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
        // The state of a renamed service moves to its new name, unless this configuration may be
        // out of date. A service whose state has not moved is *barred*: its run only reports why.
        let mut barred = match self.is_overtaken(config, &state) {
            true => removed_services::postpone_renames(config, &state),
            false => removed_services::carry_over(config, &state),
        };
        let (choice, fetched) =
            target::fetch_and_choose(clients, config, &state, &repository, &lock)?;
        let compose = clients.compose()?;
        let worktree = Worktree::new(clients, config, &state, &git, Some(repository), &choice);
        unrecorded::learn_mounts(&worktree);
        // If the working tree cannot follow the target, the pass works towards the fallback commit
        // instead, so that the services still get their runs.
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
        // `newer` is set if the target has other stack folders than the configuration was loaded
        // with. After that, or after a new `renew.json`, the list of services may be out of date.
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
            // The pass may not restart again, so it goes on but takes no stack down.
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

    /// Gives the runs their first turn. A requested pass whose service the new commit does not
    /// touch first waits a moment, in favour of the services that it does touch.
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

    /// Rebuilds the context from the `memory` of the last turn, and continues the runs.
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

    /// Returns true if the configuration of this pass is outdated, or another pass has changed the
    /// stored list of services meanwhile. That pass may have a newer configuration, and this pass
    /// would mistake a service that was added there for a removed one.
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
