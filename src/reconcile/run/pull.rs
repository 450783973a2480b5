//! The pull step of a run. It stops no container.

use super::applied::Applied;
use super::change::Applying;
use super::plan::Plan;
use super::scope::{LockedRecord, RunScope};
use super::todo::Todo;
use super::{backoff, checks, lease, orders, revival, skipped_updates, snapshot_need};
use crate::decide::plan::{Action, Fetch};
use crate::docker::engine::Image;
use crate::docker::reference::Reference;
use crate::problem::{Cause, Problem};
use crate::reconcile::apply::networks;
use crate::reconcile::images::order::PullOrders;
use crate::reconcile::images::prune::{ImagesBeforePull, prune};
use crate::reconcile::images::pull::Pulls;
use crate::reconcile::preflight::handover_order::new_data;
use crate::reconcile::preflight::obstacles::{before_pull, replanned};
use crate::reconcile::report::ServiceReport;
use crate::reconcile::source::unmoved::Unmoved;
use crate::reconcile::stack::declared;
use crate::reconcile::wait::Resumable;
use crate::state::Record;

/// The state of the pull step.
#[derive(Default)]
pub(super) struct Pulling {
    /// The actions that need their own image pulled.
    wanted: Vec<Action>,
    /// All pulls; none before the step begins.
    orders: PullOrders,
    /// The starts that come first, until they are verified.
    early: Option<Applying>,
    pulls: Option<(Pulls, ImagesBeforePull)>,
}

impl Pulling {
    /// Pulls the images that the plan needs, then observes and plans again: a pull that changes
    /// nothing is no drift. Containers that need no pull are started first. Ends by taking the
    /// lease slot. After a refusal the step is repeated once if healing needs a pruned image.
    ///
    /// # Errors
    /// Fails if renew is asked to stop, or the engine does not answer.
    pub fn advance(
        &mut self,
        scope: RunScope<'_>,
        plan: &mut Plan,
        record: &mut LockedRecord<'_>,
        applied: &mut Applied,
        report: &mut ServiceReport,
    ) -> Resumable<()> {
        if self.orders.is_empty() {
            *self = Pulling::select(scope, plan, record)?;
        }
        if let Some(early) = &mut self.early {
            early.advance(scope, plan, record, applied, report)?;
            self.early = None;
        }
        if !self.orders.is_empty() {
            let (pulls, images_before) = self.pulls.get_or_insert_with(|| {
                let images_before = ImagesBeforePull::list(scope.cx.clients, scope.service);
                let images = self.orders.iter().map(|order| &order.reference);
                let mut skipped = backoff::skipped_images(scope, record, images, plan);
                skipped.all.extend(orders::clashing(scope, plan, &self.orders));
                plan.not_requested.extend(skipped.in_backoff);
                (Pulls::new(self.orders.clone(), skipped.all), images_before)
            });
            plan.unavailable.extend(pulls.advance(scope.cx, scope.service.timeouts.pull)?);
            replan(scope, plan, record, applied, &self.wanted, images_before)?;
        }
        skipped_updates::go_ahead(scope, plan, record, &applied.tried)?;
        // Such a build has become due since the build step.
        let due = plan.actions.iter().flat_map(|action| plan.builds_for(scope, action));
        for image in due.cloned().collect::<Vec<String>>() {
            let message = format!("the image {image} is not built yet");
            let problem = Problem::engine(Cause::NotReached, message, "the next run builds it");
            plan.unavailable.entry(image).or_insert(problem);
        }
        report.add_error(snapshot_need::await_job(scope, plan, record, &applied.tried)?);
        checks::fall_back_where_down(scope, plan, record, &applied.tried, report)?;
        if let Some(refusal) = &applied.lease_refusal {
            lease::only_heal(scope, plan, record, &applied.tried, refusal)?;
            return Ok(());
        }
        lease::take(scope, plan, record, applied, report)?;
        if applied.lease_refusal.is_some() && plan.actions.iter().any(Action::pulls) {
            *self = Pulling::default();
            return self.advance(scope, plan, record, applied, report);
        }
        Ok(())
    }

    fn select(scope: RunScope<'_>, plan: &Plan, record: &Record) -> Result<Pulling, Problem> {
        let mut wanted = plan.actions.clone();
        wanted.retain(|it| !orders::of(scope, plan, std::slice::from_ref(it)).is_empty());
        let blocked = checks::bad_values(scope, plan, &wanted)?;
        wanted.retain(|action| !blocked.contains_key(&action.key()));
        let orders = orders::of(scope, plan, &wanted);
        wanted.retain(Action::pulls);
        if orders.is_empty() {
            return Ok(Pulling::default());
        }
        let unmoved = plan.target.unmoved(scope)?;
        let actions = early_starts(scope, plan, record, &unmoved)?;
        let todo = Todo { actions, unmoved, ..Todo::default() };
        let early = (!todo.actions.is_empty()).then(|| Applying::new(todo));
        Ok(Pulling { wanted, orders, early, pulls: None })
    }
}

