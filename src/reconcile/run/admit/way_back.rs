//! Checks that the old release can be created before a rollback by hand or a restore of data
//! begins. Otherwise `renew rollback` could stop a working `db`, replace its data, and only then
//! find that the old image is gone. Nothing stops and no data moves unless this check of the admit
//! step passes.
//!
//! An order is a pending `renew rollback` or `renew restore`. A run rehearses it: it plans as if
//! the order had taken effect, and checks that plan here. Data is due if a snapshot is waiting to
//! be restored, which also happens when renew rolls back a failed change by itself.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::{blocked, lease, pre_script, preflight};
use crate::observe::images::local_image::is_here;
use crate::preflight::vetoes::{Extent, Source};
use crate::run::applied::Applied;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::run::snapshots::late_check::{self, LateCheck};
use crate::run::targets::files::written_files;
use crate::snapshots::members::is_of_release;
use crate::snapshots::obstacles::to_restore;
use crate::snapshots::users::Users;
use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::text::list::join_first;
use renew_clients::docker::engine::Container;
use renew_core::decide::needs::Keys;
use renew_core::decide::next_command::NextCommand;
use renew_core::decide::plan::{Action, Reason, Step};
use renew_core::decide::snapshots::{DataTies, Role};
use renew_core::state::{DataCopy, OrderStage, Record};

/// The result of the check.
pub enum WayBack {
    Blocked,
    /// Nothing is in the way. There is a plan if data is restored.
    Clear(Option<Box<RestorePlan>>),
}

/// The containers that make way for a restore.
pub struct RestorePlan {
    /// Which compose services write which data, and which are their clients.
    pub ties: DataTies,
    /// The paths of the data that is restored.
    pub places: BTreeSet<PathBuf>,
    /// The compose services that own the data, and their clients.
    pub tied: Keys,
    /// The containers that mount the data.
    users: Users,
    /// The compose services that lose their containers: the `users`, and the `tied` ones that run
    /// another version than the release.
    pub removed: Keys,
    /// All containers that stop, in the order in which they do.
    pub stopping: Vec<Container>,
    /// `None` if a person has asked for the restore.
    pub late_check: Option<LateCheck>,
}

/// Checks that an order can be carried out, and that the data which is due can be restored. An
/// obstacle vetoes an order as a whole. A rollback that renew has begun by itself gets only a note,
/// and goes on without restoring the data.
pub fn check(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &Record,
    applied: &mut Applied,
    notes: &mut Vec<String>,
) -> Result<WayBack, Problem> {
    // There is nothing to check unless an order is being rehearsed or data is due.
    if !record.awaits_way_back() {
        return Ok(WayBack::Clear(None));
    }
    let order = record.order.as_ref().filter(|_| record.is_rehearsal());
    let restore = RestorePlan::of(scope, plan, record)?;
    // An order also waits if this host was refused its turn among the hosts (the lease).
    let mut obstacle = order.and(lease::refusal(plan)).cloned();
    obstacle = obstacle.or(find_obstacle(scope, plan, record, restore.as_ref())?);
    // Only an order asks `pre_script`. Any other restore ends a change to which the script has just
    // agreed.
    if let (None, Some(restore), Some(_)) = (&obstacle, &restore, order) {
        pre_script::ask_about(scope, plan, &restore.actions(plan, record), applied)?;
        obstacle = plan.vetoes.veto_on_stops().map(|(_, problem)| problem.clone());
    }
    let Some(mut why) = obstacle else { return Ok(WayBack::Clear(restore.map(Box::new))) };
    if let Some(order) = order {
        let name = scope.name();
        why.message =
            format!("{} waits, and nothing has changed: {}", order.describe(), why.message);
        why.resolution += &format!(
            "; each run tries again, until {} calls it off",
            NextCommand::Follow.command(name)
        );
        plan.vetoes.add(Source::WayBack, Extent::LeftOut, why);
    } else {
        notes.push(format!("the data stays: {}", why.message));
    }
    Ok(WayBack::Blocked)
}

/// The snapshots, or data that an earlier restore has set aside, that are to be restored.
pub fn due(record: &Record) -> impl Iterator<Item = &DataCopy> {
    record.data.copies.iter().filter(|copy| record.data.due.contains_key(&copy.path))
}

