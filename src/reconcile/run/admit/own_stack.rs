//! The checks of the stack that renew itself runs in, if a helper updates that.
//!
//! `blocked` refuses a change that would leave the host without renew. `admit` comes after all checks
//! that need no script. In renew's own container it ends the run, which the helper then repeats. In
//! the helper it prepares the stop of the daemon.

use super::blocked;
use crate::helper::{self, task::HelperTask};
use crate::preflight::Blocked;
use crate::run::comparison::Comparison;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::run::skipped_rollback::hindrance;
use renew_base::maps::IntoMap;
use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::sys::sha256::sha256;
use renew_clients::connections::tracker::Doing;
use renew_clients::wait::{Halt, LockWait, Resumable};
use renew_core::config::Service;
use renew_core::decide::answers::Phase;
use renew_core::decide::plan::{Action, ServiceKey, Step};
use renew_core::state::Record;
use renew_core::state::runs::running_change::RunningChange;
use renew_stacks::stack::own;

/// renew's own compose service, if it is a part of this service and a helper updates it.
fn key_in(scope: RunScope<'_>, plan: &Plan) -> Option<ServiceKey> {
    let key = own::key().filter(|_| own::has_helper(scope.cx.config, scope.service))?;
    let is_planned = plan.actions.iter().any(|action| action.belongs_to(&key));
    (is_planned || plan.observation.record.service(&key).is_some()).then_some(key)
}

/// Blocks all `actions` if the host would lose renew, or if a bad version of it would stay.
pub fn blocked(scope: RunScope<'_>, plan: &Plan, actions: &[Action]) -> Blocked {
    let Some(key) = key_in(scope, plan) else { return Blocked::new() };
    let record = &plan.observation.record;
    let is_replaced = actions.iter().any(|it| it.belongs_to(&key) && it.makes());
    let stays = || match record.service(&key) {
        _ if !is_replaced || plan.target.restores(&key) => None,
        Some(_) => hindrance(scope, record, &key, None),
        None => Some("there is no earlier release".to_owned()),
    };
    let message = match own::loss(&plan.target.effective_stacks().list) {
        Some(loss) => format!("renew runs in this stack, and refuses a change that {loss}"),
        None => match stays() {
            Some(why) => {
                format!("renew runs in this stack, and a bad version would stay, because {why}")
            }
            None => return Blocked::new(),
        },
    };
    let resolution = "revert that, or switch self_update.own_stack off and make the change by hand";
    let problem = Problem::new(Trouble::Refused, Cause::OwnStack, message, resolution);
    actions
        .iter()
        .filter(|it| it.step != Step::Nothing)
        .map(|it| (it.key(), problem.clone()))
        .into_map()
}

/// Ends the run unless it may go on in this container.
pub fn admit(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    tried: &[Action],
    wait: &mut LockWait,
) -> Resumable<()> {
    let Some(key) = key_in(scope, plan) else { return Ok(()) };
    let cx = scope.cx;
    let actions = blocked::expected(scope, plan, tried)?;
    if let Some(task) = HelperTask::of(cx.clients, cx.config, scope.name()) {
        if actions.iter().any(|action| action.belongs_to(&key)) {
            return prepare(scope, &task, plan, record, &key, wait);
        }
        // Any change ends the probation of the one before.
        let comparison = Comparison::new(plan, record);
        if task.is_on_probation(record) && actions.iter().any(|it| comparison.is_change(it)) {
            return Err(helper::skip("its other changes wait for the end of the probation").into());
        }
        return Ok(());
    }
    // A change that no run has verified may need a rollback.
    if actions.is_empty() && plan.observation.unverified.is_empty() {
        return Ok(helper::forget(&cx.state, scope.name())?);
    }
    if let Some(freshness) = cx.clients.round.needed() {
        return Err(Halt::Repeat(freshness));
    }
    let images = plan.observation.observed.images.values().filter_map(|it| it.local_id.clone());
    let work = sha256(&Vec::from_iter(images.chain([cx.target.id.clone()])).join(" "));
    Err(helper::hand_over(cx.clients, cx.config, scope.service, work).into())
}

/// Runs in the helper, before an action on renew's container.
fn prepare(
    scope: RunScope<'_>,
    task: &HelperTask<'_>,
    plan: &Plan,
    record: &Record,
    key: &ServiceKey,
    wait: &mut LockWait,
) -> Resumable<()> {
    let cx = scope.cx;
    if !scope.is_rollback() && task.is_stopped_by_person(record, &task.containers()?) {
        return Err(helper::skip("somebody has stopped its container").into());
    }
    // A rollback does not wait for the changes of a daemon that has failed.
    if plan.target.undoes_failure(key) {
        return Ok(task.restore_state()?);
    }
    if RunningChange::all(&cx.state).iter().any(|(service, _)| service != scope.name()) {
        cx.clients.show(Doing::new(Phase::Checking, "that the changes of other stacks have ended"));
        let patience = cx.config.here().map(Service::longest_wait).max().unwrap_or_default();
        wait.retry(patience, cx.clients.clock, &cx.clients.cancel)?;
    }
    Ok(task.copy_state()?)
}
