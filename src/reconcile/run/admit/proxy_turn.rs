//! Lets the changes of a proxy and of its apps take turns. Changes no container.
//!
//! Suppose that one commit bumps the images of Traefik and of `shop`, and that the site of `shop` falls
//! silent. If both changed at once, each would excuse the other, and the bad one would stay. So one
//! waits for the verdict of the other. Apps never wait for each other, and they may go ahead while the
//! proxy waits, so a round takes at most one verification longer. A login takes its turn as the proxy
//! does, also with the proxy.
//!
//! That is only for changes of nothing but pulled images. Other changes may need each other, as a new
//! port and its new upstream do, and the first one would be rolled back for want of the second.
//!
//! A run publishes its turn with its progress (`RunningChange`), so a turn holds across processes, and
//! ends with the run at the latest.

use std::time::Duration;

use chrono::{DateTime, Utc};

use super::handover::postpone;
use crate::report::STEP_LOG;
use crate::run::applied::Applied;
use crate::run::behind::behind;
use crate::run::images::builds;
use crate::run::pause;
use crate::run::plan::Plan;
use crate::run::scope::{LockedRecord, RunScope};
use crate::run::sites::{self, changed_by, changed_proxies, logins, of_others_where, others};
use crate::run::targets::{Target, difference};
use crate::sites::are_checked;
use crate::sites::changes::is_changing;
use crate::sites::named;
use crate::sites::proxies::Proxies;
use crate::verify::{POLL_INTERVAL, poll_again};
use renew_base::problem::Problem;
use renew_clients::connections::tracker::Doing;
use renew_clients::wait::Resumable;
use renew_core::decide::answers::Phase;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{Action, ServiceKey};
use renew_core::decide::quarantine::Difference;
use renew_core::state::Record;
use renew_core::state::runs::running_change::{ProxyTurn, RunningChange};

/// How long past its timeout a run waits for a verdict that is about to come. A bad change is found
/// out only after a `verify.timeout` of its own, with a restart and a last request on top.
const VERDICT_GRACE: Duration = Duration::from_secs(15);

/// The most timeouts that a run waits in all. A change that goes back needs one for each of its start,
/// its verdict and its rollback.
const TIMEOUTS_MAX: u32 = 3;

/// The wait of a run for its turn.
pub struct TurnWait {
    turn: ProxyTurn,
    /// False if the containers have changed already, or go back.
    may_wait: bool,
    /// The time since which the run waits, once it does.
    since: Option<DateTime<Utc>>,
}

impl TurnWait {
    /// Returns `None` if the change of a plan takes no turn, or has it already.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn begin(
        scope: RunScope<'_>,
        plan: &Plan,
        record: &Record,
    ) -> Result<Option<TurnWait>, Problem> {
        let has_turn = scope.cx.clients.tracker.borrow().as_ref().is_some_and(|it| it.has_turn());
        if scope.is_inner() || has_turn || !are_checked(scope.service) {
            return Ok(None);
        }
        let undone =
            Keys::from_iter(plan.actions.iter().filter(|it| plan.undoes(it)).map(Action::key));
        let begun = &undone | &plan.observation.unverified;
        let changed = &changed_by(plan, record, &plan.actions) - &plan.vetoed(&plan.actions);
        let turn = turn_of(scope, plan, record, &(&changed | &begun))?;
        let may_wait = begun.is_empty() && !is_changing(record) && !sites::is_ordered(record);
        Ok((turn != ProxyTurn::default()).then_some(TurnWait { turn, may_wait, since: None }))
    }

    /// Returns true once the run has had to wait.
    pub fn has_waited(&self) -> bool {
        self.since.is_some()
    }

    /// Waits for the turn. After a wait the plan is made anew.
    ///
    /// # Errors
    /// Fails as interrupted if the run is postponed.
    pub fn advance(
        &mut self,
        scope: RunScope<'_>,
        plan: &mut Plan,
        record: &mut LockedRecord<'_>,
        applied: &mut Applied,
    ) -> Resumable<()> {
        let (clients, name) = (scope.cx.clients, scope.name());
        // A pause ends the wait, and so frees the service for other commands.
        self.may_wait &= pause::paused(scope.cx, scope.service)?.is_none();
        let Some((other, change)) = self.take(scope)? else {
            if self.has_waited() {
                builds::replan(RunScope { is_in_window: true, ..scope }, plan, record, applied)?;
                plan.revise(scope, &applied.tried)?;
            }
            return Ok(());
        };
        // The run that finishes a killed change may be lined up behind this one.
        if !change.by.is_alive() && scope.cx.queue.may_yield_to(name, other) {
            return Err(postpone(scope).into());
        }
        if !self.has_waited() {
            log::info!(target: STEP_LOG, "{name}: wait for the change of {other}");
            self.since = Some(scope.now());
            // A run that heals meanwhile goes on from the stored record.
            record.store()?;
        }
        clients.show(Doing::new(Phase::Checking, format!("that the change of {other} has ended")));
        Err(poll_again(clients, POLL_INTERVAL))
    }

    /// Takes the turn, or returns the change that has it, with the name of its service.
    fn take<'a>(&self, scope: RunScope<'a>) -> Result<Option<(&'a str, RunningChange)>, Problem> {
        let clients = scope.cx.clients;
        // Of two runs that look at the same time, one must see the other.
        let _lock = scope.cx.state.lock_sites()?;
        let names = others::all(scope).map(|other| other.name.as_str()).filter(|_| self.may_wait);
        let mut changes = names
            .filter_map(|name| Some((name, RunningChange::last_posted(&scope.cx.state, name)?)));
        let holder = changes.find(|(other, change)| self.is_kept_waiting_by(scope, other, change));
        if holder.is_none() {
            clients.show(Doing::new(Phase::Checking, "the change"));
            set(scope, Some(self.turn.clone()));
        }
        Ok(holder)
    }

    fn is_kept_waiting_by(&self, scope: RunScope<'_>, other: &str, change: &RunningChange) -> bool {
        let cx = scope.cx;
        let would_overlap = change.turn.as_ref().is_some_and(|theirs| {
            self.turn.is_in_front_of(other, theirs)
                || theirs.is_in_front_of(scope.name(), &self.turn)
                || !self.turn.serves.is_disjoint(&theirs.serves)
        });
        // A killed change keeps its turn if a run is about to finish it.
        let is_resumed = || {
            let may_run = cx.clients.doorbell.is_some() && !cx.queue.has_run(other)
                || cx.queue.may_yield_to(scope.name(), other);
            may_run && cx.state.record(other).is_ok_and(|record| is_changing(&record))
        };
        let (now, timeout) = (scope.now(), scope.service.verify.timeout);
        would_overlap
            && (change.by.is_alive() || is_resumed())
            && self
                .since
                .is_none_or(|since| (since..deadline(since, timeout, change)).contains(&now))
    }
}

