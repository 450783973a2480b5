//! One *run* of one service (an entry of renew.json): it compares the containers with the newest
//! commit, replaces those that differ, verifies the new ones, and rolls back if they fail.
//! [`reconcile`] names the steps in order, and each phase has a folder. A run is level-triggered:
//! repeated, it does nothing.
//!
//! A run is a state machine, so that it needs no thread while it waits, as for a pull or a health
//! check. Its caller gives it turns through `Run::take_turn`. A rollback, and healing during a
//! build, are inner runs of the same machine. The *record* is the state file of the service, and a
//! *pass* is one fetch followed by a run of each chosen service.
//!
//! A step may fail if the engine does not answer, the record cannot be stored, or renew is asked to
//! stop; a function lists only its other errors.

mod admit;
mod applied;
mod backoff;
mod behind;
mod change;
mod check;
mod comparison;
mod finish;
mod images;
mod opening;
pub mod pause;
mod plan;
mod ports;
mod preview;
mod progress;
mod rollback;
pub mod scope;
mod sites;
mod skipped_rollback;
mod snapshots;
pub mod targets;
mod ties;
mod verify;

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, Utc};

use crate::apply::without_plan;
use crate::context::Context;
use crate::helper::{self, task::HelperTask};
use crate::record::{compared, history};
use crate::report::ServiceReport;
use crate::snapshots::activity::ActivityWatch;
use crate::snapshots::traffic::Traffic;
use admit::search_wait::{SearchWait, WaitPlace};
use admit::{handover, proxy_turn};
use applied::Applied;
use change::todo::Todo;
use change::{host_files, restarts};
use finish::{outcome, summary};
use images::meanwhile::Meanwhile;
use images::old_images;
use opening::Opening;
use plan::Plan;
use preview::predict_run;
use progress::{Progress, Stage};
use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::secrets::{self, RunSecrets};
use renew_base::sys::process::child_record::ChildRecord;
use renew_clients::connections::tracker::Tracker;
use renew_clients::wait::{Halt, LockWait, Resumable, Wakeup};
use renew_core::answers;
use renew_core::config::Service;
use renew_core::state::repository::commits;
use renew_core::state::runs::compared::Compared;
use renew_core::state::runs::skipped;
use renew_core::state::{JobsLock, Record, ServiceLock};
use renew_stacks::stack::secrets::of_service;
use scope::{LockedRecord, RunScope};
use sites::overtaking::Overtaker;
use sites::touches;
use skipped_rollback::SkippedRollbacks;
use snapshots::{activity, data_record, parent_mounts};
use targets::settings;
use verify::Verifying;

pub use preview::{is_fix, losses_by_order, preview, resolve_only};

/// Time that the compose process of a killed run gets to end after TERM.
const LEFTOVER_TIMEOUT: Duration = Duration::from_secs(20);

/// The stage, plan and results of a run so far. It is `None` until the run has a plan.
type State = Option<Progress>;

