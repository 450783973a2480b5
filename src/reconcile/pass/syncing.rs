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
//!
//! Two things are called `round`. `request.round` holds the facts that the passes of a daemon
//! share, their *poll* of the repository. `clients.round` belongs to this pass alone, and notes how
//! fresh its facts are and whether it needs fresher ones.

use std::sync::atomic::Ordering;

use super::runs::Runs;
use super::{
    PassRequest, Restart, Synced, fix_search, git_deadline, head, removed_services, repository,
    stopped, unrecorded,
};
use crate::apply::without_plan;
use crate::context::pass_facts::PassFacts;
use crate::context::{Context, ContextMemory};
use crate::record::publish;
use crate::report::Report;
use crate::{helper, watch};
use renew_base::problem::{Cause, Owner, Problem, Trouble};
use renew_base::sys::disk::fs::Stamp;
use renew_clients::connections::Clients;
use renew_clients::connections::freshness::NoPrograms;
use renew_clients::docker::compose::Compose;
use renew_clients::git::Git;
use renew_clients::wait::{Halt, LockWait, Resumable, Wakeup};
use renew_core::config::{Config, Service};
use renew_core::state::images::silent_registries;
use renew_core::state::{Silences, StateDir, known_services};
use renew_stacks::resolve::reuse;
use renew_stacks::source::fetch::Fetched;
use renew_stacks::source::open::{awaits_first_push, open_or_clone};
use renew_stacks::source::path_owners::Ownership;
use renew_stacks::source::pushed::PUSH_TRIGGER;
use renew_stacks::source::target::TargetChoice;
use renew_stacks::source::worktree::Worktree;
use renew_stacks::source::{fetch, pushed, state_link, target};
use renew_stacks::stack::containment::moves::refuse_redirected_mounts;

/// A sync in progress.
#[derive(Default)]
pub struct Pass {
    /// Where the next turn resumes. If it is `None`, the next turn starts at `begin`. That is so
    /// before the first turn, and during each wait that has nothing to keep: for another run in
    /// `await_other_run`, for other services to go first in `Round::try_run`, and for the remote.
    waiting: Option<Waiting>,
    /// The file stamp of the stored list of services, taken when the pass began to read the
    /// repository and its configuration was still current. `is_overtaken` compares it with the
    /// present one. `None` for a pass that only uses shared polls.
    services_stamp: Option<Stamp>,
    /// The progress of the wait in `await_other_run`.
    other_run: LockWait,
    /// The progress of the wait for the helper that replaces renew's container.
    helper: LockWait,
    /// What its runs have done to containers, and found out about them.
    facts: PassFacts,
}

