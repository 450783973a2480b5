//! Decides which of two services runs first when one needs something from the other, and keeps a
//! container until its successor can be created. Changes no container.
//!
//! Suppose that a commit moves port 443 from `web` in the service `shop` to `proxy` in the service
//! `edge`. That is a handover: `shop` is the giver, `edge` the taker, and the two are partners.
//! Each service has its own run within a pass (one fetch, then a run of each chosen service). If
//! `edge` ran first, it would find the port taken. If `shop` let go although `proxy` cannot be
//! created, nobody would serve the port. Container names, fixed addresses and written data move in
//! the same way.
//!
//! `negotiate` therefore previews the partner's run, and arranges this order:
//!
//! - The taker pulls its images first, so that the port is not closed during a download.
//! - The giver runs next. It keeps its container if the taker is blocked, or if another run holds
//!   the taker's lock for too long.
//! - The taker runs right after the giver, even if it was not requested or due.
//!
//! A provider is a simpler case: a service that creates a network, volume or container which this
//! service lacks. It only has to run first (`yield_to_provider`, `await_provider`).
//!
//! A run lets another go first by postponing itself: it ends without a result, and begins again
//! later in the pass. A preview has no runs to wait for, so `predict` only computes the outcome.

use std::time::Duration;

use super::{preflight, shared_resources};
use crate::context::Context;
use crate::handover::exchange::{Exchange, PredictedRun};
use crate::handover::partners;
use crate::preflight::quorum_gate::stops;
use crate::preflight::{Blocked, Preflight, may_be_held};
use crate::run::comparison::Comparison;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use renew_base::problem::{Problem, Trouble};
use renew_clients::wait::{LockWait, Resumable};
use renew_core::config::Service;
use renew_core::decide::plan::{Action, Step};

/// How long a run that is part of a handover waits for the lock of its own service.
pub const PARTNER_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a giver waits for the lock of a taker. This is shorter than `PARTNER_TIMEOUT`, because
/// the giver holds its own lock meanwhile.
const TAKER_TIMEOUT: Duration = Duration::from_secs(20);