/// Carries out the present stage of a run, and sets the next one. The numbered steps are those of
/// docs/reconcile.md. A step that has to wait leaves through `?` like an error; its stage stays,
/// and the next call continues it.
fn reconcile(scope: RunScope<'_>, record: &mut LockedRecord<'_>, run: &mut State) -> Resumable<()> {
    let Some(Progress { stage, plan, applied, report }) = run else {
        // 1. Review probation
        // 2. Resolve
        // 3. Observe
        // 4. Plan
        // 5. Ask the gate
        *run = Some(begin(scope, record)?);
        return Ok(());
    };
    *stage = match stage {
        // The engine may take long to search the containers that a change would delete.
        Stage::AwaitSearches(wait, meanwhile, inner) => {
            heal_meanwhile(scope, record, meanwhile, inner, true)?;
            Stage::after_searches(wait, scope, plan, record, applied, report)?
        }
        // Wait for hooks that were already running when the run began.
        Stage::AwaitHooks(wait) => Stage::after_hooks(wait, scope, plan, record, applied)?,
        // 6. Build
        Stage::Build(building, meanwhile, inner) => {
            heal_meanwhile(scope, record, meanwhile, inner, building.is_waiting)?;
            building.advance(scope, plan, record, applied, report)?;
            // Postpone this run if another service has to go first, for example because it creates
            // a network that this one needs.
            handover::yield_to_provider(scope, plan)?;
            Stage::pull(scope, plan, record)?
        }
        // 7. Pull
        Stage::Pull(early_starts, pulling) => {
            // Start the containers that are down first, so that a slow pull does not delay them.
            restarts::apply(early_starts, scope, plan, record, applied, report)?;
            pulling.advance(scope, plan, record, &applied.tried)?;
            Stage::turn_or_admit(scope, plan, record)?
        }
        // A proxy and its apps change one after the other, so that a silent site has one suspect.
        Stage::AwaitTurn(wait, meanwhile, inner) => {
            heal_meanwhile(scope, record, meanwhile, inner, wait.has_waited())?;
            wait.advance(scope, plan, record, applied)?;
            Stage::pull(scope, plan, record)?
        }
        // 8. Admit
        // Check the plan before any container stops.
        Stage::Admit(checks) => {
            let course =
                checks.advance(scope, plan, record, applied, &mut report.notes, predict_run)?;
            // 9. Go back
            // Restore data from a snapshot first, if that is due.
            Stage::go_back_or_ahead(course, scope, plan, record, applied, report)?
        }
        // 10. Take a snapshot
        Stage::Snapshot(catching_up, snapshotting) => {
            catching_up.advance(scope, plan, record, applied, report)?;
            snapshotting.advance(scope, plan, record, applied, report)?;
            change::ask_sites(scope, plan, record, applied)?;
            // 11. Move the files
            // Update the working tree, and note the files that still differ.
            applied.unmoved = host_files::move_for(scope, plan, record, applied, report)?;
            let unblocked = Todo::select(plan, applied, &mut report.notes);
            Stage::apply_or_give_up(scope, plan, record, unblocked, applied)?
        }
        // 12. Apply
        Stage::Apply(phases) => {
            restarts::apply(phases, scope, plan, record, applied, report)?;
            Stage::Verify(Verifying::begin(scope, plan, record, applied))
        }
        // 13. Verify
        Stage::Verify(verifying) => match verifying.advance(scope, plan, record, applied)? {
            None => Stage::record_or_roll_back(scope, plan, record, applied, report)?,
            Some(overtaker) => Stage::give_way(&overtaker, scope, plan, record, applied, report)?,
        },
        // 14. Roll back
        Stage::RollBack(turn, inner) => {
            let restored = advance(scope.for_rollback(), record, inner)?;
            Stage::CleanUp(Ok(turn.conclude(scope, restored, record, applied, report)))
        }
        // 15. Record
        Stage::Record(pending_starts) => {
            // Start what is still down because of a snapshot, such as the clients of a database.
            restarts::apply(pending_starts, scope, plan, record, applied, report)?;
            restarts::start_unreached(scope, plan, record, applied)?;
            Stage::CleanUp(Ok(outcome::record(scope, plan, record, applied, report)?))
        }
        // 16. Clean up
        Stage::CleanUp(end) => {
            // Restart a proxy whose upstream container has come back at another IP address.
            restarts::follow_addresses(scope, plan, applied);
            proxy_turn::end(scope);
            let finished = summary::finish(scope, plan, record, applied, end, report);
            Stage::review_sites_or_end(finished, scope, record, applied)
        }
        Stage::ReviewSites(review) => {
            review.advance(scope, plan, record, applied, report)?;
            Stage::end_or_begin_again(scope, record, applied)?
        }
        Stage::BeginAgain(skipped) => begin_again(skipped, scope, plan, record, applied, report)?,
        Stage::Done(_) => return Ok(()),
    };
    Ok(())
}

/// Makes the first plan of a run.
fn begin(scope: RunScope<'_>, record: &mut LockedRecord<'_>) -> Resumable<Progress> {
    // Before anything is planned, finish a restore of data that a killed run has begun.
    data_record::resume(scope, record)?;
    parent_mounts::avoid_existing(scope, record);
    let Opening { mut plan, applied, report } = opening::open(scope, record, predict_run)?;
    // The compose files may have added settings (`x-renew`), which apply from here on.
    let service = Arc::clone(&plan.target.service);
    let scope = scope.with(&service);
    if let Some(wait) = SearchWait::begin(scope, &plan, record, WaitPlace::FirstPlan) {
        // This plan lacks their results, so all that it has entered into the record is dropped.
        **record = scope.load_record()?;
        return Ok(Progress { stage: Stage::await_searches(wait), plan, applied, report });
    }
    // Decide whether the snapshot of a killed run may still be restored automatically.
    data_record::review(scope, &plan, record)?;
    // Protect the images of the deployed version from pruning, since a rollback needs them.
    old_images::secure(scope, &mut plan, record);
    Ok(Progress { stage: Stage::first(scope, &plan, record)?, plan, applied, report })
}