/// The state of a pass between two turns.
enum Waiting {
    /// Another pass or process has the repository lock.
    ForRepository(Box<Git<'static>>, LockWait),
    /// The target is chosen, and the runs wait or have yet to begin.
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

/// Publishes an event that says whether the fetch worked. A pass that did not ask its remote, or
/// whose download goes on, cannot tell if the problems there have ended, and publishes nothing.
fn publish_poll(
    clients: &Clients<'_>,
    config: &Config,
    choice: &TargetChoice,
    fetched: &Fetched,
    report: &Report,
) {
    // A pass for a `renew push`, or for a container that went down, does not ask the remote if the
    // branch was fetched before.
    let has_skipped_fetch = (clients.trigger == PUSH_TRIGGER || clients.is_healing())
        && pushed::has_upstream(config, &choice.position);
    if has_skipped_fetch || clients.awaits_download.get() {
        return;
    }
    // Several passes may share one failed fetch. Only the first reports it.
    let new_fetch_error =
        fetched.outcome.as_ref().err().filter(|_| fetch::is_new_poll(clients, fetched));
    publish::poll(clients, config, report, new_fetch_error);
}

impl Pass {
    /// A pass that goes on with the `facts` of others.
    pub(super) fn knowing(facts: &PassFacts) -> Pass {
        Pass { facts: facts.clone(), ..Pass::default() }
    }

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
        // Unlike a plan, a sync may store the image digests that it has looked up at Docker Hub.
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
                    // Other passes may be blocking their threads until this one shares its poll.
                    // This pass has no poll yet and has to wait itself, so it tells them to stop
                    // waiting.
                    if let (Some(round), None | Some(Waiting::ForRepository(..))) =
                        (&request.round, &self.waiting)
                    {
                        round.expect_no_poll();
                    }
                    return Err(wakeup);
                }
            }
        };
        // The pass has ended. If it failed, no other pass may go on trusting the shared poll.
        if let (Some(round), Err(_)) = (&request.round, &synced) {
            round.withdraw();
        }
        // Publish the failures that no run has published itself.
        match &synced {
            Ok(Synced::Done(report)) => publish::early_failures(clients, request.config, report),
            Ok(Synced::ConfigMoved(_) | Synced::FoldersChanged(_)) => {}
            Err(problem) => {
                publish::failed_pass(clients, request.config, problem);
                // No run can begin without git, but stopped containers can still be started.
                if problem.cause.owner() == Owner::Repository || problem.cause == Cause::GitMissing
                {
                    without_plan::start_stopped_without_git(
                        clients,
                        &self.facts,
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
        if self.services_stamp.is_some() {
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
        helper::await_verdict(clients, request.config, &mut self.helper)?;
        self.await_other_run(clients, request)?;
        if let (Some(round), [service]) = (&request.round, &request.services[..])
            && let Some(report) = round.try_run(clients, &self.facts, request.config, service)?
        {
            return Ok(Synced::Done(report));
        }
        // The runs of this pass share what they read from the engine. A single service with copies of
        // data needs the mounts of all containers, and so takes its own from the same list.
        let state = StateDir::at(&request.config.state_dir);
        let has_copies = |service: &&Service| state.has_copies(service.name.as_str());
        if request.services.len() > 1
            || request.round.is_none() && request.services.iter().any(has_copies)
        {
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
            self.other_run.retry(service.longest_wait(), clients.clock, &clients.cancel)?;
        }
        Ok(())
    }

    /// Opens or clones the repository, waits for the answer of the remote, and goes on to `fetch`.
    fn open(&mut self, clients: &Clients<'_>, request: &PassRequest<'_>) -> Resumable<Synced> {
        let state = StateDir::at(&request.config.state_dir);
        self.services_stamp.get_or_insert_with(|| known_services::stamp(&state));
        // A request to the remote may be under way already, so its answer is awaited first.
        fetch::await_pending(clients, &request.config.repo)?;
        let git = open_or_clone(clients, request.config, git_deadline(request))?;
        state.prepare()?;
        state_link::restore(request.config, &git)?;
        fetch::await_answer(clients, request.config, &git)?;
        let git = git.recorded_at(state.running_git()).saving_closed_work_in(state.closed_work());
        self.fetch(clients, request, git, LockWait::default())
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
        // A git handle can be stored between turns if it borrows nothing and starts no program.
        let (git_process_file, git_between_turns) =
            (state.running_git(), git.with_exec(NoPrograms::unobserved()));
        let repository = repository(clients, request, &git, &git_process_file);
        let lock = match repository.lock_or_wait(&mut wait) {
            Err(waiting @ Halt::Wait(_)) => {
                self.waiting = Some(Waiting::ForRepository(Box::new(git_between_turns), wait));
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
        // Fetch, and choose the target. Before any file moves, learn which folders the containers
        // of new services can write, so that their writes are not reset.
        let (choice, fetched) =
            target::fetch_and_choose(clients, config, &state, &repository, &lock)?;
        let compose = clients.compose()?;
        let worktree = Worktree::new(clients, config, &state, &git, Some(repository), &choice);
        unrecorded::learn_mounts(&worktree);
        // Update the files that no service uses. If that fails, as when an untracked file is in the
        // way, the pass works towards a fallback commit instead, so that the services still get
        // their runs.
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
        let mut cx = Context::new(worktree, &compose, &self.facts);
        // Find the cached compose models that are still valid, and store that while the lock is
        // held.
        reuse::unchanged(&cx.resolver, Some(&lock));
        // The configuration is also out of date if another pass has replaced `renew.json`.
        let config_moved = request.moved.fetch_or(config_moved, Ordering::SeqCst) || config_moved;
        // The list of services may be out of date if the target has a new `renew.json`, or other
        // stack folders than the configuration was loaded with.
        let newer_catalogue = cx.folders().store(&lock)?;
        let folders_are_current = newer_catalogue.is_none();
        cx.resolver.memory.newer_catalogue = newer_catalogue;
        let services_are_current =
            folders_are_current && !(config_moved && request.restart == Restart::Allowed);
        // The description of the commit for `renew status` lists the services, so it waits for a
        // current list.
        cx.head = services_are_current.then(|| head::note(&cx, &lock));
        // Share the poll with the other passes, unless the services have changed or one is barred.
        match &request.round {
            Some(round) if config_moved || !folders_are_current || !barred.is_empty() => {
                round.withdraw()
            }
            Some(round) => round.publish(&cx, &compose, &fetched, locked_at),
            None => {}
        }
        drop(lock);
        // If the services have changed, end the pass so that its caller loads them and starts
        // again.
        match request.restart {
            Restart::Allowed if config_moved => return Ok(Synced::ConfigMoved(cx.commits())),
            _ if folders_are_current => {}
            Restart::Allowed => return Ok(Synced::FoldersChanged(cx.commits())),
            // The pass may not restart again, so it goes on but takes no stack down.
            Restart::Done => barred.extend(removed_services::postpone_removals(config)),
        }
        let running = Running {
            git: git_between_turns,
            compose: compose.with_exec(NoPrograms::unobserved()),
            choice: cx.worktree.choice.clone(),
            runs: Runs::new(&cx, &request.services, barred),
            report: cx.report(fetched.outcome.clone().err()),
            silent: silent_registries::load(&state),
        };
        publish_poll(clients, config, &choice, &fetched, &running.report);
        self.begin_runs(cx, request, Box::new(running))
    }

    /// Gives the runs their first turn. After a webhook, the services whose files the new commit
    /// changes (touches) go first, and the pass of any other service waits a moment.
    fn begin_runs(
        &mut self,
        cx: Context<'_>,
        request: &PassRequest<'_>,
        running: Box<Running>,
    ) -> Resumable<Synced> {
        let clients = cx.clients;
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
        self.run(Context::new(worktree, &compose, &self.facts).recall(memory), request, running)
    }

    /// Returns true if the configuration of this pass is outdated, or another pass has changed the
    /// stored list of services meanwhile. That pass may have a newer configuration, and this pass
    /// would mistake a service that was added there for a removed one.
    fn is_overtaken(&self, config: &Config, state: &StateDir) -> bool {
        self.services_stamp != Some(known_services::stamp(state)) || config.is_outdated()
    }

    /// Gives the runs their turns, and ends the pass after the last of them.
    fn run(
        &mut self,
        mut cx: Context<'_>,
        request: &PassRequest<'_>,
        mut running: Box<Running>,
    ) -> Resumable<Synced> {
        // Whoever pushes a commit waits for the verdict on that one.
        if cx.clients.trigger != PUSH_TRIGGER {
            cx.search_fix = Some(fix_search::search);
        }
        // The list of all files can be large, and is rarely needed after the first turn. A pass that
        // gave way has held it so far, for the touched services to share.
        running.choice.listing = None;
        if let Some(wakeup) = running.runs.advance(&cx) {
            self.waiting = Some(Waiting::ForRuns(running, Box::new(cx.into_memory())));
            return Err(Halt::Wait(wakeup));
        }
        let Running { mut runs, mut report, silent, .. } = *running;
        let clients = cx.clients;
        report.services = runs.take_reports(&cx, &request.services);
        // All runs have ended. A missing report means that a request to stop has cancelled a run,
        // unless the pass is about to be repeated.
        let lacks_runs =
            report.services.len() < request.services.len() && !clients.round.must_repeat();
        if clients.cancel.is_set() && lacks_runs {
            report.problems.push(Problem::interrupted());
        } else {
            if !self.is_overtaken(cx.config, &cx.state) {
                removed_services::clean_up(&cx, &report.services);
            }
            // If the whole tree is at the target, later passes can skip comparing it.
            cx.worktree.remember_if_clean();
        }
        // Store the registries that do not answer, if the runs have changed that list.
        if let Some(updated) = clients.silence().filter(|now| *now != silent)
            && let Err(problem) = silent_registries::save(&cx.state, &updated)
        {
            log::debug!("{problem}");
        }
        // A run may have found that it needs fresher facts than those shared by other passes.
        match clients.round.needed() {
            Some(needed) => Err(Halt::Repeat(needed)),
            None => Ok(Synced::Done(report)),
        }
    }
}
