//! Carries an order through a run. An order is what `renew rollback` leaves in the record (the
//! service's state file): the wish to return to an earlier release, perhaps with its data.
//!
//! Nothing may stop before it is known that the earlier release can be created. So an order has
//! stages:
//!
//! - `rehearse` puts the earlier release into the record, in memory only. The run plans and checks
//!   with that record as usual.
//! - `begin` stores the record once the checks have passed. The containers change after that.
//! - `settle` ends the order when it has been carried out.
//! - `undo` returns to the version from before the command if the earlier release fails, and
//!   `report` tells the user.

use std::collections::BTreeMap;
use std::path::Path;

use chrono::TimeDelta;

use crate::images::retain;
use crate::moved_data::moves;
use crate::report::{Outcome, ServiceReport};
use crate::run::applied::Applied;
use crate::run::plan::Plan;
use crate::run::scope::{LockedRecord, RunScope};
use renew_base::maps::IntoMap;
use renew_base::problem::{Cause, Problem, ask_for_output};
use renew_core::config::value::choice::FilesAction;
use renew_core::decide::plan::ServiceKey;
use renew_core::state::releases::destination::Destination;
use renew_core::state::snapshots::REPLACES;
use renew_core::state::{
    DataCopy, DelayKey, Delays, History, OrderStage, Projects, Quarantine, Record, Release,
    RollbackOrder, ServiceRecord, Standing, keep_networks, releases,
};
use renew_stacks::stack::upgrade::upgrade_release_entry;

/// The longest span of writes that is set aside when a restore by hand is undone after a kill.
const UNATTENDED_MAX: TimeDelta = TimeDelta::minutes(15);

/// Replaces the current release in the record by the ordered one, in memory only. Does nothing
/// without an open order.
///
/// # Errors
/// Fails if the history cannot be read.
pub fn rehearse(scope: RunScope<'_>, record: &mut Record) -> Result<(), Problem> {
    // A run that another run has started, as for an automatic rollback, leaves the order alone.
    let open = record.order.clone().filter(|it| it.stage == OrderStage::Open && !scope.is_inner());
    let Some(order) = open else { return Ok(()) };
    let (state, before) = (&scope.cx.state, Standing::of(record));
    // If the release is no longer kept, the order stays open, and the status shows that.
    let Some(Destination { release, .. }) = Destination::of_order(state, scope.name(), record)
    else {
        return Ok(());
    };
    quarantine_kept_failures(record, &History::read(state, scope.name())?);
    let signals = |name: &str| {
        matches!(scope.service.for_compose_service(name).planner.files, FilesAction::Signal(_))
    };
    // The earlier release may have been deployed from another directory. Some mounts of the compose
    // services that have left it since may have to point there again.
    let mut left_old_directory = Vec::from_iter(release.services().map(|(key, _)| key));
    left_old_directory.retain(|key| record.has_moved_over(key));
    record.data.due.extend(order.copies.clone());
    record.settings.released = release.settings;
    // The earlier release becomes the current one. The probation, the unverified changes and the
    // retry delays of the version that it replaces are dropped; only the delays for images stay.
    *record = Record {
        projects: restored_projects(&record.projects, &release.projects, scope.top(), signals),
        commit: release.commit,
        behind: false,
        at: Some(scope.now()),
        release: release.id,
        newest_release: record.newest_release.max(record.release),
        hold: order.hold.clone(),
        probation: None,
        attempts: BTreeMap::new(),
        delays: Delays(record.delays.of_images().cloned().collect()),
        went_back: false,
        ..std::mem::take(record)
    };
    left_old_directory.iter().for_each(|key| record.keep_old_places(key));
    // If a person has moved data since that release, its mounts point to where the data is now.
    moves::follow(record, scope.top(), |_| true);
    // The present images become previous ones. None drops off the list, since the order may fail.
    record.images.supersede(&before.projects, &record.projects, usize::MAX);
    record.order = Some(RollbackOrder { stage: OrderStage::Rehearsed(before), ..order });
    Ok(())
}

