//! The snapshot step of a run: copies the data that the setting `snapshot` lists before an image
//! changes. A new `db` may migrate its data so that the old version cannot read it, and a rollback
//! then needs the data as it was.
//!
//! The owners of the data (the compose services that mount it writable) and their clients are
//! stopped first, so that nothing writes meanwhile. The record (the service's state file) lists
//! them before they stop, so the run after a kill starts them again. Normally they start in the
//! apply step, as `restarts` describes. A client that could write while the data may still go back
//! is *held*: it stays down until the change has its verdict.

use chrono::{DateTime, Utc};

use super::restarts;
use crate::apply::vacate;
use crate::preflight::vetoes::Source;
use crate::report::{STEP_LOG, ServiceReport};
use crate::run::admit::blocked;
use crate::run::applied::{Applied, DataStop};
use crate::run::plan::Plan;
use crate::run::scope::{LockedRecord, RunScope};
use crate::run::snapshots::activity;
use crate::run::snapshots::entries::entries;
use crate::run::snapshots::snapshot_need::{SnapshotPlan, due, running_job, without_snapshot};
use crate::run::snapshots::{data_record, forecast};
use crate::snapshots::copy::Copying;
use crate::snapshots::traffic::Traffic;
use crate::snapshots::{delete_unused, impossible};
use renew_base::maps::IntoMap;
use renew_base::problem::{Problem, Trouble};
use renew_clients::connections::tracker::Doing;
use renew_clients::docker::engine::Container;
use renew_clients::wait::{Halt, Resumable};
use renew_core::decide::answers::Phase;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::Action;
use renew_core::decide::snapshots::Method;
use renew_core::state::CopyStage;

/// The state of the step.
#[derive(Default)]
pub struct Snapshotting {
    /// Once this has members, a failure of the step is theirs, and not the whole run's.
    changes_needing_snapshot: Keys,
    in_progress: Option<InProgress>,
}

/// A snapshot that is being taken.
struct InProgress {
    snapshot: SnapshotPlan,
    copying: Copying,
    writers_stopped_at: DateTime<Utc>,
}

impl Snapshotting {
    /// Takes the snapshot if one is due. If that fails, the containers start again, and the changes
    /// that needed it are blocked.
    ///
    /// # Errors
    /// Fails if renew is asked to stop, or git cannot compare the files.
    pub fn advance(
        &mut self,
        scope: RunScope<'_>,
        plan: &mut Plan,
        record: &mut LockedRecord<'_>,
        applied: &mut Applied,
        report: &mut ServiceReport,
    ) -> Resumable<()> {
        let problem = match self.take(scope, plan, record, applied, report) {
            Err(Halt::Failed(problem)) if !self.changes_needing_snapshot.is_empty() => problem,
            result => return result,
        };
        // The snapshot has failed. No data can go back, so no client has to stay down for that.
        self.in_progress = None;
        record.data.held.clear();
        if problem.trouble == Trouble::Interrupted {
            restarts::start(scope, plan, applied.stopped_early.iter().rev());
            delete_unused(&mut record.data);
            return Err(problem.into());
        }
        // A first start on existing data goes ahead without its snapshot.
        if plan.snapshot.is_first_start {
            report.warn(without_snapshot(problem));
            return Ok(());
        }
        // Block the changes that needed it. If a check has forbidden all stops, that check is the
        // cause.
        let source = plan.vetoes.veto_on_stops().map_or(Source::Snapshot, |(source, _)| source);
        let changes =
            self.changes_needing_snapshot.iter().map(|key| (key.clone(), problem.clone()));
        plan.vetoes.add_services(source, changes.into_map());
        Ok(())
    }

