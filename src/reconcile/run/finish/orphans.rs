//! Keeps track of the orphans that stay after a run. An orphan is a container of a compose service
//! that git no longer declares.
//!
//! An orphan with an anonymous volume is stopped and not removed, so that a revert finds its data
//! again. Once the record is stored, this module tells people about such an orphan. It also forgets
//! the stopped orphans that are gone or are part of the release again.

use crate::apply::orphans::restore_policy;
use crate::record::publish;
use crate::run::applied::Applied;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use renew_base::problem::Problem;
use renew_clients::docker::engine::ContainerId;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{Action, Changes, Reason, ServiceKey, Step};
use renew_core::decide::plan::{Orphans, Tenure};
use renew_core::events::Event;
use renew_core::state::Record;
use renew_core::state::containers::stopped_orphans;
use renew_core::state::containers::stopped_orphans::Stage;
use renew_core::state::runs::compared::remove_orphan;
use renew_stacks::model::storage::data::is_anonymous;
use renew_stacks::model::views::ServiceView;

/// Returns true if an action is about an orphan whose containers stay: the run has only stopped
/// them, or had nothing to do.
pub fn is_kept(plan: &Plan, action: &Action) -> bool {
    action.reason == Reason::Orphan
        && (action.step == Step::Nothing || plan.observation.has_stopped(action))
}

/// Returns true if an orphan of renew's own runs on only because another service cannot be read.
pub fn is_held_up(scope: RunScope<'_>, plan: &Plan, key: &ServiceKey) -> bool {
    matches!(plan.target.desired.orphans, Orphans::Doubt(_))
        && scope.service.orphans != Orphans::Keep
        && plan.observation.observed.tenures.get(key) == Some(&Tenure::Own)
        && plan.is_running(key)
}

/// The orphans that a run keeps, and that have an anonymous volume.
pub fn with_volume(plan: &Plan) -> Keys {
    let keys = plan.actions.iter().filter(|action| is_kept(plan, action)).map(Action::key);
    keys.filter(|key| plan.observation.observed.anonymous_volume(key).is_some()).collect()
}

/// Sends a notice for each orphan with an anonymous volume that the run has stopped, or that leaves
/// the release with the `new` record.
pub fn announce(scope: RunScope<'_>, plan: &Plan, applied: &Applied, old: &Record, new: &Record) {
    // A kept orphan is only news if it would have been removed otherwise.
    let (desired, observed) = (&plan.target.desired, &plan.observation.observed);
    for key in with_volume(plan).into_iter().filter(|key| desired.removes(key, observed)) {
        let has_left = old.service(&key).is_some() && new.service(&key).is_none();
        if has_left || applied.action(&key).is_some() {
            let message = &describe(scope, plan, &key);
            let event = Event::Announcement { reason: Reason::Orphan.name(), message };
            publish::event(scope.cx.clients, scope.cx.config, event);
        }
    }
}

/// Words the notice about a kept orphan: which volumes it has, and how to remove it.
fn describe(scope: RunScope<'_>, plan: &Plan, key: &ServiceKey) -> String {
    let observation = &plan.observation;
    let mounts = observation.containers_of(key).flat_map(|container| &container.mounts);
    let anonymous = mounts.filter(|mount| is_anonymous(&mount.name));
    let volumes = Vec::from_iter(anonymous.map(|it| format!("{} at {}", it.name, it.destination)));
    let mut stages = observation.containers_of(key).map(|it| observation.stopped_orphans.stage(it));
    let caveat = match stages.any(|stage| stage == Some(Stage::StoppedWithPolicy)) {
        true => "; the engine cannot take its restart policy away, so it may start with the host",
        false => "",
    };
    format!(
        "git no longer declares {} of {}, so its container is stopped, and kept for its anonymous volume {}; \
         a revert finds that data again, a new name does not, and pruning containers and volumes deletes \
         it{caveat}; if it is not needed, run {}",
        key.service,
        scope.name(),
        volumes.join(", "),
        remove_orphan(key)
    )
}

/// Forgets the stopped orphans that run as a part of the `new` release, and those that are gone.
///
/// # Errors
/// Fails if the engine refuses or does not answer, or the state cannot be written.
pub fn forget_former(
    scope: RunScope<'_>,
    plan: &Plan,
    applied: &Applied,
    old: &Record,
    new: &Record,
) -> Result<(), Problem> {
    let (Plan { target, observation, .. }, state) = (plan, &scope.cx.state);
    // First the containers that renew once stopped as orphans and that run again, as after a
    // revert.
    for container in
        observation.containers.iter().filter(|it| observation.stopped_orphans.is_up(it))
    {
        let key = container.key();
        let is_managed = target
            .effective()
            .service(&key)
            .is_some_and(|it| it.policy.changes != Changes::Observed);
        if let Some(recorded) = new.service(&key).filter(|_| is_managed) {
            // renew takes the restart policy away from an orphan that it stops. If somebody else
            // has started the container since, it still lacks that policy.
            restore_policy(
                scope.cx.clients.engine()?,
                &container.id,
                ServiceView::recorded(recorded),
            )?;
            stopped_orphans::forget(state, &container.id.0)?;
        }
    }
    // Then those that are gone. That takes requests to the engine, so skip it if the run has done
    // nothing and the record's list of orphans (`left`) is the same.
    if applied.tried.is_empty() && old.orphans == new.orphans {
        return Ok(());
    }
    for project in target.stacks.projects() {
        for id in stopped_orphans::of_project(state, &project) {
            if scope.cx.clients.engine()?.inspect(&ContainerId(id.clone()))?.is_none() {
                stopped_orphans::forget(state, &id)?;
            }
        }
    }
    Ok(())
}
