//! The check of the way back, and the restore of data that follows it. Nothing stops and no data moves
//! unless the old release can be created.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::applied::Applied;
use super::checks::{self, Checks};
use super::plan::Plan;
use super::scope::{LockedRecord, RunScope};
use super::{data_record, ordered, todo};
use crate::decide::data::{DataTies, Keys, Role};
use crate::decide::plan::{Action, Reason, Step};
use crate::docker::engine::{Container, State};
use crate::problem::{Cause, Problem, Trouble};
use crate::reconcile::apply::vacate;
use crate::reconcile::data::members::is_of_release;
use crate::reconcile::data::moves;
use crate::reconcile::data::survey::check_users;
use crate::reconcile::data::users::Users;
use crate::reconcile::observe::local_image::is_here;
use crate::reconcile::report::ServiceReport;
use crate::reconcile::source::target::position;
use crate::state::{CopyStage, DataCopy, OrderStage, Record, commits};

/// The effect of the check on the plan.
#[derive(PartialEq, Eq)]
pub(super) enum Course {
    AsPlanned,
    /// The data is back, or the way back is blocked. The run has another plan now.
    Replanned,
}

/// The containers that make way for a restore.
pub(super) struct Clearing {
    ties: DataTies,
    places: BTreeSet<PathBuf>,
    /// The owners and their clients.
    tied: Keys,
    /// The containers that mount the data.
    users: Users,
    /// The compose services that lose their containers: those, and the ones of another version.
    removed: Keys,
    /// All containers that stop, in that order.
    stopping: Vec<Container>,
}

/// Checks the way back of an order or of data that is due, and restores that data.
///
/// # Errors
/// Fails if renew is asked to stop, the engine does not answer, or the restore fails.
pub(super) fn admit(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &mut LockedRecord<'_>,
    (checks, applied): (&Checks, &mut Applied),
    report: &mut ServiceReport,
) -> Result<Course, Problem> {
    if !record.awaits_way_back() {
        return Ok(Course::AsPlanned);
    }
    let clearing = Clearing::of(scope, plan, record)?;
    let mut obstacle = applied.lease_refusal.clone().filter(|_| record.is_rehearsal());
    obstacle = obstacle.or(find_obstacle(scope, plan, record, checks, clearing.as_ref())?);
    // The script has agreed to a change that fails, and `clean_script` has not run since.
    if let (None, Some(clearing), true) = (&obstacle, &clearing, record.is_rehearsal()) {
        todo::run_pre_script(scope, plan, &clearing.actions(plan, record), applied)?;
        obstacle.clone_from(&applied.objection);
    }
    if obstacle.is_none() {
        report.notes.extend(moves::left_behind(&record.before_order(OrderStage::Open), record));
    }
    match (obstacle, clearing) {
        (Some(obstacle), _) => call_off(scope, record, obstacle, report),
        (None, _) if !scope.cx.clients.stop.may_change() => return Err(Problem::interrupted()),
        (None, Some(clearing)) => clearing.restore(scope, plan, record, applied, report)?,
        (None, None) => {
            let begun = record.clone();
            return ordered::begin(scope, plan, record, begun).map(|()| Course::AsPlanned);
        }
    }
    plan.begin_anew(scope, record)?;
    Ok(Course::Replanned)
}

/// Leaves an order open. A rollback that renew has begun by itself goes on without the data.
fn call_off(
    scope: RunScope<'_>,
    record: &mut Record,
    obstacle: Problem,
    report: &mut ServiceReport,
) {
    if let Some(order) = record.order.as_ref().filter(|_| record.is_rehearsal()) {
        report.error = Some(ordered::blocked(scope, order, obstacle));
        *record = record.before_order(OrderStage::Open);
    } else {
        report.notes.push(format!("the data stays: {}", obstacle.message));
        record.data.due.clear();
    }
}

/// Adds to the report of a preview what [`admit`] would find.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn foresee(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    checks: &Checks,
    report: &mut ServiceReport,
) -> Result<(), Problem> {
    if record.awaits_way_back()
        && let Some(obstacle) =
            find_obstacle(scope, plan, record, checks, Clearing::of(scope, plan, record)?.as_ref())?
    {
        call_off(scope, &mut record.clone(), obstacle, report);
        return Ok(());
    }
    let copies = due(record).chain(record.data.at(CopyStage::Restoring));
    report.notes.extend(copies.map(|copy| format!("{} goes back to its copy first", copy.of)));
    Ok(())
}

fn due(record: &Record) -> impl Iterator<Item = &DataCopy> {
    record.data.copies.iter().filter(|copy| record.data.due.contains_key(&copy.path))
}