/// Replaces the plan, the effects and the report of a run with new ones. Returns their first stage.
fn begin_again(
    skipped_rollbacks: &mut SkippedRollbacks,
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &mut LockedRecord<'_>,
    applied: &mut Applied,
    report: &mut ServiceReport,
) -> Resumable<Stage> {
    let mut again = begin(scope, record)?;
    again.applied.skipped_rollbacks.append(skipped_rollbacks);
    // The new report has to tell all that is new since the previous run.
    again.applied.earlier_settings.clone_from(&applied.earlier_settings);
    again.applied.earlier_request.clone_from(&applied.earlier_request);
    (*plan, *applied, *report) = (again.plan, again.applied, again.report);
    Ok(again.stage)
}

/// Heals a container that goes down while the run `is_waiting` for something slow. The `inner` run
/// that does so is continued until it ends.
fn heal_meanwhile(
    scope: RunScope<'_>,
    record: &mut LockedRecord<'_>,
    meanwhile: &mut Meanwhile,
    inner: &mut State,
    is_waiting: bool,
) -> Resumable<()> {
    if inner.is_some() || is_waiting && meanwhile.needs_healing(scope, record) {
        let healed = advance(scope.beside_build(), record, inner);
        meanwhile.conclude(scope, healed, record)?;
    }
    Ok(())
}

/// Calls `reconcile` until the run ends or has to wait. Inner runs are driven by this too.
fn advance(
    scope: RunScope<'_>,
    record: &mut LockedRecord<'_>,
    run: &mut State,
) -> Resumable<ServiceReport> {
    loop {
        // Use the settings of the plan, or those of the last run while there is no plan yet.
        let service = run.as_ref().map_or_else(
            || Arc::new(settings::recorded(scope, record)),
            |progress| Arc::clone(&progress.plan.target.service),
        );
        let scope = scope.with(&service);
        if let Some(progress) = run {
            progress.track(scope, record);
            if matches!(progress.stage, Stage::Apply(_) | Stage::Verify(_)) {
                activity::store(scope, record);
            }
        }
        match (reconcile(scope, record, run), run.as_mut()) {
            // A run that has a plan does not just return on a failure, since it may have to clean
            // up. `fail` chooses the stage at which it goes on.
            (Err(Halt::Failed(problem)), Some(progress)) => progress.fail(scope, record, problem),
            (Err(Halt::Wait(_)), Some(progress)) if progress.is_overtaken(scope, record) => {
                let Progress { stage, plan, applied, report } = progress;
                *stage =
                    Stage::give_way(&Overtaker::Rollback, scope, plan, record, applied, report)?;
            }
            (stepped, _) => stepped?,
        }
        let done = run.take_if(|progress| matches!(progress.stage, Stage::Done(_)));
        if let Some(Progress { stage: Stage::Done(result), report, .. }) = done {
            return Ok(result.map(|()| report)?);
        }
    }
}

/// A run of one service. Between its turns it needs no thread, and keeps its lock and its secrets.
#[derive(Default)]
pub struct Run {
    /// The secrets that the run has learned, which are masked in its output.
    secrets: RunSecrets,
    /// The time at which its pass chose the target, if the run may begin long after that.
    chosen_at: Option<DateTime<Utc>>,
    /// The state of its wait for the lock, while another run has that.
    lock_wait: LockWait,
    /// The state of the run from the moment at which it has the lock.
    locked: Option<Box<Locked>>,
}