/// Records the pulls for the `wanted` actions, and plans with the images that are here now.
fn replan(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &mut LockedRecord<'_>,
    applied: &Applied,
    wanted: &[Action],
    images_before: &ImagesBeforePull,
) -> Result<(), Problem> {
    let RunScope { cx, service, .. } = scope;
    record_pull_times(scope, plan, record, wanted)?;

    // A pull can take long, so the gate and the window may have closed meanwhile.
    plan.gate(scope).forget_consent();
    plan.target.recheck_window(scope, record)?;
    plan.observe_again(scope, record)?;
    refuse_other_platforms(plan, wanted);
    images_before.record_pulled(&mut record.images, wanted, &plan.unavailable, &plan.observation);
    prune(cx, service, record, &plan.observation);
    if let Err(problem) = record.store() {
        // An image that is not recorded is never pruned, which does no harm.
        log::debug!("{problem}");
    }
    plan.actions = replanned(&plan.actions, plan.decide(scope)?, &plan.unavailable, &applied.tried);
    Ok(())
}

/// Counts a pull as failed if it has left the tag with an image for another platform.
fn refuse_other_platforms(plan: &mut Plan, wanted: &[Action]) {
    let orders: Vec<_> = wanted.iter().filter_map(|action| orders::own(plan, action)).collect();
    for order in orders {
        let fact = plan.observation.observed.images.get(&order.reference);
        if fact.is_some_and(|fact| fact.lacks.contains(&order.platform)) {
            let why = "the image is made for another one";
            plan.unavailable.entry(order.reference.clone()).or_insert(order.other_platform(why));
        }
    }
}

/// Selects the starts that need not wait for the pulls.
fn early_starts(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    unmoved: &Unmoved,
) -> Result<Vec<Action>, Problem> {
    if record.awaits_way_back() {
        return Ok(Vec::new());
    }
    let depends_on = plan.target.stacks.depends_on();
    let mut early = before_pull(&plan.actions, &depends_on, unmoved, plan.target.effective());
    early.retain(|action| action.starts_again() || !involves_others(plan, action));
    let after_snapshot = snapshot_need::due(scope, plan, &early);
    early.retain(|action| {
        !after_snapshot.contains(&action.key()) && !revival::is_held(record, action)
    });
    if scope.service.lease.is_some() {
        early.retain(|action| !lease::concerns_fleet(plan, record, action));
    }
    let impossible = checks::impossible(scope, plan, &early, &[])?;
    let blocked = impossible.into_keys().collect();
    let delayed = backoff::delayed_services(scope, plan, record, &early, &blocked);
    early.retain(|a| !blocked.contains(&a.key()) && !delayed.contains_key(&a.key()));
    Ok(early)
}

/// Returns true if a network of the action's project is recreated, or if the new container takes
/// over data. Both involve other containers, so they wait until all images are here.
fn involves_others(plan: &Plan, action: &Action) -> bool {
    let Plan { target, observation, .. } = plan;
    let key = action.key();
    let definition = declared(&target.effective_stacks().list, &key);
    networks::changes(&target.desired, &observation.record, &action.project)
        || definition.is_some_and(|(stack, definition)| {
            !new_data(&key, stack, definition, observation).is_empty()
        })
}

/// Records the pulls whose time limits the next one: `pull_policy` has a period, or the pull did
/// not bring the digest that the registry had named.
fn record_pull_times(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &mut Record,
    wanted: &[Action],
) -> Result<(), Problem> {
    for action in wanted {
        let Some(name) = action.image.declared.as_ref() else { continue };
        if !plan.unavailable.contains_key(name) {
            let desired = plan.target.desired.service(&action.key());
            let fetch = desired.map(|service| service.policy.fetch).unwrap_or_default();
            record_pull_time(scope, plan, record, name, fetch)?;
        }
    }
    Ok(())
}

/// Records one pull as [`record_pull_times`] does, and returns its image.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn record_pull_time(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &mut Record,
    name: &str,
    fetch: Fetch,
) -> Result<Option<Image>, Problem> {
    let Ok(reference) = Reference::parse(name) else { return Ok(None) };
    let Some(local) = scope.cx.clients.engine()?.image(&reference)? else { return Ok(None) };
    let has_own_digest = !local.repo_digests.is_empty();
    if !has_own_digest || local.unproven_digest().is_some() {
        record.images.from_registry.insert(local.id.0.clone());
    }
    let remote = plan.observation.observed.images.get(name).and_then(|fact| fact.meant.clone());
    let withheld = remote.filter(|digest| has_own_digest && !local.repo_digests.contains(digest));
    if withheld.is_some() {
        log::info!("the pull of {name} did not bring the image that the registry lists");
    }
    if matches!(fetch, Fetch::Every(_)) || withheld.is_some() {
        record.images.record_pull(name, local.id.as_str(), withheld, scope.now());
    } else {
        record.images.fetched.remove(name);
    }
    Ok(Some(local))
}
