//! The state of a run between its steps, and the choice of the next stage where the way forks, as
//! between recording a change and rolling it back. `reconcile` in `run.rs` drives it. The state
//! borrows nothing, so a run can wait for a pull or a health check without a thread.

use std::cell::LazyCell;
use std::collections::VecDeque;

use super::admit::proxy_turn::TurnWait;
use super::admit::running_hooks::HookWait;
use super::admit::search_wait::{SearchWait, WaitPlace};
use super::admit::{Admission, Course, jobs};
use super::applied::Applied;
use super::change;
use super::change::live_snapshot::CatchingUp;
use super::change::snapshot::Snapshotting;
use super::change::todo::Todo;
use super::change::{Applying, early, evidence, ordered, restarts, restore};
use super::comparison::Comparison;
use super::finish::lost_sites::SiteReview;
use super::finish::summary;
use super::images::builds::{self, Building};
use super::images::meanwhile::Meanwhile;
use super::images::pull::Pulling;
use super::pause;
use super::plan::Plan;
use super::rollback::{self, Reversal, forward, probation};
use super::scope::{LockedRecord, RunScope};
use super::sites::overtaking::{self, Overtaker};
use super::skipped_rollback::SkippedRollbacks;
use super::snapshots::{data_record, parent_mounts};
use super::verify::failure::{self, Consequences, Failure};
use super::verify::{Verifying, soak};
use crate::report::{Outcome, ServiceReport};
use renew_base::problem::Problem;
use renew_clients::connections::tracker::Doing;
use renew_clients::wait::Resumable;
use renew_core::decide::answers::Phase;
use renew_core::decide::plan::{Action, Step, is_change};
use renew_core::state::Record;

/// A run that has a plan.
pub struct Progress {
    /// The next step.
    pub stage: Stage,
    /// The actions, and the facts behind them.
    pub plan: Plan,
    /// The effects so far.
    pub applied: Applied,
    /// The output for the user.
    pub report: ServiceReport,
}

/// A step of a run, with the state that it keeps while it waits.
pub enum Stage {
    /// Waits for searches for databases in containers, or for the run that heals meanwhile.
    AwaitSearches(SearchWait, Meanwhile, Box<Option<Progress>>),
    /// Waits for hooks that were running when the run began.
    AwaitHooks(HookWait),
    /// Waits for builds, or for the run that heals meanwhile.
    Build(Box<Building>, Meanwhile, Box<Option<Progress>>),
    /// Starts the containers that are down, so that a slow pull does not delay them, and then waits
    /// for the images.
    Pull(VecDeque<Applying>, Box<Pulling>),
    /// Waits for the change of the proxy or of its apps, or for the run that heals meanwhile.
    AwaitTurn(Box<TurnWait>, Meanwhile, Box<Option<Progress>>),
    /// Checks the plan before any container stops, and waits for the locks that the change needs.
    Admit(Admission),
    /// Waits for the first part of the live snapshot, and then for that of stopped containers.
    Snapshot(CatchingUp, Box<Snapshotting>),
    /// Waits for the containers of a wave (one level of `depends_on`), in the first of the
    /// remaining phases.
    Apply(VecDeque<Applying>),
    /// Waits for the end of the soak, the time for which new containers must stay up.
    Verify(Verifying),
    /// Waits for the run that rolls a failure back, or goes forward again.
    RollBack(Reversal, Box<Option<Progress>>),
    /// Verification is over. Starts the containers that a snapshot has kept down, and then stores
    /// the result in the record, the service's state file.
    Record(VecDeque<Applying>),
    /// The run has this result, and only has to tidy up and complete its report.
    CleanUp(Result<Outcome, Problem>),
    /// Asks the sites that owe an answer, and may wait for them.
    ReviewSites(Box<SiteReview>),
    /// The run plans anew, because its searches have ended or the last change has failed its probation.
    /// These parts of that change stay.
    BeginAgain(SkippedRollbacks),
    /// The report is complete, or this problem replaces it.
    Done(Result<(), Problem>),
}

