//! Selects the containers that a run starts before it pulls images, so that a slow registry keeps
//! nothing down.
//!
//! If `db` has stopped and `web` needs a large new image, `db` starts at once. These starts come
//! before most checks of the run, so whatever could involve other containers, a snapshot or other
//! hosts is left for the ordinary apply.

use super::todo::Todo;
use super::{Applying, Part, restarts};
use crate::apply::changed_networks;
use crate::preflight::handover_sequence::new_data;
use crate::preflight::obstacles::before_pull;
use crate::run::admit::{lease, preflight};
use crate::run::backoff;
use crate::run::comparison::Comparison;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::run::snapshots::snapshot_need;
use renew_base::problem::Problem;
use renew_core::decide::effective_version::Waiter;
use renew_core::decide::plan::Action;
use renew_core::decide::snapshots::Method;
use renew_core::state::Record;
use renew_stacks::stack::declared;

/// Selects the starts that need not wait for the pulls.
pub fn starts(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
) -> Result<Option<Applying>, Problem> {
    // A `renew rollback` or a restore of data is pending. Nothing may start before its checks.
    if record.awaits_way_back() {
        return Ok(None);
    }
    // Begin with the starts that need no pull. One that has to create a container (`makes`) must
    // not mount a file that is still at another commit (`unmoved`).
    let unmoved = plan.target.unmoved(scope)?;
    let depends_on = plan.target.stacks.depends_on();
    let mut early = before_pull(&plan.actions, &depends_on, &unmoved, plan.target.effective());
    early.retain(|action| action.starts_again() || !involves_others(plan, action));
    // A change has yet to ask whether a job runs.
    let has_jobs = record.jobs().next().is_some();
    let comparison = Comparison::new(plan, record);
    early.retain(|action| !action.schedules() && !(has_jobs && comparison.is_change(action)));
    if early.iter().any(Action::makes) {
        // A compose service may have to change together with one whose image is still to be pulled.
        // If that pull fails, it is healed from the release, so it is not created from git yet.
        for (waiter, _) in plan.target.tied_to_pulls(scope, record, &plan.observation, |_| true)? {
            if let Waiter::ComposeService(key) | Waiter::ImageOf(key) = waiter
                && plan.target.follows_git(&key)
            {
                early.retain(|action| !action.belongs_to(&key));
            }
        }
    }
    // Leave out what needs a snapshot first, and what stays down because its data may be restored.
    let after_snapshot = Method::ALL.map(|method| snapshot_need::due(scope, plan, &early, method));
    early.retain(|action| {
        after_snapshot.iter().all(|due| !due.contains(&action.key()))
            && !restarts::is_held(record, action)
    });
    // With a lease, hosts take turns, and this host does not have its turn yet. So only containers
    // of the current release start.
    if scope.service.lease.is_some() {
        early.retain(|action| !lease::concerns_fleet(plan, record, action));
    }
    // Leave out what a check rules out, and what has failed lately and still waits for its retry.
    let impossible = preflight::impossible(scope, plan, &early, &[])?;
    let blocked = impossible.into_keys().collect();
    let delayed = backoff::delayed_services(scope, plan, record, &early, &blocked);
    early.retain(|a| !blocked.contains(&a.key()) && !delayed.contains_key(&a.key()));
    let todo = Todo { actions: early, unmoved, ..Todo::default() };
    Ok((!todo.actions.is_empty()).then(|| Applying::new(Part::EarlyStarts, todo)))
}

/// Returns true if a network of the action's project is recreated, or if the new container takes
/// over data. Both involve other containers, so they wait until all images are here.
fn involves_others(plan: &Plan, action: &Action) -> bool {
    let Plan { target, observation, .. } = plan;
    let key = action.key();
    let definition = declared(&target.effective_stacks().list, &key);
    changed_networks::changes_topology(&target.desired, &observation.record, &action.project)
        || definition.is_some_and(|(stack, definition)| {
            !new_data(&key, stack, definition, observation).is_empty()
        })
}
