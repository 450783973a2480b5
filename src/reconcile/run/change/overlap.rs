//! Decides for each change with `update_order: "start_first"` whether its new containers can really
//! start beside the old ones, and says so in the report. A fixed address, for example, makes the
//! old container stop first after all. Both the apply and `renew plan` ask this. Changes nothing.

use crate::preflight::handover_sequence::InnerHandover;
use crate::preflight::overlap::{OverlapCheck, Overlaps};
use crate::report::{Order, ServiceReport};
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use renew_base::problem::{Cause, Problem};
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::Action;
use renew_stacks::model::overlap::restarted_with;
use renew_stacks::stack::declared;

/// Decides which of the `actions` start first and which stop first, and enters that into the
/// report. The `writers` of tracked files stop before the change.
pub fn choose(
    scope: RunScope<'_>,
    plan: &Plan,
    actions: &[Action],
    handovers: &[InnerHandover],
    writers: &Keys,
    report: &mut ServiceReport,
) -> Result<Overlaps, Problem> {
    let check = OverlapCheck {
        clients: scope.cx.clients,
        service: scope.service,
        stacks: plan.target.effective_stacks(),
        desired: plan.target.effective(),
        observation: &plan.observation,
        handovers,
        writers,
        stopping: &plan.snapshot.stopping,
    };
    let orders = check.orders(actions)?;
    // No start order is reported for a rollback, which may only rename the old containers.
    for (key, order) in orders.iter().filter(|(key, _)| !plan.target.restores(key)) {
        let name = &key.service;
        match order {
            Order::StopFirst(why) => report.notes.push(format!("{name} stops first: {why}")),
            Order::StartFirst if scope.is_preview() => {
                report
                    .notes
                    .push(format!("{name} starts first: the old container serves meanwhile"));
            }
            Order::StartFirst => {}
        }
        // A proxy that depends on this compose service with `restart: true` is recreated
        // afterwards, so requests fail all the same. That gives a warning, unless the configuration
        // acknowledges it.
        if let Some((stack, _)) =
            declared(&plan.target.stacks.list, key).filter(|_| *order == Order::StartFirst)
            && !scope.cx.config.acknowledges(Some(scope.service), &Cause::RestartsProxy)
        {
            restarted_with(stack.model(), name)
                .into_iter()
                .for_each(|warning| report.warn(warning));
        }
        report.orders.insert(key.clone(), order.clone());
    }
    Ok(orders)
}

/// Notes on the compose services that set `deploy.update_config.order`, which only a swarm obeys.
pub fn ignored_orders(plan: &Plan) -> impl Iterator<Item = String> {
    let services = plan.target.stacks.list.iter().flat_map(|stack| stack.model().services());
    services.filter_map(|(name, declared)| {
        let order = declared.update_order()?;
        Some(format!(
            "{name} has deploy.update_config.order: {order}, which compose ignores; \
             update_order in renew.json chooses the order"
        ))
    })
}