/// Ends the turn of a run, if it has one.
pub fn end(scope: RunScope<'_>) {
    if !scope.is_inner() {
        set(scope, None);
    }
}

fn set(scope: RunScope<'_>, turn: Option<ProxyTurn>) {
    if let Some(tracker) = &mut *scope.cx.clients.tracker.borrow_mut() {
        tracker.set_turn(turn);
    }
}

/// The time at which a run that waits `since` then for a `change` goes ahead all the same. The
/// `timeout` begins anew with each step of that change, or it would end just before the verdict on a
/// bad one.
fn deadline(since: DateTime<Utc>, timeout: Duration, change: &RunningChange) -> DateTime<Utc> {
    let step_began = change.steps.last().map_or(since, |step| step.since.max(since));
    let due = step_began + timeout;
    let is_verdict_near = change.until.is_some_and(|until| until <= due + VERDICT_GRACE);
    let due = if is_verdict_near { due + VERDICT_GRACE } else { due };
    due.min(since + timeout * TIMEOUTS_MAX + VERDICT_GRACE)
}

/// Finds the part that a change of these compose services has.
fn turn_of(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    changed: &Keys,
) -> Result<ProxyTurn, Problem> {
    let gets_only_images = |keys: &Keys| {
        !keys.is_empty() && keys.iter().all(|key| gets_only_image(scope, plan, record, key))
    };
    let has_sites = are_checked(scope.service)
        && gets_only_images(changed)
        && !named::of_release(record).is_empty();
    let mut turn = ProxyTurn { has_sites, ..ProxyTurn::default() };
    if changed.is_empty() {
        return Ok(turn);
    }
    let takes_turns =
        |front: &ServiceKey| gets_only_images(&(&behind(plan, [front.clone()]) & changed));
    let mut proxies = changed_proxies(plan, changed);
    proxies.retain(takes_turns);
    let logins = logins::released(scope, record);
    let mut changed_logins = logins.within(scope.name());
    changed_logins.retain(takes_turns);
    let is_in_front = !proxies.is_empty() || !changed_logins.is_empty();
    let sites = if is_in_front { of_others_where(scope, |_| true) } else { Vec::new() };
    if sites.is_empty() {
        return Ok(turn);
    }
    let found = Proxies::find(scope.cx.clients, sites.iter().map(|(_, named)| named), [])?;
    for (service, named) in sites {
        let endpoints = found.endpoints_for(&named, None);
        // A proxy that is down has no ports.
        if endpoints.is_empty() && !proxies.is_empty()
            || endpoints.iter().any(|endpoint| proxies.contains(&endpoint.proxy.key()))
            || logins::guards(&logins, &changed_logins, &named)
        {
            turn.serves.insert(service);
        }
    }
    Ok(turn)
}

/// Returns true if git declares a compose service as its release has it, apart from a pulled image.
fn gets_only_image(scope: RunScope<'_>, plan: &Plan, record: &Record, key: &ServiceKey) -> bool {
    let Target { stacks, desired, .. } = &plan.target;
    record.service(key).zip(desired.service(key)).is_some_and(|(recorded, new)| {
        let image = plan.observation.observed.images.get(&new.image);
        image.is_none_or(|image| image.build.is_none())
            && difference::of(scope, stacks, key, recorded, new) == Difference::Nothing
    })
}