/// Stores a new record, in which a rehearsed order becomes a begun one. Protects the images that
/// the order replaces from pruning.
///
/// # Errors
/// Fails if the record cannot be stored. Nothing has changed then.
pub fn begin(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &mut LockedRecord<'_>,
    mut new_record: Record,
) -> Result<(), Problem> {
    let mut outgoing = retain::Retainers::new();
    if let Some(RollbackOrder { stage, .. }) = &mut new_record.order
        && let OrderStage::Rehearsed(before) = stage.clone()
    {
        *stage = OrderStage::Begun(before);
        outgoing = retain::outgoing(
            &record.before_order(OrderStage::Open),
            plan.actions.iter(),
            &plan.observation,
        );
    }
    new_record.images.retained.extend(outgoing.clone());
    record.replace(new_record)?;
    let not_retained = retain::create(scope.cx.clients.engine()?, &outgoing, &[]);
    record.images.retained.retain(|id, _| !not_retained.contains(id));
    Ok(())
}

/// Returns the record to the time before its order, because the ordered release has met a
/// `failure`. An ordinary run then brings back the version from before the command, with the data
/// that it had. Returns false if there is nothing to undo.
pub fn undo(scope: RunScope<'_>, plan: &Plan, record: &mut Record, failure: &Problem) -> bool {
    let Some(RollbackOrder { stage: OrderStage::Begun(before), copies, .. }) = &record.order else {
        return false;
    };
    // The order has changed nothing: it restores no data, and its release is what ran anyway.
    if copies.is_empty() && before.projects == record.projects && before.attempts.is_empty() {
        return false;
    }
    let services = record.services().map(|(key, _)| key).collect();
    let mut undone =
        record.before_order(OrderStage::Undoing { failure: failure.message.clone(), services });
    // After a restore, the folders of the ordered snapshots hold the data that was replaced.
    let replaced = record.data.copies.iter().filter(|copy| copies.contains_key(&copy.path));
    // The data goes back only if the restore is recent. After a kill of renew, people may have
    // written to the restored data for a long time.
    let is_recent =
        |copy: &&DataCopy| copy.set_aside_at().is_some_and(|at| scope.now() - at < UNATTENDED_MAX);
    undone.data.due = replaced.filter(is_recent).filter_map(DataCopy::choice).into_map();
    undone.probation = None;
    // A change that `on_failure: "keep"` had left running comes back too. The containers of the
    // ordered release are listed as older than its attempt, so that they do not pass for containers
    // of that change.
    for (project, attempts) in &mut undone.attempts {
        for (name, attempt) in attempts {
            attempt.before.extend(plan.observation.ids_of(&ServiceKey::new(project, name)));
        }
    }
    *record = undone;
    true
}

/// Ends an order that has been carried out. A version that has just proved good in it leaves the
/// quarantine (the list of failed versions that are not tried again).
pub fn settle(applied: &Applied, new: &mut Record) {
    // The order stays if it has not begun, or if the next run still has to judge one of its
    // changes.
    if new.order.take_if(|it| it.stage != OrderStage::Open && applied.open.is_empty()).is_none() {
        return;
    }
    let release = Release::of(new);
    for (project, services) in &mut new.quarantine {
        services.retain(|name, entries| {
            let key = ServiceKey::new(project, name);
            // A one-shot that had completed counts as good if nothing has failed in this run.
            let good = release
                .service(&key)
                .filter(|it| applied.is_good(&key) || it.completed && applied.failed().is_empty());
            // An entry stays if it is about another version, or about a failed removal (`absent`).
            entries
                .retain(|entry| entry.absent || good.is_none_or(|it| !it.runs_as(&entry.target)));
            !entries.is_empty()
        });
    }
    new.quarantine.retain(|_, services| !services.is_empty());
}

