//! A run's side of the handovers between services: decides which service goes first, and keeps a
//! container until its successor can be created. Changes no container.

use std::time::Duration;

use super::{preflight, shared_resources};
use crate::config::Service;
use crate::decide::plan::{Action, Step};
use crate::problem::{Problem, Trouble};
use crate::reconcile::context::Context;
use crate::reconcile::handover::exchange::{Exchange, PredictedRun};
use crate::reconcile::handover::partners;
use crate::reconcile::preflight::quorum_gate::stops;
use crate::reconcile::preflight::{Blocked, Preflight, may_be_held};
use crate::reconcile::run::comparison::Comparison;
use crate::reconcile::run::plan::Plan;
use crate::reconcile::run::scope::RunScope;
use crate::wait::{LockWait, Resumable};

/// Time that a run waits for its own lock if it is part of a handover.
pub const PARTNER_TIMEOUT: Duration = Duration::from_secs(60);

/// Time that a giver waits for the lock of a taker. It is shorter, because the giver is locked too.
const TAKER_TIMEOUT: Duration = Duration::from_secs(20);

/// Previews the run of another service. It is a parameter because a preview uses this module.
pub type PredictRun = fn(&Context<'_>, &Service) -> PredictedRun;

/// Lets another service of the pass go first if it creates something that this plan needs, or if
/// its run is under way and the two could disturb each other.
///
/// # Errors
/// Fails as interrupted if the run is postponed, and if the engine does not answer.
pub fn yield_to_provider(scope: RunScope<'_>, plan: &Plan) -> Result<(), Problem> {
    if scope.is_inner() {
        return Ok(());
    }
    if shared_resources::follows_another_run(scope, plan) {
        return Err(postpone(scope));
    }
    // A new container would lose its namespace again if the parent changes too.
    if plan.actions.iter().any(Action::makes) && !scope.cx.pending_parents(scope.name()).is_empty()
    {
        return Err(postpone(scope));
    }
    let (name, mut providers) = (scope.name(), providers(scope, plan)?.into_iter());
    let found = providers.find(|(other, can_go_first)| *can_go_first || is_due_too(scope, other));
    let Some((provider, is_in_pass)) = found else { return Ok(()) };
    if !is_in_pass {
        scope.cx.queue.run_partner_next(name, &provider);
    }
    log::debug!("{name} comes after {provider}, which creates a resource that it needs");
    Err(postpone(scope))
}

/// Returns true if a daemon should run `other` within this pass. A webhook may have put this service
/// ahead of it, or both come from one `discover` entry, in which nobody has chosen who goes first.
fn is_due_too(scope: RunScope<'_>, other: &str) -> bool {
    let RunScope { cx, service, .. } = scope;
    let entry = |service: &Service| cx.config.entry_of_service(service);
    let is_of_entry =
        entry(service).is_some_and(|own| cx.config.service(other).and_then(entry) == Some(own));
    cx.clients.doorbell.is_some()
        && !cx.queue.has_run(other)
        && !cx.queue.is_deadlocked(scope.name())
        && (is_of_entry || cx.clients.round.overtaken.iter().any(|name| name == other))
}

/// Waits while another pass works on a service that creates something which this plan lacks. Only
/// services that are listed earlier count, so that no two wait for each other.
pub fn await_provider(scope: RunScope<'_>, plan: &Plan, wait: &mut LockWait) -> Resumable<()> {
    // A run that stops a container does not wait, because gate and window could close meanwhile.
    if plan.actions.iter().any(|action| stops(action, &plan.observation)) {
        return Ok(());
    }
    let RunScope { cx, service, .. } = scope;
    for (provider, _) in providers(scope, plan)? {
        let mut earlier = cx.config.services.iter().take_while(|other| other.name != service.name);
        if earlier.any(|other| other.name.as_str() == provider) && busy(cx, &provider).is_some() {
            return wait.retry(service.verify.timeout, (cx.clients.clock, &cx.clients.cancel));
        }
    }
    Ok(())
}

fn providers(scope: RunScope<'_>, plan: &Plan) -> Result<Vec<(String, bool)>, Problem> {
    let (cx, stacks) = (scope.cx, plan.target.effective_stacks());
    let preflight =
        Preflight::new(cx.clients, stacks, &plan.observation, &plan.actions, scope.top());
    preflight.among(cx, scope.name()).providers()
}

/// Lines up the partners of this run's handovers. Returns the compose services that were not
/// `tried` and are known to fail, or that have to stay for a partner.
///
/// # Errors
/// Fails as interrupted if the run is postponed, and if the engine does not answer.
pub fn negotiate(
    scope: RunScope<'_>,
    plan: &mut Plan,
    tried: &[Action],
    wait: &mut TakerWait,
    predict_run: PredictRun,
) -> Resumable<Blocked> {
    // Finding the handovers is costly, so it is repeated only when the wait is over.
    if let Some(taker) = wait.taker.take() {
        wait.still_busy(scope.cx, &taker)?;
    }
    let (name, queue) = (scope.name(), &scope.cx.queue);
    let remaining = plan.remaining(tried);
    // Healing gives nothing up, and needs nobody to unless it is blocked.
    if only_heals(plan, &remaining)
        && preflight::impossible(scope, plan, &remaining, &[])?.is_empty()
    {
        return Ok(Blocked::new());
    }
    let exchange = exchange(scope, plan, &remaining, predict_run)?;
    // The giver of a port goes first. A taker pulls before that, so that the port is not dead
    // meanwhile.
    let first = exchange.givers(name).into_iter().chain(exchange.pulling_takers(name));
    let first: Vec<String> = first.filter(|other| !queue.has_run(other)).collect();
    // A run that has done something must report it, so it cannot be postponed.
    if !first.is_empty() && tried.is_empty() && !queue.is_deadlocked(name) {
        log::debug!("{name} comes after {first:?}: a port, name or address moves between them");
        for other in &first {
            queue.run_partner_next(name, other);
        }
        return Err(postpone(scope).into());
    }
    let mut impossible = preflight::impossible(scope, plan, &remaining, &[])?;
    impossible.extend(exchange.blocked_givers(name));
    let mut free = Vec::new();
    for taker in exchange.takers(name) {
        match wait.still_busy(scope.cx, &taker)? {
            Some(busy) => impossible.extend(exchange.blocked_by_busy_taker(name, &taker, &busy)),
            None => free.push(taker),
        }
    }
    if scope.service.is_leaving() {
        plan.successors = exchange.successors(name);
        plan.successors.retain(|successor| !scope.cx.state.is_proven(successor));
    }
    for taker in &free {
        queue.run_partner_next(name, taker);
    }
    Ok(impossible)
}

/// Returns true if there are starts among `actions`, all of them as in the release, and no other steps.
fn only_heals(plan: &Plan, actions: &[Action]) -> bool {
    let comparison = Comparison::new(plan, &plan.observation.record);
    let mut steps = actions.iter().filter(|action| action.step != Step::Nothing).peekable();
    steps.peek().is_some()
        && steps.all(|it| it.step == Step::Start && comparison.repeats_release(it) == Some(true))
}

/// Predicts the result of [`negotiate`], assuming that pulls succeed and every service gets its
/// run.
pub fn predict(
    scope: RunScope<'_>,
    plan: &mut Plan,
    predict_run: PredictRun,
) -> Result<Blocked, Problem> {
    let name = scope.name();
    if scope.cx.previews_partner.get() {
        let leaving = partners::containers_of_others(scope.cx, name)?;
        return preflight::impossible(scope, plan, &plan.actions, &leaving);
    }
    // Two services of one project see the same orphan, but only the first run will find it.
    plan.actions.retain(|action| scope.cx.shared_projects.is_first_to_remove(action));
    let exchange = exchange(scope, plan, &plan.actions, predict_run)?;
    let mut impossible =
        preflight::impossible(scope, plan, &plan.actions, &exchange.given_to(name))?;
    impossible.extend(exchange.blocked_givers(name));
    Ok(impossible)
}

/// Predicts the compose services whose `actions` have to wait for a taker in another service.
pub fn waiting_givers(
    scope: RunScope<'_>,
    plan: &Plan,
    actions: &[Action],
    predict_run: PredictRun,
) -> Result<Blocked, Problem> {
    if scope.cx.previews_partner.get() {
        return Ok(Blocked::new());
    }
    Ok(exchange(scope, plan, actions, predict_run)?.blocked_givers(scope.name()))
}

/// Finds the handovers with other services that `actions` involve.
fn exchange(
    scope: RunScope<'_>,
    plan: &Plan,
    actions: &[Action],
    predict_run: PredictRun,
) -> Result<Exchange, Problem> {
    let (cx, name) = (scope.cx, scope.name());
    let changes = actions.iter().any(|action| action.makes() || action.step == Step::Remove);
    if !changes || scope.is_rollback() || !partners::has_other_services(cx, name) {
        return Ok(Exchange::default());
    }
    let own = PredictedRun {
        actions: actions.to_vec(),
        made: plan.target.effective_stacks().list.clone(),
    };
    let containers = &plan.observation.containers;
    let is_theirs = |container: &_| partners::is_of_another(cx, name, container);
    if own.keeps_its_claims(containers)
        || !own.releases_any(containers) && !may_be_held(cx.clients, &own.needed(), is_theirs)?
    {
        return Ok(Exchange::default());
    }
    partners::exchange(
        cx,
        name,
        own,
        &plan.target.stacks.list,
        |other| predict_run(cx, other),
        |leaving| preflight::impossible(scope, plan, actions, leaving),
    )
}

/// Moves the run to a later place in this pass. The returned problem ends the run and is never
/// shown.
fn postpone(scope: RunScope<'_>) -> Problem {
    scope.cx.queue.postpone(scope.name());
    Problem::interrupted()
}

/// A giver's wait for the locks of its takers.
#[derive(Default)]
pub struct TakerWait {
    /// The taker that was busy at the last poll.
    taker: Option<String>,
    lock: LockWait,
}

impl TakerWait {
    /// Waits for another run of `taker` to end. Returns the problem if it does not.
    fn still_busy(&mut self, cx: &Context<'_>, taker: &str) -> Resumable<Option<Problem>> {
        let busy = busy(cx, taker);
        if busy.is_some() {
            self.taker = Some(taker.to_owned());
            self.lock.retry(TAKER_TIMEOUT, (cx.clients.clock, &cx.clients.cancel))?;
        }
        Ok(busy)
    }
}

/// The problem of a service whose lock another run holds.
fn busy(cx: &Context<'_>, service: &str) -> Option<Problem> {
    cx.state.lock(service).err().filter(|problem| problem.trouble == Trouble::Busy)
}