/// Finds the reason why the old release cannot be created, or its data cannot go back.
fn find_obstacle(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,

    restore: Option<&RestorePlan>,
) -> Result<Option<Problem>, Problem> {
    // An order concerns all actions. Any other restore concerns only the containers that it
    // removes.
    let concerns = |action: &&Action| {
        record.is_rehearsal() || restore.is_some_and(|it| it.removed.contains(&action.key()))
    };
    let unmoved = blocked::expected_unmoved(scope, plan)?;
    let blocked = blocked::find(plan, &blocked::obstacles(plan, &unmoved), &[]);
    // In a rehearsal, the record has the old release as if it were current. The record from before
    // the order has the release that really runs.
    let record_before_order = record.before_order(OrderStage::Open);
    let is_unchanged = |key| {
        record_before_order
            .service(&key)
            .zip(record.service(&key))
            .is_some_and(|(running, ordered)| running.runs_as(ordered))
    };
    // A missing container that is the same in both releases does not block the rollback of the
    // others.
    let needed = plan.actions.iter().filter(concerns).filter(|it| {
        it.step == Step::Recreate || it.makes() && (restore.is_some() || !is_unchanged(it.key()))
    });
    // Report a root cause if there is one, not an action that only waits for another.
    let first = needed
        .filter_map(|it| blocked.get(&it.key()))
        .min_by_key(|it| it.cause == Cause::NotReached);
    if let Some(problem) = first {
        return Ok(preflight::missing_rollback_image(plan).or(Some(problem.clone())));
    }
    if let Some(refused) =
        plan.actions.iter().filter(concerns).find(|it| it.reason == Reason::Refused)
    {
        let message = format!("{}: {}", refused.compose_service, refused.detail);
        let resolution = "check the other hosts";
        return Ok(Some(Problem::new(Trouble::Refused, Cause::NotReached, message, resolution)));
    }
    if record.is_rehearsal()
        && let Some(problem) = lacking_consent(scope, plan, record)?
    {
        return Ok(Some(problem));
    }
    restore.map_or(Ok(None), |restore| restore.obstacle(scope, plan, record))
}

/// The obstacle of an order that has nothing to undo but written files.
fn lacking_consent(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
) -> Result<Option<Problem>, Problem> {
    let mut open = written_files::of_order(scope, &plan.target, record)?;
    open.retain(|refusal| !record.accepted.contains(&refusal.fingerprint));
    let Some(first) = open.first() else { return Ok(None) };
    let files = Vec::from_iter(open.iter().map(|refusal| refusal.description.clone()));
    Ok(Some(Problem::setup(
        Cause::UntrackedInTheWay,
        format!("{}, and the releases differ in nothing else", join_first(&files, "; ")),
        format!("{} allows that; or {}", NextCommand::Accept.command(scope.name()), first.way_out),
    )))
}

impl RestorePlan {
    /// Plans the restore that a record has due, if it has one.
    pub fn of(
        scope: RunScope<'_>,
        plan: &Plan,
        record: &Record,
    ) -> Result<Option<RestorePlan>, Problem> {
        if record.data.due.is_empty() {
            return Ok(None);
        }
        let (members, observation) = (plan.members(scope)?, &plan.observation);
        let places: BTreeSet<PathBuf> = due(record).map(|copy| copy.place.clone()).collect();
        let ties = members.ties(&places)?;
        let paths: Vec<&Path> = places.iter().map(AsRef::as_ref).collect();
        let users = Users::of(members.engine, &paths, |key| members.keys.contains(key))?;
        // The owners of the data stop, together with their clients. So does a client that only the
        // later version has, which only the snapshot's list of writers names.
        let mut tied = ties.group_of(&ties.owners(&places)).members;
        tied.extend(due(record).flat_map(|copy| &copy.writers).map(|(key, _)| key.clone()));
        tied.retain(|key| members.keys.contains(key));
        // Of those, a container is removed if it is not of the release, and is being rolled back or
        // belongs to a change that is not verified (an attempt).
        let of_other_version = observation.containers.iter().filter(|it| {
            let key = it.key();
            tied.contains(&key)
                && !is_of_release(record, it)
                && (plan.target.restores(&key) || record.attempt(&key).is_some())
        });
        // The containers that mount the data are removed too, except for one-shots. One that has
        // completed does not start by itself, and must not run twice.
        let long_running = users.own.iter().filter(|it| {
            !observation.is_completed(&it.key()) && !ties.has_role(&it.key(), Role::Job)
        });
        // A sidecar shares a namespace of a removed container, and would lose it.
        let mut removed =
            ties.with_sidecars(&long_running.chain(of_other_version).map(Container::key).collect());
        removed.retain(|key| observation.containers.iter().any(|it| it.belongs_to(key)));
        let stopping = plan.to_stop(scope, &ties, &(&tied | &removed));
        let late_check = LateCheck::begin(scope, record, &ties)?;
        Ok(Some(RestorePlan { ties, places, tied, users, removed, stopping, late_check }))
    }