    /// Stops the containers at the first call, and then waits until the data is copied. The
    /// finished snapshot is recorded as `Fresh`, which means that a failure of this change may
    /// restore it.
    fn take(
        &mut self,
        scope: RunScope<'_>,
        plan: &mut Plan,
        record: &mut LockedRecord<'_>,
        applied: &mut Applied,
        report: &mut ServiceReport,
    ) -> Resumable<()> {
        let is_wanted = plan.snapshot.is_possible && scope.service.takes_snapshots(Method::Stopped);
        if self.in_progress.is_none() && is_wanted {
            // Only the actions that are expected to pass the checks count.
            let actions = blocked::expected(scope, plan, &applied.tried)?;
            self.changes_needing_snapshot = due(scope, plan, &actions, Method::Stopped);
            if self.changes_needing_snapshot.is_empty() {
                return Ok(());
            }
            // A script or a wait for a lock may have taken long.
            plan.observe_again(scope, record)?;
            let snapshot = SnapshotPlan::of(scope, plan, &actions, Method::Stopped)?;
            report.notes.extend(forecast::left_out(plan, Method::Stopped));
            let Some(snapshot) = snapshot else { return Ok(()) };
            if let Some(job) = running_job(scope, plan, &actions) {
                let why = format!("the job {} has just begun", job.name);
                return Err(impossible(why, "the next run waits for it").into());
            }
            // A check that forbids all stops forbids those for a snapshot too.
            plan.vetoes.veto_on_stops().map_or(Ok(()), |(_, problem)| Err(problem.clone()))?;
            let copying = prepare(scope, plan, &snapshot, record, report)?;
            stop(scope, plan, &snapshot, actions, record, applied, report)?;
            self.in_progress =
                Some(InProgress { snapshot, copying, writers_stopped_at: scope.now() });
        }
        let Some(InProgress { snapshot, copying, writers_stopped_at }) = &mut self.in_progress
        else {
            return Ok(());
        };
        // While the copy runs, this parks the run, which comes back here.
        let inodes = copying.advance(scope.cx.clients, *writers_stopped_at)?;
        plan.observe_again(scope, record)?;
        // The data is copied. The inode of each folder is recorded, since it tells later whether
        // that folder has been exchanged with the data.
        let mut taken = record.clone();
        for (path, inode) in inodes {
            for copy in taken.data.copies.iter_mut().filter(|copy| copy.path == path) {
                (copy.inode, copy.taken, copy.stage) =
                    (Some(inode), *writers_stopped_at, CopyStage::Fresh);
            }
        }
        record.replace(taken)?;
        snapshot.add_restarts_to(plan);
        // From here on renew notes who talks to these containers. The data does not go back if they
        // may have served users.
        if let Some(traffic) = scope.traffic.filter(|_| !plan.snapshot.is_first_start) {
            let mut watch = Traffic::of(snapshot.group.members.clone(), *writers_stopped_at);
            watch.poll_if_due(scope.cx.clients);
            traffic.borrow_mut().push(watch);
        }
        activity::begin(scope, plan, &snapshot.group, *writers_stopped_at);
        Ok(())
    }
}

/// Makes room for the snapshot, and stores its folders and the compose services that are about to
/// stop.
fn prepare(
    scope: RunScope<'_>,
    plan: &Plan,
    snapshot: &SnapshotPlan,
    record: &mut LockedRecord<'_>,
    report: &mut ServiceReport,
) -> Result<Copying, Problem> {
    if !scope.cx.clients.stop.may_change() {
        return Err(Problem::interrupted());
    }
    data_record::delete_for_room(scope, record, &snapshot.scan.in_the_way, report)?;
    let (copies, mut new_record) = (entries(scope, plan, snapshot, record)?, record.clone());
    // The snapshot of an earlier change is from here on restored only on request.
    new_record.data.advance(CopyStage::Fresh, CopyStage::Kept);
    new_record.data.copies.extend(copies.clone());
    new_record
        .data
        .stopped
        .extend(snapshot.stopping.iter().map(Container::key).chain(snapshot.held.clone()));
    new_record.data.held.clone_from(&snapshot.held);
    record.replace(new_record)?;
    Copying::prepare(copies, &scope.cx.state.running(scope.name()))
}

/// Stops the clients and owners.
fn stop(
    scope: RunScope<'_>,
    plan: &Plan,
    snapshot: &SnapshotPlan,
    actions: Vec<Action>,
    record: &mut LockedRecord<'_>,
    applied: &mut Applied,
    report: &mut ServiceReport,
) -> Result<(), Problem> {
    let SnapshotPlan { ties, stopping, .. } = snapshot;
    super::before_early_stop(scope, plan, actions, stopping, record, applied)?;
    applied.stopped_for_data = Some(DataStop { ties: ties.clone(), containers: stopping.clone() });
    scope.cx.clients.show(Doing::new(Phase::Copying, "the data"));
    log::info!(target: STEP_LOG, "{}: take a snapshot ({})", scope.name(), snapshot.describe());
    // An owner that keeps its version gets extra time to stop.
    let unchanged_owners = &ties.owners(&snapshot.group.places) - &snapshot.changed;
    vacate::stop(scope.cx, record, stopping, &unchanged_owners)?
        .into_iter()
        .for_each(|it| report.warn(it));
    record.store()
}