impl Progress {
    /// Tells the tracker, which publishes the progress of the run, what the next step is about.
    pub fn track(&self, scope: RunScope<'_>, record: &Record) {
        let clients = scope.cx.clients;
        let Some(tracker) = &mut *clients.tracker.borrow_mut() else { return };
        tracker.is_rollback = scope.is_rollback();
        let Plan { target, actions, observation, .. } = &self.plan;
        match self.stage {
            // Show the checks only if the run has shown work already, so that a run with nothing to
            // do publishes nothing. An inner run (a rollback, or healing during a build) shows
            // none.
            Stage::Admit(_) if tracker.has_steps() && !scope.is_inner() => {
                tracker.show(Doing::new(Phase::Checking, "the change"), clients.clock);
            }
            // Before a step that may take long, publish which compose services get another version,
            // as opposed to being healed.
            Stage::AwaitHooks(_)
            | Stage::Build(..)
            | Stage::AwaitTurn(..)
            | Stage::Snapshot(..)
                if !scope.is_inner() =>
            {
                let memory = LazyCell::new(|| record.memory());
                let comparison = Comparison::new(&self.plan, record);
                // Before the first release, every action is a change. Later it is one if the
                // planner, or a comparison with the release, says so.
                let changes = |action: &&Action| {
                    action.step != Step::Nothing
                        && (!record.is_release()
                            || is_change(action, &target.desired, &memory)
                            || comparison.is_change(action))
                };
                tracker.changing = actions.iter().filter(changes).map(Action::key).collect();
                let is_open = |key: &_| record.attempt(key).is_some_and(|attempt| !attempt.ended);
                // The start that finishes the change of a killed run looks like healing. So add
                // each compose service that is acted on or unverified, and whose *attempt* (the
                // note stored before a change) is still open.
                let busy = actions.iter().filter(|it| it.step != Step::Nothing).map(Action::key);
                let attended = busy.chain(observation.unverified.iter().cloned());
                tracker.changing.extend(attended.filter(is_open));
            }
            _ => {}
        }
    }

    /// Returns true if the run waits for its new containers, and `renew rollback` ends that wait.
    pub fn is_overtaken(&self, scope: RunScope<'_>, record: &Record) -> bool {
        matches!(self.stage, Stage::Apply(_) | Stage::Verify(_))
            && overtaking::ends_wait_for_containers(scope, &self.plan, record)
    }

    /// Skips to the clean-up or to the end, because the present step has failed.
    pub fn fail(&mut self, scope: RunScope<'_>, record: &mut LockedRecord<'_>, problem: Problem) {
        // Containers that were stopped for a snapshot or a restore must not stay down.
        let has_stopped =
            self.applied.stopped_for_data.is_some() || !self.applied.stopped_early.is_empty();
        if has_stopped || !record.data.held.is_empty() {
            restarts::after_error(scope, &self.plan, record);
        }
        // Before the checks there is nothing to clean up, and a failed clean-up is not repeated.
        self.stage = match self.stage {
            Stage::AwaitSearches(..)
            | Stage::AwaitHooks(_)
            | Stage::Build(..)
            | Stage::Pull(..)
            | Stage::AwaitTurn(..)
            | Stage::CleanUp(_)
            | Stage::ReviewSites(_)
            | Stage::BeginAgain(_)
            | Stage::Done(_) => Stage::Done(Err(problem)),
            // Containers may have changed, so the run ends with a full report. If the engine went
            // away meanwhile, the record notes that this is not the fault of the change.
            Stage::Apply(_) | Stage::Verify(_) => {
                let failed = soak::rule_out_outage(scope, record, &mut self.applied, Err(problem));
                self.report.error = failed.err();
                Stage::CleanUp(Ok(Outcome::Failed))
            }
            // The clean-up still runs, and gets the problem in place of a result.
            Stage::Admit(_) | Stage::Snapshot(..) | Stage::RollBack(..) | Stage::Record(_) => {
                Stage::CleanUp(Err(problem))
            }
        };
    }
}

impl Stage {
    /// The first stage of a run that has a plan: a wait for hooks that are running, or else the
    /// builds.
    pub fn first(scope: RunScope<'_>, plan: &Plan, record: &Record) -> Result<Stage, Problem> {
        match HookWait::begin(scope, plan)? {
            Some(wait) => Ok(Stage::AwaitHooks(wait)),
            None => Stage::build(scope, plan, record),
        }
    }

    /// The stage of a `wait` for searches.
    pub fn await_searches(wait: SearchWait) -> Stage {
        Stage::AwaitSearches(wait, Meanwhile::default(), Box::default())
    }

    /// Waits for searches, and then chooses the stage that goes on with their results.
    pub fn after_searches(
        wait: &SearchWait,
        scope: RunScope<'_>,
        plan: &mut Plan,
        record: &mut LockedRecord<'_>,
        applied: &Applied,
        report: &mut ServiceReport,
    ) -> Resumable<Stage> {
        // A pause ends the wait, and so frees the service for other commands.
        if let Some(paused) = pause::paused(scope.cx, scope.service)? {
            *report = paused;
            return Ok(Stage::Done(Ok(())));
        }
        wait.advance(scope, plan)?;
        match wait.place {
            WaitPlace::FirstPlan => Ok(Stage::BeginAgain(SkippedRollbacks::default())),
            WaitPlace::AfterPulls => {
                plan.gate(scope).outdate_consent();
                plan.begin_anew(scope, record)?;
                plan.revise(scope, &applied.tried)?;
                Ok(Stage::pull(scope, plan, record)?)
            }
        }
    }