    /// The actions of the plan, plus a recreation of each compose service that the restore removes
    /// although its version does not change.
    fn actions(&self, plan: &Plan, record: &Record) -> Vec<Action> {
        let mut actions = plan.actions.clone();
        for action in
            actions.iter_mut().filter(|it| self.removed.contains(&it.key()) && !it.makes())
        {
            if record.service(&action.key()).is_some_and(|recorded| !recorded.completed) {
                (action.step, action.reason) = (Step::Recreate, Reason::Dependent);
            }
        }
        actions.retain(|action| action.step != Step::Nothing);
        actions
    }

    /// Finds the reason why the data cannot be restored, or a removed container could not come
    /// back.
    fn obstacle(
        &self,
        scope: RunScope<'_>,
        plan: &Plan,
        record: &Record,
    ) -> Result<Option<Problem>, Problem> {
        let refuse = |why: String, resolution: &str| {
            Ok(Some(Problem::engine(Cause::RestoreFailed, why, resolution)))
        };
        // Each snapshot that is due must still be there.
        let present: Vec<_> = due(record).filter_map(DataCopy::choice).collect();
        if let Some((lost, _)) =
            record.data.due.clone().into_iter().find(|it| !present.contains(it))
        {
            return refuse(
                format!("{} or the data that it is a copy of is gone", lost.display()),
                "put it back",
            );
        }
        let places = Vec::from_iter(self.places.iter().map(PathBuf::as_path));
        let engine = scope.cx.clients.engine()?;
        if let Some((why, resolution)) = to_restore(engine, scope.service, &self.users, &places)? {
            return refuse(why, resolution);
        }
        // A one-shot of the release that is still running is not interrupted.
        let is_job =
            |it: &&Container| self.ties.has_role(&it.key(), Role::Job) && is_of_release(record, it);
        if let Some(job) = self.stopping.iter().find(is_job) {
            return refuse(format!("the job {} runs on the data", job.name), "wait for it");
        }
        // Some clients are held (kept stopped) while the data may still go back. If renew was
        // killed, a reboot may have started them, and a restore would lose what they have written.
        let (members, taken) =
            (plan.members(scope)?, due(record).map(|it| it.taken).min().unwrap_or_default());
        if let Some(client) =
            members.ran(&record.data.held, taken)?.first().filter(|_| !record.is_rehearsal())
        {
            return refuse(format!("{} has run since the snapshot", client.compose_service), "");
        }
        // If renew has begun the restore by itself, a reason to leave the data may have come up
        // since, such as a pause of the service.
        if record.order.is_none()
            && let Some(why) = late_check::broken_silence(scope, plan, record, taken)?
        {
            return refuse(why.to_string(), "");
        }
        if let Some(check) = &self.late_check
            && let Some(why) = check.before_stop(scope, plan, &self.ties)?
        {
            return refuse(why.to_string(), "");
        }
        // Each removed container must be able to come back. That takes its recorded definition, its
        // old image, and the usual checks of ports, networks and paths.
        let mut actions = self.actions(plan, record);
        for action in actions.iter().filter(|it| it.makes() && self.removed.contains(&it.key())) {
            let (name, Some(recorded)) = (&action.compose_service, record.service(&action.key()))
            else {
                continue;
            };
            if !recorded.is_known() {
                return refuse(
                    format!("it is unknown how {name} was made"),
                    "restore the folder by hand",
                );
            }
            let will_come = action.pull && scope.is_preview();
            if !will_come && !is_here(scope.cx.clients, &recorded.image_id)? {
                let message = format!("the old image of {name} is no longer on this host");
                let problem = Problem::engine(Cause::RollbackImpossible, message, "load it again");
                return Ok(Some(problem));
            }
        }
        actions.retain(|it| plan.target.restores(&it.key()) || it.reason == Reason::Dependent);
        let mut blocked = preflight::impossible(scope, plan, &actions, &[])?.into_iter();
        Ok(blocked.find(|(key, _)| self.removed.contains(key)).map(|(_, problem)| problem))
    }
}