/// Previews the run of another service. The function is passed in, because the code of a preview
/// itself depends on this module.
pub type PredictRun = fn(&Context<'_>, &Service) -> PredictedRun;

/// Postpones this run if another service has to go first: because that service creates something
/// which this plan needs, or because its run is under way and the two could disturb each other.
///
/// # Errors
/// Fails as interrupted if the run is postponed, and if the engine does not answer.
pub fn yield_to_provider(scope: RunScope<'_>, plan: &Plan) -> Result<(), Problem> {
    // A run that another run has started (a rollback, or healing during a build) never yields.
    if scope.is_inner() {
        return Ok(());
    }
    if shared_resources::follows_another_run(scope, plan) {
        return Err(postpone(scope));
    }
    // A parent is a container of another service whose namespace or volumes this service shares. If
    // the parent were replaced later in this pass, a container created now would be cut off.
    if plan.actions.iter().any(Action::makes) && !scope.cx.pending_parents(scope.name()).is_empty()
    {
        return Err(postpone(scope));
    }
    // Find a provider that has yet to run in this pass, or that the daemon should add to it.
    let (name, mut providers) = (scope.name(), providers(scope, plan)?.into_iter());
    let found = providers.find(|(other, can_go_first)| *can_go_first || is_due_too(scope, other));
    let Some((provider, is_in_pass)) = found else { return Ok(()) };
    if !is_in_pass {
        scope.cx.queue.run_partner_next(name, &provider);
    }
    log::debug!("{name} comes after {provider}, which creates a resource that it needs");
    Err(postpone(scope))
}

/// Returns true if the daemon should add the provider `other` to this pass. There are two cases:
///
/// - This service has overtaken `other` in the daemon's queue, as after a webhook.
/// - Both come from one `discover` entry, in which nobody has chosen who goes first.
fn is_due_too(scope: RunScope<'_>, other: &str) -> bool {
    let RunScope { cx, service, .. } = scope;
    let entry = |service: &Service| cx.config.entry_of_service(service);
    let is_of_entry =
        entry(service).is_some_and(|own| cx.config.service(other).and_then(entry) == Some(own));
    // Only a pass of the daemon has a doorbell.
    cx.clients.doorbell.is_some()
        && !cx.queue.has_run(other)
        && !cx.queue.is_deadlocked(scope.name())
        && (is_of_entry || cx.clients.round.overtaken.iter().any(|name| name == other))
}

/// Waits while another pass works on a service that creates something which this plan lacks. Only
/// services that are listed earlier count, so that no two wait for each other.
pub fn await_provider(scope: RunScope<'_>, plan: &Plan, wait: &mut LockWait) -> Resumable<()> {
    // A run that stops a container does not wait, because the consent of the peers (the gate) could
    // lapse, or the deploy window close, in the meantime.
    if plan.actions.iter().any(|action| stops(action, &plan.observation)) {
        return Ok(());
    }
    let RunScope { cx, service, .. } = scope;
    for (provider, _) in providers(scope, plan)? {
        let mut earlier = cx.config.services.iter().take_while(|other| other.name != service.name);
        if earlier.any(|other| other.name.as_str() == provider) && busy(cx, &provider).is_some() {
            return wait.retry(service.verify.timeout, cx.clients.clock, &cx.clients.cancel);
        }
    }
    Ok(())
}

/// Lists the services that create something which this plan lacks, each with true if this run can
/// still wait for it in this pass.
fn providers(scope: RunScope<'_>, plan: &Plan) -> Result<Vec<(String, bool)>, Problem> {
    let (cx, stacks) = (scope.cx, plan.target.effective_stacks());
    let preflight =
        Preflight::new(cx.clients, stacks, &plan.observation, &plan.actions, scope.top());
    preflight.in_pass(cx, scope.name()).providers()
}

/// Queues the partners of this run's handovers in the right order. Among the compose services that
/// were not `tried` yet, returns those that are known to fail, and those that have to keep their
/// containers because a partner is not ready.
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
    // This function is called again after each pause of a wait for a taker's lock. Finding the
    // handovers is costly, so only the lock is polled until the wait is over.
    if let Some(taker) = wait.taker.take() {
        wait.still_busy(scope.cx, &taker)?;
    }
    let (name, queue) = (scope.name(), &scope.cx.queue);
    let remaining = plan.remaining(tried);
    // Healing releases no port, name or data. It needs a partner only if something blocks it.
    if only_heals(plan, &remaining)
        && preflight::impossible(scope, plan, &remaining, &[])?.is_empty()
    {
        return Ok(Blocked::new());
    }
    let exchange = exchange(scope, plan, &remaining, predict_run)?;
    // Two kinds of partner go before this run: its givers, and its takers that have yet to pull an
    // image. Such a taker pulls, finds that its giver has not run, and postpones itself in turn. So
    // the port is not closed during the download.
    let earlier_partners = exchange.givers(name).into_iter().chain(exchange.pulling_takers(name));
    let earlier_partners: Vec<String> =
        earlier_partners.filter(|other| !queue.has_run(other)).collect();
    // A run that has `tried` an action must report it, so it cannot be postponed. Nor can a run
    // when all remaining services wait for each other.
    if !earlier_partners.is_empty() && tried.is_empty() && !queue.is_deadlocked(name) {
        log::debug!(
            "{name} comes after {earlier_partners:?}: a port, name or address moves between them"
        );
        for other in &earlier_partners {
            queue.run_partner_next(name, other);
        }
        return Err(postpone(scope).into());
    }
    // This run goes ahead. What its givers have not released by this time counts as taken.
    let mut impossible = preflight::impossible(scope, plan, &remaining, &[])?;
    impossible.extend(exchange.blocked_givers(name));
    // A taker whose lock another run holds could not follow at once, so its giver stays.
    let mut free_takers = Vec::new();
    for taker in exchange.takers(name) {
        match wait.still_busy(scope.cx, &taker)? {
            Some(busy) => impossible.extend(exchange.blocked_by_busy_taker(name, &taker, &busy)),
            None => free_takers.push(taker),
        }
    }
    // A stack that has left git remembers its takers, so that it can run again if they fail (see
    // `succession`). A taker that is deployed and verified already is left out.
    if scope.service.has_left_git() {
        plan.successors = exchange.successors(name);
        plan.successors.retain(|successor| !scope.cx.state.is_proven(successor));
    }
    for taker in &free_takers {
        queue.run_partner_next(name, taker);
    }
    Ok(impossible)
}

/// Returns true if `actions` start at least one container, each as the current release has it, and
/// do nothing else.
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
        // This service is being previewed as the partner of another. It assumes that all other
        // services give way, and does not preview its own partners, which would never end.
        let leaving = partners::containers_of_others(scope.cx, name)?;
        return preflight::impossible(scope, plan, &plan.actions, &leaving);
    }
    // Two services that share a compose project both plan to remove the same orphan. In a sync only
    // the first run would find it, so only the first preview shows the removal.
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
    // Only an action that creates or removes containers can take part in a handover.
    let changes = actions.iter().any(|action| action.makes() || action.step == Step::Remove);
    if !changes || scope.is_rollback() || !partners::has_other_services(cx, name) {
        return Ok(Exchange::default());
    }
    let own = PredictedRun {
        actions: actions.to_vec(),
        effective_stacks: plan.target.effective_stacks().list.clone(),
    };
    let containers = &plan.observation.containers;
    let is_theirs = |container: &_| partners::is_of_another(cx, name, container);
    // The full search lists every compose container of the host and may preview other services.
    // Skip it if this run releases nothing, and needs nothing that another service may hold.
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
pub(super) fn postpone(scope: RunScope<'_>) -> Problem {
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
    /// Waits for another run of `taker` to end. Returns the problem of the busy lock if that run
    /// outlasts `TAKER_TIMEOUT`, and `None` once the lock is free.
    fn still_busy(&mut self, cx: &Context<'_>, taker: &str) -> Resumable<Option<Problem>> {
        let busy = busy(cx, taker);
        if busy.is_some() {
            self.taker = Some(taker.to_owned());
            self.lock.retry(TAKER_TIMEOUT, cx.clients.clock, &cx.clients.cancel)?;
        }
        Ok(busy)
    }
}

/// Tries the lock of a service, and returns the problem if another run holds it.
fn busy(cx: &Context<'_>, service: &str) -> Option<Problem> {
    cx.state.lock(service).err().filter(|problem| problem.trouble == Trouble::Busy)
}