/// A run that has the lock of its service.
struct Locked {
    /// Publishes what the run is doing. It is lent to the clients during a turn, and is dropped
    /// before the lock.
    tracker: Option<Tracker>,
    lock: ServiceLock,
    began: DateTime<Utc>,
    record: Record,
    state: State,
    /// The network traffic seen since each snapshot. It decides whether that may still be restored.
    traffic: RefCell<Vec<Traffic>>,
    activity: RefCell<Vec<ActivityWatch>>,
    /// How the compose services compare with git after the run. It is stored when the run ends.
    compared: RefCell<Option<Compared>>,
    jobs_lock: RefCell<Option<JobsLock>>,
}

impl Run {
    /// A run towards a target that was chosen at this time.
    pub fn new(chosen_at: DateTime<Utc>) -> Run {
        Run { chosen_at: Some(chosen_at), ..Run::default() }
    }

    /// Works until the run ends or has to wait. The report is free of secrets. Returns no report if
    /// the pass has to be repeated with fresher facts.
    ///
    /// # Errors
    /// Returns the time of its next turn.
    pub fn take_turn(
        &mut self,
        cx: &Context<'_>,
        service: &Service,
    ) -> Result<Option<ServiceReport>, Wakeup> {
        let (name, _secrets) = (service.name.as_str(), self.secrets.enter());
        let done = match (self.lock_and_advance(cx, service), cx.clients.round.needed()) {
            // To save work, runs share what one of them has read from git and the engine (a *poll*
            // of their *round*). That may not be enough for this run, as when it has tried to start
            // git or compose. Its result is then void.
            (Ok(_) | Err(Halt::Failed(_)), Some(needed_freshness)) => {
                Err(Halt::Repeat(needed_freshness))
            }
            (done, _) => done,
        };
        cx.clients.round.end_engine_poll();
        let report = match done {
            Ok(report) => report.without_secrets(),
            Err(Halt::Failed(problem)) => ServiceReport::stopped(name, problem).without_secrets(),
            Err(Halt::Wait(wakeup)) => return Err(wakeup),
            Err(Halt::Repeat(freshness)) => {
                cx.clients.round.need(freshness);
                self.locked = None;
                return Ok(None);
            }
        };
        // The run is over, and the lock is released after this block. Store and publish the result,
        // unless the run has none: it was postponed for another service, or has left its work to
        // another run.
        let has_result = !report.has_delegated_work() && !cx.queue.is_postponed(name);
        if let Some(mut locked) = self.locked.take().filter(|_| has_result) {
            let is_news = compared::store(cx, &locked.lock, locked.compared.take(), &report);
            history::publish(cx, &locked.lock, &report, locked.began);
            let has_worked = locked.tracker.take().is_some_and(|tracker| tracker.has_steps());
            // Signal to those who follow the deployment that there is something new to read.
            if is_news || has_worked {
                answers::announce_change(cx.config);
            }
            if is_news || !report.tried.is_empty() {
                touches::wake_waiting(cx, name);
            }
        }
        Ok(Some(report))
    }

    /// Reconciles a service under its lock, unless it is paused.
    fn lock_and_advance(
        &mut self,
        cx: &Context<'_>,
        service: &Service,
    ) -> Resumable<ServiceReport> {
        let (name, clock) = (service.name.as_str(), cx.clients.clock);
        if let Some(locked) = &mut self.locked {
            // The run continues after a wait, so later runs must not use a poll from before now.
            cx.clients.round.expect_change();
            return locked.advance(cx, service);
        }
        // The rest is the beginning of a run. Register the configured secrets before any output.
        secrets::know(of_service(service));
        let task = HelperTask::of(cx.clients, cx.config, name);
        if let Some(report) = pause::paused(cx, service)?
            && !task.map_or(Ok(false), |task| task.overrules_pause())?
        {
            return Ok(report);
        }
        pause::remove_expired(cx, service);
        helper::give_way(cx.clients, cx.config, service)?;
        let lock = take_lock(cx, service, &mut self.lock_wait)?;
        // A compose or script process of a killed run may still be at work, and would interfere.
        if ChildRecord::end_leftover(&cx.state.running(name), LEFTOVER_TIMEOUT, clock) {
            log::warn!("{name}: stopped a process that a killed run had left behind");
        }
        let (record, state, traffic, activity, compared, jobs_lock) = Default::default();
        let tracker = Some(Tracker::new(&cx.state, name, &cx.target.tree));
        let began = clock.now();
        let locked =
            Locked { tracker, lock, began, record, state, traffic, activity, compared, jobs_lock };
        let locked = self.locked.insert(Box::new(locked));
        // Use a shared poll of the engine only if it is newer than the state of this service.
        cx.clients.round.begin_run(cx.state.last_written(name), clock);
        let record = RunScope::sync(cx, service, &locked.lock).load_record();
        // A newer renew has written the record, so this one cannot use it and the run fails. It
        // still starts the stopped containers of that record, so that they do not stay down.
        if record.as_ref().is_err_and(|problem| problem.cause == Cause::StateNewer)
            && let Err(problem) =
                without_plan::start_stopped(cx.clients, &cx.facts, &cx.state, service)
        {
            log::warn!("{name}: {problem}");
        }
        locked.record = record?;
        // Going on towards an outdated commit would undo a newer deployment.
        if self.chosen_at.is_some_and(|at| is_overtaken(cx, &locked.record, at)) {
            // The history stays as the newer run has left it.
            self.locked = None;
            let message = "another run has meanwhile deployed a newer commit";
            return Err(
                Problem::new(Trouble::Busy, Cause::Busy, message, "nothing is needed").into()
            );
        }
        locked.advance(cx, service)
    }
}

