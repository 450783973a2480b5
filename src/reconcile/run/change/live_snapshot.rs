//! The live snapshot of a run: the copy of the data that a new image gets if nobody has written
//! `snapshot`. It stops nothing, and never blocks a change.
//!
//! Suppose that `web` gets a new image, and `db` keeps its own. The data of `db` is copied while both
//! run. Compose then stops the old `web` and creates the new one, and only the start of that waits for
//! the rest of the copy. Each group (data with its owners and clients) has an instant of its own: the
//! first start of a new image among its members.

use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use crate::report::{STEP_LOG, ServiceReport};
use crate::run::admit::blocked;
use crate::run::applied::{Applied, PendingSnapshot};
use crate::run::plan::Plan;
use crate::run::scope::{LockedRecord, RunScope};
use crate::run::snapshots::entries::entries;
use crate::run::snapshots::snapshot_need::{SnapshotPlan, due};
use crate::run::snapshots::{activity, forecast};
use crate::snapshots::copy::{self, failed};
use crate::snapshots::delete_unused;
use crate::snapshots::live_copy::{Lead, LiveCopy};
use crate::snapshots::quota::Quota;
use crate::snapshots::traffic::Traffic;
use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::sys::disk::folders;
use renew_base::sys::threads::mutex::locked;
use renew_clients::connections::tracker::Doing;
use renew_clients::wait::{Halt, Resumable, WaitReason};
use renew_core::decide::answers::Phase;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{Action, Step};
use renew_core::decide::snapshots::{DataGroup, Method};
use renew_core::state::{CopyStage, DataCopy, Record};

/// The longest time that a start waits for the copy. With the storing of the record, the outage then
/// grows by less than two seconds.
const LAST_PART_MAX: Duration = Duration::from_millis(1500);

/// The longest wait for the disk after that start.
const FLUSH_MAX: Duration = Duration::from_secs(60);

/// Taken while a run makes room and notes its copies, so that no two count on the same space.
static RESERVING: Mutex<()> = Mutex::new(());

/// The state of the first part, in which all containers run.
#[derive(Default)]
pub struct CatchingUp {
    /// The monotonic time at which it began.
    began: Option<Duration>,
}

impl CatchingUp {
    /// Begins the live snapshots that are due, and waits until they have caught up with the data.
    ///
    /// # Errors
    /// Fails if renew is asked to stop.
    pub fn advance(
        &mut self,
        scope: RunScope<'_>,
        plan: &Plan,
        record: &mut LockedRecord<'_>,
        applied: &mut Applied,
        report: &mut ServiceReport,
    ) -> Resumable<()> {
        let clients = scope.cx.clients;
        if self.began.is_none() {
            self.began = Some(clients.clock.monotonic());
            match begin(scope, plan, record, applied, report) {
                Err(problem) if problem.trouble == Trouble::Interrupted => {
                    return Err(problem.into());
                }
                Err(problem) => report.warn(skipped(&problem.message)),
                Ok(()) => {}
            }
        }
        let began = self.began.unwrap_or_default();
        let is_busy = |it: &PendingSnapshot| {
            !it.copy.has_caught_up()
                && clients.clock.monotonic() - began < copy::deadline(it.copy.bytes())
        };
        if !applied.pending_snapshots.iter().any(is_busy) {
            return Ok(());
        }
        if clients.cancel.is_set() {
            applied.pending_snapshots.clear();
            return Err(Problem::interrupted().into());
        }
        Err(Halt::keep_waiting(clients.clock, began, WaitReason::Watch))
    }
}