/// Finds the reason why the old release cannot be created, or its data cannot go back.
fn find_obstacle(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    checks: &Checks,
    clearing: Option<&Clearing>,
) -> Result<Option<Problem>, Problem> {
    let concerns = |action: &&Action| {
        record.is_rehearsal() || clearing.is_some_and(|it| it.removed.contains(&action.key()))
    };
    let unmoved = checks.expected_unmoved(scope, &plan.target)?;
    let blocked = todo::find_blocked(plan, &checks.obstacles(plan, &unmoved), &[]);
    let before = record.before_order(OrderStage::Open);
    let stays = |key| {
        before.service(&key).zip(record.service(&key)).is_some_and(|(now, then)| now.runs_as(then))
    };
    // One that is down and stays as it is must not keep the others from going back.
    let needed = plan.actions.iter().filter(concerns).filter(|it| {
        it.step == Step::Recreate || it.makes() && (clearing.is_some() || !stays(it.key()))
    });
    let first = needed
        .filter_map(|it| blocked.get(&it.key()))
        .min_by_key(|it| it.cause == Cause::NotReached);
    if let Some(problem) = first {
        return Ok(checks::missing_rollback_image(plan).or(Some(problem.clone())));
    }
    if let Some(refused) =
        plan.actions.iter().filter(concerns).find(|it| it.reason == Reason::Refused)
    {
        let message = format!("{}: {}", refused.compose_service, refused.detail);
        return Ok(Some(Problem::new(
            Trouble::Refused,
            Cause::NotReached,
            message,
            "check the other hosts",
        )));
    }
    clearing.map_or(Ok(None), |clearing| clearing.obstacle(scope, plan, record))
}

impl Clearing {
    /// Plans the restore that a record has due, if it has one.
    fn of(scope: RunScope<'_>, plan: &Plan, record: &Record) -> Result<Option<Clearing>, Problem> {
        if record.data.due.is_empty() {
            return Ok(None);
        }
        let (members, observation) = (plan.members(scope)?, &plan.observation);
        let places: BTreeSet<PathBuf> = due(record).map(|copy| copy.place.clone()).collect();
        let ties = members.ties(&places)?;
        let paths: Vec<&Path> = places.iter().map(AsRef::as_ref).collect();
        let users = Users::of(members.engine, &paths, |key| members.keys.contains(key))?;
        // The later version may have had ties that the earlier one lacks.
        let mut tied = ties.circle(&ties.owners(&places)).members;
        tied.extend(due(record).flat_map(|copy| &copy.writers).map(|(key, _)| key.clone()));
        tied.retain(|key| members.keys.contains(key));
        let of_other_version = observation.containers.iter().filter(|it| {
            let key = it.key();
            tied.contains(&key)
                && !is_of_release(record, it)
                && (plan.target.restores(&key) || record.attempt(&key).is_some())
        });
        // A one-shot that has completed does not start by itself, and must not run twice.
        let lasting = users.own.iter().filter(|it| {
            !observation.is_completed(&it.key()) && !ties.has_role(&it.key(), Role::Job)
        });
        let mut removed =
            ties.with_sidecars(&lasting.chain(of_other_version).map(Container::key).collect());
        removed.retain(|key| observation.containers.iter().any(|it| it.belongs_to(key)));
        let stopping = plan.to_stop(scope, &ties, &(&tied | &removed));
        Ok(Some(Clearing { ties, places, tied, users, removed, stopping }))
    }

    /// The actions of the plan, with the compose services that are created anew as they were.
    fn actions(&self, plan: &Plan, record: &Record) -> Vec<Action> {
        let mut actions = plan.actions.clone();
        for action in
            actions.iter_mut().filter(|it| self.removed.contains(&it.key()) && !it.makes())
        {
            if record.service(&action.key()).is_some_and(|past| !past.completed) {
                (action.step, action.reason) = (Step::Recreate, Reason::Dependent);
            }
        }
        actions.retain(|action| action.step != Step::Nothing);
        actions
    }

