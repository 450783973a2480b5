//! A run's side of the handovers between services: decides which service goes first, and keeps a
//! container until its successor can be created. Changes no container.

use std::time::Duration;

use super::checks;
use super::plan::Plan;
use super::scope::RunScope;
use crate::config::Service;
use crate::decide::plan::{Action, Step};
use crate::problem::{Problem, Trouble};
use crate::reconcile::context::Context;
use crate::reconcile::handover::exchange::{Exchange, Outlook};
use crate::reconcile::handover::partners;
use crate::reconcile::preflight::{Blocked, Preflight};

/// Time that a run waits for its own lock if it is part of a handover.
pub(super) const PARTNER_TIMEOUT: Duration = Duration::from_secs(60);

/// Time that a giver waits for the lock of a taker. It is shorter, because the giver is locked too.
const TAKER_TIMEOUT: Duration = Duration::from_secs(20);

/// Previews the run of another service. It is a parameter because a preview uses this module.
type OutlookOf = fn(&Context<'_>, &Service) -> Outlook;

/// Lets another service of the pass go first if it creates something that this plan needs.
///
/// # Errors
/// Fails as interrupted if the run is postponed, and if the engine does not answer.
pub(super) fn yield_to_provider(scope: RunScope<'_>, plan: &Plan<'_>) -> Result<(), Problem> {
    if scope.is_rollback {
        return Ok(());
    }
    let (cx, name, stacks) = (scope.cx, scope.name(), plan.target.effective_stacks());
    let preflight =
        Preflight::new(cx.clients, stacks, &plan.observation, &plan.actions, scope.top());
    let Some(provider) = preflight.among(cx, name).comes_after()? else { return Ok(()) };
    log::debug!("{name} comes after {provider}, which creates a resource that it needs");
    Err(postpone(scope))
}

/// Lines up the partners of this run's handovers. Returns the compose services that were not
/// `tried` and are known to fail, or that have to stay for a partner.
///
/// # Errors
/// Fails as interrupted if the run is postponed, and if the engine does not answer.
pub(super) fn negotiate(
    scope: RunScope<'_>,
    plan: &Plan<'_>,
    tried: &[Action],
    outlook_of: OutlookOf,
) -> Result<Blocked, Problem> {
    let (name, queue) = (scope.name(), &scope.cx.queue);
    let remaining = plan.remaining(tried);
    let exchange = exchange(scope, plan, &remaining, outlook_of)?;
    // A giver goes before its taker, but a taker that has to pull does that first.
    let first = exchange.givers(name).into_iter().chain(exchange.pulling_takers(name));
    let first: Vec<String> = first.filter(|other| !queue.has_run(other)).collect();
    // A run that has done something must report it, so it cannot be postponed.
    if !first.is_empty() && tried.is_empty() && !queue.is_deadlocked(name) {
        log::debug!("{name} comes after {first:?}: a port, name or address moves between them");
        for other in &first {
            queue.run_partner_next(name, other);
        }
        return Err(postpone(scope));
    }
    let mut impossible = checks::impossible(scope, plan, &remaining, &[])?;
    impossible.extend(exchange.blocked_givers(name));
    for taker in exchange.takers(name) {
        match still_busy(scope.cx, &taker) {
            Some(busy) => impossible.extend(exchange.blocked_by_busy_taker(name, &taker, &busy)),
            None => queue.run_partner_next(name, &taker),
        }
    }
    Ok(impossible)
}

/// Predicts the result of [`negotiate`], assuming that pulls succeed and every service gets its
/// run.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn predict(
    scope: RunScope<'_>,
    plan: &Plan<'_>,
    outlook_of: OutlookOf,
) -> Result<Blocked, Problem> {
    let name = scope.name();
    if scope.cx.previews_partner.get() {
        return checks::impossible(
            scope,
            plan,
            &plan.actions,
            &partners::containers_of_others(scope.cx, name)?,
        );
    }
    let exchange = exchange(scope, plan, &plan.actions, outlook_of)?;
    let mut impossible = checks::impossible(scope, plan, &plan.actions, &exchange.given_to(name))?;
    impossible.extend(exchange.blocked_givers(name));
    Ok(impossible)
}

/// Finds the handovers with other services that `actions` involve.
fn exchange(
    scope: RunScope<'_>,
    plan: &Plan<'_>,
    actions: &[Action],
    outlook_of: OutlookOf,
) -> Result<Exchange, Problem> {
    let (cx, name) = (scope.cx, scope.name());
    let changes = actions.iter().any(|action| action.makes() || action.step == Step::Remove);
    if !changes || scope.is_rollback || !partners::has_other_services(cx, name) {
        return Ok(Exchange::default());
    }
    let own =
        Outlook { actions: actions.to_vec(), made: plan.target.effective_stacks().list.clone() };
    partners::exchange(
        cx,
        name,
        own,
        &plan.target.stacks.list,
        |other| outlook_of(cx, other),
        |leaving| checks::impossible(scope, plan, actions, leaving),
    )
}

/// Moves the run to a later place in this pass. The returned problem ends the run and is never
/// shown.
fn postpone(scope: RunScope<'_>) -> Problem {
    scope.cx.queue.postpone(scope.name());
    Problem::interrupted()
}

/// Waits for another run of `service` to end. Returns the problem if it does not.
fn still_busy(cx: &Context<'_>, service: &str) -> Option<Problem> {
    let lock = cx.state.lock_within(service, TAKER_TIMEOUT, (cx.clients.clock, &cx.clients.cancel));
    lock.err().filter(|problem| problem.trouble == Trouble::Busy)
}