    /// Waits for hooks, and then selects the builds. The wait may be long, so the plan is made again.
    pub fn after_hooks(
        wait: &mut HookWait,
        scope: RunScope<'_>,
        plan: &mut Plan,
        record: &mut LockedRecord<'_>,
        applied: &mut Applied,
    ) -> Resumable<Stage> {
        wait.advance(scope, plan)?;
        builds::replan(scope, plan, record, applied)?;
        Ok(Stage::build(scope, plan, record)?)
    }

    /// Selects the builds of a plan.
    pub fn build(scope: RunScope<'_>, plan: &Plan, record: &Record) -> Result<Stage, Problem> {
        let building = Building::select(scope, plan, record)?;
        Ok(Stage::Build(Box::new(building), Meanwhile::default(), Box::default()))
    }

    /// Selects the pulls of a plan, or else goes on to its checks.
    pub fn pull(
        scope: RunScope<'_>,
        plan: &Plan,
        record: &LockedRecord<'_>,
    ) -> Result<Stage, Problem> {
        Ok(match Pulling::select(scope, plan)? {
            Some(pulling) => {
                Stage::Pull(early::starts(scope, plan, record)?.into_iter().collect(), pulling)
            }
            None => Stage::turn_or_admit(scope, plan, record)?,
        })
    }

    /// Chooses the stage after the pulls: a wait for searches, the turn of a change that bears on sites,
    /// or else the checks.
    pub fn turn_or_admit(
        scope: RunScope<'_>,
        plan: &Plan,
        record: &LockedRecord<'_>,
    ) -> Result<Stage, Problem> {
        if let Some(wait) = SearchWait::begin(scope, plan, record, WaitPlace::AfterPulls) {
            // A run that heals meanwhile goes on from the stored record.
            record.store()?;
            return Ok(Stage::await_searches(wait));
        }
        Ok(match TurnWait::begin(scope, plan, record)? {
            Some(wait) => Stage::AwaitTurn(Box::new(wait), Meanwhile::default(), Box::default()),
            None => Stage::Admit(Admission::default()),
        })
    }

    /// Chooses the stage after the checks, which have set the `course`. The run goes ahead or pulls
    /// again. After a restore of data, or a rollback that is called off, it plans anew. A new plan
    /// has its own pulls and checks.
    pub fn go_back_or_ahead(
        course: Course,
        scope: RunScope<'_>,
        plan: &mut Plan,
        record: &mut LockedRecord<'_>,
        applied: &mut Applied,
        report: &mut ServiceReport,
    ) -> Result<Stage, Problem> {
        // In a rollback, point out the data that only the abandoned version has mounted.
        if matches!(course, Course::Ahead | Course::Restore(_)) {
            restore::note_new_data(scope, plan, record, &mut report.notes);
            jobs::make_way(scope, plan, record, &applied.tried, &mut report.notes)?;
        }
        match course {
            Course::Ahead => {
                // If a `renew rollback` without data is pending, store that it has begun.
                restore::without_data(scope, plan, record, &mut report.notes)?;
                return Ok(Stage::Snapshot(CatchingUp::default(), Box::default()));
            }
            Course::PullAgain(pulling) => return Ok(Stage::Pull(VecDeque::new(), pulling)),
            Course::Restore(it) => restore::with_data(*it, scope, plan, record, applied, report)?,
            // The old release or its data cannot be brought back now.
            Course::NoWayBack => restore::call_off(record),
        }
        plan.begin_anew(scope, record)?;
        Stage::pull(scope, plan, record)
    }

    /// Chooses the stage that applies the actions of `todo`. If earlier runs were interrupted in
    /// the same change too often, it chooses a rollback instead.
    pub fn apply_or_give_up(
        scope: RunScope<'_>,
        plan: &Plan,
        record: &mut LockedRecord<'_>,
        todo: Todo,
        applied: &mut Applied,
    ) -> Result<Stage, Problem> {
        if let Some(failure) = failure::cut_off_too_often(scope, record, &todo.actions) {
            return Ok(Stage::roll_back(scope, plan, record, applied, failure));
        }
        parent_mounts::avoid_planned(scope, plan, record);
        // Begin to watch the engine, so that an outage does not count against the change.
        applied.outage_watch = change::prepare(scope, plan, &todo, applied)?;
        Ok(Stage::Apply(restarts::phases(todo, record, applied)))
    }