fn begin(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &mut LockedRecord<'_>,
    applied: &mut Applied,
    report: &mut ServiceReport,
) -> Result<(), Problem> {
    if due(scope, plan, &plan.actions, Method::Live).is_empty() {
        return Ok(());
    }
    // Only the actions that are expected to pass the checks count.
    let actions = blocked::expected(scope, plan, &applied.tried)?;
    let snapshot = SnapshotPlan::of(scope, plan, &actions, Method::Live)?;
    if let Some(why) = forecast::left_out(plan, Method::Live) {
        // Before the first release there is nothing to go back to.
        match plan.snapshot.is_first_start {
            true => report.notes.push(why),
            false => report.warn(skipped(&why)),
        }
    }
    let Some(snapshot) = snapshot else { return Ok(()) };
    let mut copies = entries(scope, plan, &snapshot, record)?;
    reserve(scope, record, &copies, &mut report.notes)?;
    scope.cx.clients.show(Doing::new(Phase::Copying, "the data"));
    log::info!(target: STEP_LOG, "{}: take a snapshot ({})", scope.name(), snapshot.describe());

    let (ties, new_images) = (&snapshot.ties, due(scope, plan, &actions, Method::Live));
    let lead = if is_partly_down(plan, record, &actions) { Lead::None } else { Lead::Full };
    let going = actions.iter().filter(|it| it.makes() || it.step == Step::Remove);
    let going = Keys::from_iter(going.map(Action::key));
    while let Some(first) = copies.first() {
        let group = ties.group_of(&ties.owners(&[first.place.clone()].into()));
        let place = first.place.clone();
        let own = copies.extract_if(.., |it| it.place == place || group.places.contains(&it.place));
        match LiveCopy::start(own.collect(), lead) {
            Ok(copy) => applied.pending_snapshots.push(PendingSnapshot {
                copy,
                new_images: &group.members & &new_images,
                going: &group.members & &going,
                members: group.members,
            }),
            Err(problem) => report.warn(skipped(&problem.message)),
        }
    }
    Ok(())
}

/// Returns true if the `actions` bring back a compose service of the release that is down. It must
/// not wait for a copy.
fn is_partly_down(plan: &Plan, record: &Record, actions: &[Action]) -> bool {
    let coming = actions.iter().filter(|it| it.makes() || it.starts_again()).map(Action::key);
    let mut lasting = coming.filter(|key| record.service(key).is_some_and(|past| !past.completed));
    lasting.any(|key| !plan.is_running(&key))
}

/// Makes room for the `copies`, and stores their entries.
fn reserve(
    scope: RunScope<'_>,
    record: &mut LockedRecord<'_>,
    copies: &[DataCopy],
    notes: &mut Vec<String>,
) -> Result<(), Problem> {
    let (_alone, mut new) = (locked(&RESERVING), record.clone());
    // The snapshot of an earlier change is from here on restored only on request.
    new.data.advance(CopyStage::Fresh, CopyStage::Kept);
    let mut by_disk = Vec::from_iter(copies.iter().map(|it| (folders::device(&it.place), it)));
    by_disk.sort_by_key(|(disk, _)| *disk);
    let mut lacking: Option<PathBuf> = None;
    for on_disk in by_disk.chunk_by(|(one, _), (other, _)| one == other) {
        let folder: &Path = &on_disk[0].1.place;
        let bytes = on_disk.iter().map(|(_, copy)| copy.bytes).sum();
        let quota = Quota::of(scope.cx, scope.name(), &new, folder);
        if !quota.make_room(scope.cx, scope.name(), &mut new, bytes, notes) {
            lacking = Some(folder.to_path_buf());
        }
    }
    // The record is stored first, so that a half deleted folder never passes for a snapshot.
    if new.data.at(CopyStage::Unused).next().is_some() {
        record.replace(new.clone())?;
        delete_unused(&mut new.data);
    }
    if let Some(folder) = lacking {
        return Err(failed(format!("other snapshots take the room for {}", folder.display())));
    }
    new.data.copies.extend_from_slice(copies);
    record.replace(new)
}

/// The last part of the live snapshots, during one turn of the apply step.
pub struct Finishing<'a, 'r> {
    pub scope: RunScope<'a>,
    pub plan: &'a Plan,
    pub record: &'a mut LockedRecord<'r>,
    pub report: &'a mut ServiceReport,
    pub pending: &'a mut Vec<PendingSnapshot>,
    /// Those that have their instant, and are not on the disk yet.
    pub unflushed: Vec<LiveCopy>,
}

