//! The state of a run between its steps. It borrows nothing, so a run can wait without a thread.

use std::collections::VecDeque;

use super::applied::Applied;
use super::build::Building;
use super::change::{self, Applying};
use super::checks::Checks;
use super::failure::{self, Consequences, Failure};
use super::handover::{self, TakerWait};
use super::meanwhile::Meanwhile;
use super::plan::Plan;
use super::pull::Pulling;
use super::restore::{self, Course};
use super::rollback::{self, Reversal};
use super::running_hooks::HookWait;
use super::scope::{LockedRecord, RunScope};
use super::snapshot::Snapshotting;
use super::todo::{self, Todo};
use super::verifying::Verifying;
use super::withheld::Withheld;
use super::{data_record, evidence, files, forward, ordered, preview, revival, soak};
use crate::decide::plan::Action;
use crate::problem::Problem;
use crate::reconcile::preflight::Blocked;
use crate::reconcile::report::{Outcome, ServiceReport};
use crate::reconcile::wait::{LockWait, Resumable};

/// A run that has a plan.
pub(super) struct Progress {
    /// The next step.
    pub stage: Stage,
    /// The actions, and the facts behind them.
    pub plan: Plan,
    /// The findings of the preflight; none before that step.
    pub checks: Checks,
    /// The effects so far.
    pub applied: Applied,
    /// The output for the user.
    pub report: ServiceReport,
}

/// A step of a run, with the state that it keeps while it waits.
pub(super) enum Stage {
    /// Waits for hooks that were running when the run began.
    AwaitHooks(HookWait),
    /// Waits for builds, or for the run that heals meanwhile.
    Build(Box<Building>, Meanwhile, Box<Option<Progress>>),
    /// Waits for images.
    Pull(Box<Pulling>),
    /// Waits for the locks that the change needs.
    Check(Locks),
    /// Waits for the copy of the data.
    Snapshot(Box<Snapshotting>),
    /// Waits for the containers of a wave, in the first of the remaining phases.
    Apply(VecDeque<Applying>),
    /// Waits for the end of the soak.
    Verify(Verifying),
    /// Waits for the run that rolls a failure back, or goes forward again.
    RollBack(Reversal, Box<Option<Progress>>),
    /// The verdicts are in. Waits for the containers that a snapshot has kept down.
    Record(VecDeque<Applying>),
    /// The run has this result.
    CleanUp(Result<Outcome, Problem>),
    /// The report is complete, or this problem replaces it.
    Done(Result<(), Problem>),
}

/// The waits for locks before a change.
#[derive(Default)]
pub(super) struct Locks {
    /// The wait for a service that creates a network, a volume or a container.
    provider: LockWait,
    /// The wait for the repository.
    repository: LockWait,
    /// The wait for the other side of a handover.
    taker: TakerWait,
}

impl Locks {
    /// Waits for the locks, and returns the compose services that cannot be changed.
    ///
    /// # Errors
    /// As [`handover::negotiate`].
    pub fn negotiate(
        &mut self,
        scope: RunScope<'_>,
        plan: &Plan,
        tried: &[Action],
    ) -> Resumable<Blocked> {
        handover::await_provider(scope, plan, &mut self.provider)?;
        files::await_repository(scope, &plan.target, &mut self.repository)?;
        handover::negotiate(scope, plan, tried, &mut self.taker, preview::predict_run)
    }
}

impl Progress {
    /// A run that has changed nothing yet.
    pub fn new(
        plan: Plan,
        stage: Stage,
        record: &LockedRecord<'_>,
        withheld: Withheld,
        report: ServiceReport,
    ) -> Progress {
        let previous_commit = record.commit.clone();
        let applied = Applied { previous_commit, withheld, ..Applied::new(&plan.observation) };
        Progress { stage, plan, checks: Checks::default(), applied, report }
    }