/// If an order was undone, makes its failure the result of the run, and says what the user can do
/// next.
pub fn report(
    scope: RunScope<'_>,
    record: &Record,
    end: &mut Result<Outcome, Problem>,
    report: &mut ServiceReport,
) {
    let Some(RollbackOrder { stage: OrderStage::Undoing { failure, .. }, release, copies, .. }) =
        &record.order
    else {
        return;
    };
    // An error of the run itself is left as it is, and only the outermost run reports.
    let (Ok(outcome), false) = (end, scope.is_inner()) else { return };
    let present_state = match report.error.take() {
        Some(error) => format!("the version before the command is back, but {}", error.message),
        None => format!("release {} runs again", record.release),
    };
    let name = scope.name();
    let ordered = releases::load(&scope.cx.state, name).into_iter().find(|it| it.id == *release);
    let has_snapshot = ordered.is_some_and(|it| !record.data.going_back(record, &it).is_empty());
    // A restore exchanges two folders. So the path of a snapshot has another inode than the order
    // noted for as long as it holds the data that was replaced.
    let replaced = record.data.copies.iter().find(|copy| {
        copy.choice().is_some_and(|(path, inode)| copies.get(&path).is_some_and(|it| *it != inode))
    });
    let next_step = match replaced.map(DataCopy::id) {
        Some(id) => format!(
            "the restored data stays, since it may have taken writes; \
             `renew restore {name} --copy {id}` {REPLACES} that from before the command"
        ),
        None if !copies.is_empty() => {
            format!("that copy needs another version, and `renew why {name}` still lists it")
        }
        None if has_snapshot => format!(
            "if it refuses the newer data, `renew rollback {name} --to {release} --with-data` {REPLACES} its snapshot"
        ),
        None => "push a fix".to_owned(),
    };
    let resolution = format!("{next_step}; {}", ask_for_output(name));
    report.error = Some(Problem::engine(
        Cause::RollbackFailed,
        format!("release {release} failed: {failure}; {present_state}"),
        resolution,
    ));
    *outcome = Outcome::Failed;
}

/// Returns the projects to record for a return to the release `earlier`.
///
/// A compose service that is the same in both releases keeps its containers. A container that has
/// reloaded other files after a signal no longer counts as part of the earlier release.
fn restored_projects(
    current: &Projects,
    earlier: &Projects,
    top: &Path,
    signals: impl Fn(&str) -> bool,
) -> Projects {
    let mut restored = earlier.clone();
    // The networks are as they are now, until a run recreates them.
    keep_networks(&mut restored, current);
    for (project, old_project) in &mut restored {
        for (name, service) in &mut old_project.services {
            let now = current.get(project).and_then(|now| now.services.get(name));
            if let Some(now) = now {
                upgrade_release_entry(service, now, top);
            }
            if let Some(now) =
                now.filter(|now| now.runs_as(service) && now.replicas == service.replicas)
            {
                service.clone_from(now);
            } else if signals(name) && now.is_some_and(|now| now.files != service.files) {
                service.containers.clear();
            }
        }
    }
    restored
}

/// Quarantines the goal of each attempt whose containers ran, failed and were left in place
/// (`on_failure: keep`). Otherwise `renew follow` would deploy them again after a rollback.
fn quarantine_kept_failures(record: &mut Record, history: &History) {
    for (project, attempts) in record.attempts.clone() {
        for (name, attempt) in attempts {
            let key = ServiceKey::new(&project, &name);
            if attempt.ended
                && let Some(entry) = kept_failure(record, history, &key, attempt.goal)
            {
                record.quarantine(&key, entry);
            }
        }
    }
}

/// The quarantine entry for the `goal` of an attempt, if that differs from the release and has
/// failed by its own fault.
fn kept_failure(
    record: &Record,
    history: &History,
    key: &ServiceKey,
    goal: ServiceRecord,
) -> Option<Quarantine> {
    // A failure that was left in place has a retry delay, which says what went wrong.
    let problem = &record.delays.find(DelayKey::Service(key))?.failure;
    // An attempt is stored before its container exists, so only the history has the image.
    let (run, action) = *history.actions_on(&key.project, &key.service).first()?;
    let target = ServiceRecord { image_id: action.image.now.clone()?, ..goal };
    let is_change = record.service(key).is_none_or(|known| !target.runs_as(known));
    let cause = Cause::from_key(&problem.reason);
    (is_change && cause.speaks_against_target())
        .then(|| Quarantine::new(target, &run.commit, run.at, &cause, &problem.message))
}