impl Locked {
    /// Takes steps until the run ends or has to wait, with the state that was kept since its last
    /// turn.
    fn advance(&mut self, cx: &Context<'_>, service: &Service) -> Resumable<ServiceReport> {
        // Take another sample of the traffic, if one is due.
        self.traffic.get_mut().iter_mut().for_each(|traffic| traffic.poll_if_due(cx.clients));
        let (traffic, compared) = (Some(&self.traffic), Some(&self.compared));
        let (activity, jobs_lock) = (Some(&self.activity), Some(&self.jobs_lock));
        let scope = RunScope {
            traffic,
            activity,
            compared,
            jobs_lock,
            ..RunScope::sync(cx, service, &self.lock)
        };
        let mut record = LockedRecord::new(scope, &self.lock, &mut self.record);
        cx.clients.tracker.replace(self.tracker.take());
        let turn = advance(scope, &mut record, &mut self.state);
        self.tracker = cx.clients.tracker.take();
        // The run is about to wait. If it has just begun its work, or reached the containers,
        // announce that now and not only at its end.
        if matches!(turn, Err(Halt::Wait(_)))
            && self.tracker.as_mut().is_some_and(Tracker::take_news)
        {
            answers::announce_change(cx.config);
        }
        turn
    }
}

/// Returns true if a later pass has deployed another commit, as a push does during a slow sync.
fn is_overtaken(cx: &Context<'_>, record: &Record, chosen_at: DateTime<Utc>) -> bool {
    // The record has changed since this run's commit (`cx.target`) was chosen. It is not wholly at
    // that commit: `behind` means that a part of it has moved past `record.commit`. And another
    // commit has been checked out last.
    record.at.is_some_and(|at| (chosen_at..=cx.clients.clock.now()).contains(&at))
        && (record.behind || record.commit != cx.target.id)
        && commits::head(&cx.state).is_some_and(|(newest, _)| newest != cx.target.id)
}

/// Takes the lock of a service. If another run has it, this run is skipped, and the skip is
/// recorded. It first waits for the lock only if its caller asks for that, or if it has a partner
/// in a handover (another service with which it exchanges a port, a name or data).
fn take_lock(cx: &Context<'_>, service: &Service, wait: &mut LockWait) -> Resumable<ServiceLock> {
    let name = service.name.as_str();
    match cx.state.lock(name) {
        Ok(lock) => {
            skipped::clear(&cx.state, &lock);
            Ok(lock)
        }
        Err(busy) if busy.trouble == Trouble::Busy => {
            if cx.clients.urgency.awaits_other_runs {
                wait.retry(service.longest_wait(), cx.clients.clock, &cx.clients.cancel)?;
            } else if cx.queue.has_partner(name) {
                wait.retry(handover::PARTNER_TIMEOUT, cx.clients.clock, &cx.clients.cancel)?;
            }
            // `retry` leaves through `?` while time remains, so here the run has given up waiting
            // or was not to wait at all.
            let now = cx.clients.clock.now();
            Err(skipped::record(&cx.state, name, busy, service.longest_wait(), now).into())
        }
        Err(problem) => Err(problem.into()),
    }
}