    /// Chooses the stage after verification: roll back a failed change, try another way if the old
    /// version has failed too, or else record the result.
    ///
    /// # Errors
    /// Fails if an outage of the engine makes the verdicts worthless.
    pub fn record_or_roll_back(
        scope: RunScope<'_>,
        plan: &mut Plan,
        record: &mut LockedRecord<'_>,
        applied: &mut Applied,
        report: &ServiceReport,
    ) -> Result<Stage, Problem> {
        soak::rule_out_outage(scope, record, applied, Ok(()))?;
        // Save the output of the failed containers before a rollback removes them.
        evidence::collect_from_failed(scope, &plan.observation, applied);
        // Sort the changes that are not good: to be rolled back (`failure`), left in place
        // (`skipped_rollbacks`), or judged by the next run (`open`).
        let Consequences { failure, skipped_rollbacks, open, data_stays } =
            failure::find(scope, plan, record, applied)?;
        applied.skipped_rollbacks.extend(skipped_rollbacks);
        (applied.open, applied.data_stays) = (open, data_stays);
        if let Some(failure) = failure {
            return Ok(Stage::roll_back(scope, plan, record, applied, failure));
        }
        // This run has brought back an old version or old data, and that has failed. Either undo
        // the `renew rollback` that asked for it, or restore a snapshot that was kept as a last
        // resort. Both only change the record, and an inner run carries that out.
        if let Some(problem) = failure::of_old_version(plan, record, applied)
            && (ordered::undo(scope, plan, record, &problem)
                || data_record::use_last_resort(record))
        {
            log::warn!("{}: the old version has failed: {}", scope.name(), problem.message);
            record.store()?;
            return Ok(Stage::RollBack(Reversal::Again, Box::default()));
        }
        // If an old version fails after an automatic rollback, the new one may be the better choice
        // after all.
        let going_forward = forward::find(scope, plan, record, applied)?;
        if going_forward.is_empty() {
            // The usual case: no inner run is needed, and the result is recorded.
            applied.postpone_unreached();
            return Ok(Stage::Record(restarts::owed(scope, plan, record, applied)?));
        }
        // Lift their quarantine, so that the inner run deploys the new versions.
        forward::release(scope, record, &going_forward);
        forward::announce(scope, &going_forward, &report.warnings);
        Ok(Stage::RollBack(Reversal::Forward(going_forward), Box::default()))
    }

    /// Ends a run whose wait is overtaken. Its change stays open, and has no result.
    pub fn give_way(
        overtaker: &Overtaker,
        scope: RunScope<'_>,
        plan: &Plan,
        record: &mut LockedRecord<'_>,
        applied: &Applied,
        report: &mut ServiceReport,
    ) -> Result<Stage, Problem> {
        overtaking::leave_open(plan, record, applied, overtaker)?;
        summary::finish(scope, plan, record, applied, &mut Ok(Outcome::Unverified), report)?;
        Ok(Stage::Done(Err(overtaking::hand_over(scope, overtaker))))
    }

    /// Chooses the stage after the clean-up, which has `finished` the report or failed.
    pub fn review_sites_or_end(
        finished: Result<(), Problem>,
        scope: RunScope<'_>,
        record: &mut Record,
        applied: &Applied,
    ) -> Stage {
        match finished {
            Ok(()) => Stage::ReviewSites(SiteReview::begin(scope, record, applied)),
            failed => Stage::Done(failed),
        }
    }

    /// Ends the run, unless the last change has failed its probation meanwhile.
    pub fn end_or_begin_again(
        scope: RunScope<'_>,
        record: &mut Record,
        applied: &Applied,
    ) -> Result<Stage, Problem> {
        let skipped_rollbacks = probation::review_again(scope, record, applied)?;
        Ok(skipped_rollbacks.map_or(Stage::Done(Ok(())), Stage::BeginAgain))
    }

    /// Puts the failed versions into quarantine in the record, and returns the stage whose inner
    /// run therefore brings the old versions back.
    fn roll_back(
        scope: RunScope<'_>,
        plan: &Plan,
        record: &mut LockedRecord<'_>,
        applied: &Applied,
        failure: Failure,
    ) -> Stage {
        **record = rollback::quarantine(scope, plan, record, applied, &failure);
        Stage::RollBack(Reversal::Back(Box::new(failure)), Box::default())
    }
}