    /// Skips to the clean-up or to the end, because the present step has failed.
    pub fn fail(&mut self, scope: RunScope<'_>, record: &mut LockedRecord<'_>, problem: Problem) {
        if self.applied.vacated.is_some() || !record.data.held.is_empty() {
            revival::after_error(scope, &self.plan, record);
        }
        self.stage = match self.stage {
            Stage::AwaitHooks(_)
            | Stage::Build(..)
            | Stage::Pull(_)
            | Stage::CleanUp(_)
            | Stage::Done(_) => Stage::Done(Err(problem)),
            Stage::Apply(_) | Stage::Verify(_) => {
                let failed = soak::rule_out_outage(scope, record, &mut self.applied, Err(problem));
                self.report.error = failed.err();
                Stage::CleanUp(Ok(Outcome::Failed))
            }
            Stage::Check(_) | Stage::Snapshot(_) | Stage::RollBack(..) | Stage::Record(_) => {
                Stage::CleanUp(Err(problem))
            }
        };
    }
}

impl Stage {
    /// The first stage of a run that has a plan.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn await_hooks_or_build(
        scope: RunScope<'_>,
        plan: &Plan,
        record: &LockedRecord<'_>,
    ) -> Result<Stage, Problem> {
        match HookWait::begin(scope, plan)? {
            Some(wait) => Ok(Stage::AwaitHooks(wait)),
            None => Stage::build(scope, plan, record),
        }
    }

    /// Selects the builds of a plan.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn build(
        scope: RunScope<'_>,
        plan: &Plan,
        record: &LockedRecord<'_>,
    ) -> Result<Stage, Problem> {
        let building = Building::select(scope, plan, record)?;
        Ok(Stage::Build(Box::new(building), Meanwhile::default(), Box::default()))
    }

    /// Restores data that is due, and plans again then. Otherwise asks `pre_script` about the change.
    ///
    /// # Errors
    /// As [`restore::admit`].
    pub fn go_back_or_ahead(
        scope: RunScope<'_>,
        plan: &mut Plan,
        record: &mut LockedRecord<'_>,
        (checks, applied): (&Checks, &mut Applied),
        report: &mut ServiceReport,
    ) -> Result<Stage, Problem> {
        if restore::admit(scope, plan, record, (checks, applied), report)? == Course::Replanned {
            return Ok(Stage::Pull(Box::default()));
        }
        todo::ask_pre_script(scope, plan, checks, applied)?;
        Ok(Stage::Snapshot(Box::default()))
    }

    /// Applies `todo`, or rolls it back if earlier attempts at it were cut off too often.
    ///
    /// # Errors
    /// Fails if renew is asked to stop, or the engine does not answer.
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
        applied.outage_watch = change::prepare(scope, plan, &todo, applied)?;
        Ok(Stage::Apply(revival::phases(todo, record, applied)))
    }

    /// Judges a change by its verdicts.
    ///
    /// # Errors
    /// Fails if an outage of the engine makes the verdicts worthless.
    pub fn record_or_roll_back(
        scope: RunScope<'_>,
        plan: &mut Plan,
        record: &mut LockedRecord<'_>,
        checks: &Checks,
        applied: &mut Applied,
    ) -> Result<Stage, Problem> {
        soak::rule_out_outage(scope, record, applied, Ok(()))?;
        evidence::collect_from_failed(scope, &plan.observation, applied);
        let Consequences { failure, withheld, open, other_writer } =
            failure::find(scope, plan, record, applied, &checks.turns)?;
        applied.withheld.extend(withheld);
        (applied.open, applied.other_writer) = (open, other_writer);
        if let Some(failure) = failure {
            return Ok(Stage::roll_back(scope, plan, record, applied, failure));
        }
        if let Some(problem) = failure::of_old_version(plan, record, applied)
            && (ordered::undo(scope, plan, record, &problem)
                || data_record::use_last_resort(record))
        {
            log::warn!("{}: the old version has failed: {}", scope.name(), problem.message);
            record.store()?;
            return Ok(Stage::RollBack(Reversal::Again, Box::default()));
        }
        let returning = forward::find(scope, plan, record, applied)?;
        if returning.is_empty() {
            applied.postpone_unreached();
            return Ok(Stage::Record(revival::owed(scope, plan, record, applied)?));
        }
        forward::release(scope, record, &returning);
        Ok(Stage::RollBack(Reversal::Forward(returning), Box::default()))
    }

    fn roll_back(
        scope: RunScope<'_>,
        plan: &Plan,
        record: &mut LockedRecord<'_>,
        applied: &Applied,
        failure: Failure,
    ) -> Stage {
        **record = rollback::quarantine(scope, plan, record, applied, &failure);
        Stage::RollBack(Reversal::Back(failure), Box::default())
    }
}
