//! The snapshot step of a run: before an image changes, stops the containers that mount the listed
//! data and copies it. They start again with the change.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use chrono::{DateTime, Utc};

use super::applied::Applied;
use super::checks::Checks;
use super::plan::Plan;
use super::scope::{LockedRecord, RunScope};
use super::snapshot_need::{due, restarts, survey};
use super::{ties, todo};
use crate::decide::plan::{Action, ServiceKey};
use crate::docker::compose::Launch;
use crate::docker::engine::{Container, State};
use crate::problem::{Problem, Trouble};
use crate::reconcile::apply::launch::Launcher;
use crate::reconcile::apply::vacate;
use crate::reconcile::data::copy::{self, Copying};
use crate::reconcile::data::delete_unused;
use crate::reconcile::data::unattended::new_containers;
use crate::reconcile::report::{STEP_LOG, ServiceReport};
use crate::reconcile::verify::subject::Outset;
use crate::reconcile::wait::{Halt, Resumable};
use crate::state::{CopyStage, DataCopy, Record};

/// The state of the step.
#[derive(Default)]
pub(super) struct Snapshotting {
    /// The compose services whose change needs the snapshot.
    changes: BTreeSet<ServiceKey>,
    /// The copies, with the time at which all writers had stopped.
    copying: Option<(Copying, DateTime<Utc>)>,
}

impl Snapshotting {
    /// Takes the snapshot if one is due. If that fails, starts the containers again and blocks the
    /// changes that needed it.
    ///
    /// # Errors
    /// Fails if renew is asked to stop, or git cannot compare the files.
    pub fn advance(
        &mut self,
        scope: RunScope<'_>,
        plan: &Plan,
        record: &mut LockedRecord<'_>,
        (checks, applied): (&mut Checks, &mut Applied),
        report: &mut ServiceReport,
    ) -> Resumable<()> {
        let problem = match self.take(scope, plan, record, checks, applied) {
            Err(Halt::Failed(problem)) => problem,
            result => return result,
        };
        if self.changes.is_empty() {
            return Err(problem.into());
        }
        self.copying = None;
        start_again(scope, plan, &std::mem::take(&mut applied.stopped));
        record.data.advance(CopyStage::Fresh, CopyStage::Unused);
        if problem.trouble == Trouble::Interrupted {
            delete_unused(&mut record.data);
            return Err(problem.into());
        }
        checks.impossible.extend(self.changes.iter().map(|key| (key.clone(), problem.clone())));
        checks.may_move = false;
        if applied.objection.is_none() {
            applied.failed_snapshot = Some(problem.clone());
            report.add_error(Some(problem));
        }
        Ok(())
    }

    fn take(
        &mut self,
        scope: RunScope<'_>,
        plan: &Plan,
        record: &mut LockedRecord<'_>,
        checks: &Checks,
        applied: &mut Applied,
    ) -> Resumable<()> {
        if self.copying.is_none() && plan.snapshot.is_wanted {
            let actions = todo::expected(scope, plan, checks, applied)?;
            self.changes = due(plan, &actions);
            if !self.changes.is_empty() {
                self.copying = begin(scope, plan, record, actions, applied)?;
            }
        }
        let Some((copying, since)) = &mut self.copying else { return Ok(()) };
        for (path, inode) in copying.advance(scope.cx.clients, *since)? {
            for copy in record.data.copies.iter_mut().filter(|copy| copy.path == path) {
                (copy.inode, copy.taken, copy.stage) = (Some(inode), *since, CopyStage::Fresh);
            }
        }
        Ok(record.store()?)
    }
}

/// Stores what is about to happen, and stops the writers. Returns `None` if there is no data yet.
fn begin(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &mut LockedRecord<'_>,
    mut actions: Vec<Action>,
    applied: &mut Applied,
) -> Result<Option<(Copying, DateTime<Utc>)>, Problem> {
    let (clients, survey) = (scope.cx.clients, survey(scope, plan)?);
    if survey.parts.is_empty() {
        return Ok(None);
    }
    applied.objection.clone().map_or(Ok(()), Err)?;
    if !clients.stop.may_change() {
        return Err(Problem::interrupted());
    }
    let after_failure = new_containers(record, &plan.observation).next().is_some();
    let copies = survey.parts.iter().map(|part| copy::plan(part, record.release, scope.now()));
    let copies: Vec<DataCopy> = copies.map(|copy| DataCopy { after_failure, ..copy }).collect();
    let mut begun = record.clone();
    begun.data.advance(CopyStage::Fresh, CopyStage::Kept);
    begun.data.copies.extend(copies.clone());
    begun.data.stopped.extend(survey.running.iter().map(Container::key));
    record.replace(begun)?;
    let copying = Copying::prepare(copies, &scope.cx.state.running(scope.name()))?;

    // The change is judged by how things were before anything stopped.
    plan.gate(scope).listen_before()?;
    restarts(&mut actions, &survey.running);
    let dependencies = ties::all_dependencies(&plan.target.stacks.depends_on());
    applied.outset = Outset::observe(clients, &plan.observation, &actions, dependencies)?;
    applied.stopped = dependents_first(plan, survey.running.clone());
    log::info!(target: STEP_LOG, "{}: take a snapshot ({survey})", scope.name());
    vacate::stop(clients, record, &applied.stopped)?;
    Ok(Some((copying, scope.now())))
}

/// Starts the containers of the release that a snapshot has stopped, in this run or in a killed one,
/// and that the change has not reached. Without the snapshot they would run.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn start_unreached(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &Record,
    applied: &Applied,
) -> Result<(), Problem> {
    let mut down = Vec::new();
    for key in record.data.stopped.iter().filter(|key| !applied.verdicts.contains_key(key)) {
        let Some(past) = record.service(key).filter(|past| !past.completed) else { continue };
        let own =
            plan.observation.containers_of(key).filter(|it| past.containers.contains(&it.id.0));
        down.extend(own.filter(|it| it.state == State::Exited).cloned());
    }
    if down.is_empty() {
        return Ok(());
    }
    start_again(scope, plan, &dependents_first(plan, down));
    plan.observe_again(scope, record)
}

fn dependents_first(plan: &Plan, mut containers: Vec<Container>) -> Vec<Container> {
    containers.sort_by_cached_key(|it| Reverse(plan.target.dependencies_of(&it.key()).len()));
    containers
}

/// Starts the `stopped` containers, dependencies first. The next run heals any that stay down.
fn start_again(scope: RunScope<'_>, plan: &Plan, stopped: &[Container]) {
    let RunScope { cx, service, .. } = scope;
    let (stacks, observation) = (&plan.target.stacks, &plan.observation);
    let launcher = Launcher { clients: cx.clients, service, stacks, observation, state: &cx.state };
    for container in stopped.iter().rev() {
        if let Err(problem) = launcher.launch(container, Launch::Start) {
            log::warn!("{}: cannot start {} again: {problem}", scope.name(), container.name);
        }
    }
}