impl Finishing<'_, '_> {
    /// Finishes the snapshots that have to come before the start of these compose services.
    pub fn before_start(&mut self, starting: &Keys) {
        let Finishing { scope, plan, .. } = *self;
        let due = self.pending.extract_if(.., |it| !it.new_images.is_disjoint(starting));
        let (due, clock) = (Vec::from_iter(due), scope.cx.clients.clock);
        let (taken, deadline) = (scope.now(), clock.monotonic() + LAST_PART_MAX);
        let mut watch = Traffic::of(Keys::new(), taken);
        let going = Keys::from_iter(due.iter().flat_map(|it| it.going.clone()));
        let running_on = still_running(scope, plan, &going, &mut watch);
        due.iter().for_each(|it| it.copy.finish());
        if !due.is_empty() {
            let places = due.iter().flat_map(|it| &it.copy.copies).map(|it| it.place.clone());
            let members = due.iter().flat_map(|it| it.members.clone()).collect();
            activity::begin(scope, plan, &DataGroup { places: places.collect(), members }, taken);
        }
        for PendingSnapshot { mut copy, members, .. } in due {
            if let Err(problem) = copy.await_instant(deadline.saturating_sub(clock.monotonic())) {
                self.report.warn(skipped(&problem.message));
                continue;
            }
            for entry in &mut copy.copies {
                (entry.taken, entry.stage) = (taken, CopyStage::Fresh);
                entry.old_versions = &running_on & &members;
            }
            watch.watch(members);
            self.unflushed.push(copy);
        }
        // The data does not go back if these may have served users. Their first poll follows the start.
        if let Some(traffic) = scope.traffic.filter(|_| !plan.snapshot.is_first_start) {
            traffic.borrow_mut().push(watch);
        }
        self.record_flushed(deadline);
    }

    /// Records the snapshots whose disk was too slow for the start to wait.
    pub fn end(mut self) {
        self.record_flushed(self.scope.cx.clients.clock.monotonic() + FLUSH_MAX);
        if !self.unflushed.is_empty() {
            self.report.warn(skipped(&failed("its disk takes too long").message));
        }
    }

    /// A snapshot counts only once it would outlast a power cut.
    fn record_flushed(&mut self, deadline: Duration) {
        for copy in std::mem::take(&mut self.unflushed) {
            let patience = deadline.saturating_sub(self.scope.cx.clients.clock.monotonic());
            let Some(flushed) = copy.await_flush(patience) else {
                self.unflushed.push(copy);
                continue;
            };
            let mut new = self.record.clone();
            new.data.copies.retain(|entry| copy.copies.iter().all(|it| it.path != entry.path));
            new.data.copies.extend_from_slice(&copy.copies);
            if let Err(problem) = flushed.and_then(|()| self.record.replace(new)) {
                self.report.warn(skipped(&problem.message));
            }
        }
    }
}

/// Selects the compose services whose container from before the change still runs, or may. The `watch`
/// counts their packets.
fn still_running(scope: RunScope<'_>, plan: &Plan, keys: &Keys, watch: &mut Traffic) -> Keys {
    let mut running = Keys::new();
    for container in plan.observation.containers.iter().filter(|it| keys.contains(&it.key())) {
        match scope.cx.clients.engine().and_then(|it| Ok(it.inspect(&container.id)?)) {
            Ok(Some(seen)) if seen.has_process() => watch.count_packets(&seen),
            Ok(_) => continue,
            Err(problem) => log::debug!("{problem}"),
        }
        running.insert(container.key());
    }
    running
}

fn skipped(why: &str) -> Problem {
    let resolution =
        "write `snapshot` for this stack: a list stops it for a copy, `false` takes none";
    Problem::engine(
        Cause::SnapshotSkipped,
        format!("{why}; the change goes on without a copy of that"),
        resolution,
    )
}