    fn obstacle(
        &self,
        scope: RunScope<'_>,
        plan: &Plan,
        record: &Record,
    ) -> Result<Option<Problem>, Problem> {
        let refuse = |why: String, resolution: &str| {
            Ok(Some(Problem::engine(Cause::RestoreFailed, why, resolution)))
        };
        let present: Vec<_> = due(record).filter_map(DataCopy::choice).collect();
        if let Some((lost, _)) =
            record.data.due.clone().into_iter().find(|it| !present.contains(it))
        {
            return refuse(
                format!("{} or the data that it is a copy of is gone", lost.display()),
                "put it back",
            );
        }
        if let Err((why, resolution)) = check_users(scope.service, &self.users) {
            return refuse(why, resolution);
        }
        let is_job =
            |it: &&Container| self.ties.has_role(&it.key(), Role::Job) && is_of_release(record, it);
        if let Some(job) = self.stopping.iter().find(is_job) {
            return refuse(format!("the job {} runs on the data", job.name), "wait for it");
        }
        // After a kill, a reboot may have started them.
        let (members, taken) =
            (plan.members(scope)?, due(record).map(|it| it.taken).min().unwrap_or_default());
        if let Some(client) =
            members.ran(&record.data.held, taken)?.first().filter(|_| !record.is_rehearsal())
        {
            return refuse(format!("{} has run since the snapshot", client.compose_service), "");
        }
        let mut actions = self.actions(plan, record);
        for action in actions.iter().filter(|it| it.makes() && self.removed.contains(&it.key())) {
            let (name, Some(past)) = (&action.compose_service, record.service(&action.key()))
            else {
                continue;
            };
            if !past.is_known() {
                return refuse(
                    format!("it is unknown how {name} was made"),
                    "restore the folder by hand",
                );
            }
            let will_come = action.pull && scope.is_preview();
            if !will_come && !is_here(scope.cx.clients, &past.image_id)? {
                let message = format!("the old image of {name} is no longer on this host");
                return Ok(Some(Problem::engine(
                    Cause::RollbackImpossible,
                    message,
                    "load it again",
                )));
            }
        }
        actions.retain(|it| plan.target.restores(&it.key()) || it.reason == Reason::Dependent);
        let mut blocked = checks::impossible(scope, plan, &actions, &[])?.into_iter();
        Ok(blocked.find(|(key, _)| self.removed.contains(key)).map(|(_, problem)| problem))
    }

    /// Stores what is about to happen, stops clients and owners, and exchanges the data.
    fn restore(
        self,
        scope: RunScope<'_>,
        plan: &Plan,
        record: &mut LockedRecord<'_>,
        applied: &mut Applied,
        report: &mut ServiceReport,
    ) -> Result<(), Problem> {
        let (RunScope { cx, .. }, members) = (scope, plan.members(scope)?);
        if let Some(tip) = position(cx.config, cx.git).ok().and_then(|it| it.upstream) {
            commits::note_restore(&cx.state, &tip.id, scope.name())?;
        }
        let (before, mut begun) = (record.before_order(OrderStage::Open), record.clone());
        let chosen = std::mem::take(&mut begun.data.due);
        begun.data.advance(CopyStage::Fresh, CopyStage::Kept);
        for copy in begun.data.copies.iter_mut().filter(|copy| chosen.contains_key(&copy.path)) {
            // From now on the entry is about the data that is replaced.
            let users = self.ties.circle(&self.ties.owners(&[copy.place.clone()].into())).members;
            copy.writers = members.writers(&users, &before);
            (copy.inode, copy.stage, copy.is_spare) =
                (chosen.get(&copy.path).copied(), CopyStage::Restoring, false);
        }
        // One that a person had stopped is left to `heal`.
        let rests = |it: &Container| it.state == State::Exited && is_of_release(record, it);
        let returning = plan
            .observation
            .containers
            .iter()
            .filter(|it| self.removed.contains(&it.key()) && !rests(it));
        begun.data.stopped.extend(returning.chain(&self.stopping).map(Container::key));
        begun.data.removed.extend(self.removed.clone());
        for key in &self.removed {
            begun.attempts.get_mut(&key.project).and_then(|all| all.remove(&key.service));
        }
        // A failed version would migrate the restored data once more, and without a snapshot.
        for key in &self.tied {
            let entries =
                begun.quarantine.get_mut(&key.project).and_then(|all| all.get_mut(&key.service));
            entries.into_iter().flatten().filter(|it| it.holds()).for_each(|it| it.forward = None);
        }
        begun.attempts.retain(|_, all| !all.is_empty());
        ordered::begin(scope, plan, record, begun)?;

        let own = self
            .stopping
            .iter()
            .filter(|it| is_of_release(record, it))
            .map(Container::key)
            .collect();
        let unchanged_owners = &self.ties.owners(&self.places) & &own;
        vacate::stop(cx.clients, record, &self.stopping, &unchanged_owners)?
            .into_iter()
            .for_each(|it| report.warn(it));
        data_record::resume(scope, record)?;
        let paths: Vec<&Path> = self.places.iter().map(AsRef::as_ref).collect();
        for Container { name, .. } in Users::running_in(members.engine, &paths)? {
            report.notes.push(format!("{name} still reads the replaced data; `docker restart {name}` gives it the restored"));
        }
        applied.vacated = Some((self.ties, self.stopping));
        Ok(())
    }
}
