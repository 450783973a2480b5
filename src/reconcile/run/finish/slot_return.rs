//! Gives the lease slot back at the end of a run, once the change is good. Changes no container.
//!
//! Hosts that share a lease must take one of its slots before they change a service. If `web:2`
//! fails here, this host keeps its slot, which stops the other hosts from deploying the same
//! version. The journal is this host's file of the slots that it holds and the changes made under
//! them, so a later run can give the slot back.

use std::collections::BTreeSet;

use crate::report::Outcome;
use crate::run::admit::lease::{journal_key, refusal, slot};
use crate::run::applied::Applied;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::run::targets::waits;
use crate::verify::Verdict;
use renew_base::maps::IntoMap;
use renew_base::problem::Problem;
use renew_core::decide::effective_version::{Decision, Why};
use renew_core::decide::plan::{Action, Reason, ServiceKey};
use renew_core::state::Record;
use renew_core::state::leases::{self, Journal};
use renew_stacks::source::target::short;

/// The state of the changes that were made under a slot.
enum Progress {
    /// They are verified, or no longer wanted.
    Done,
    /// One is unfinished or unverified.
    Open,
    /// The change of this compose service failed, and its target is still the same.
    Failed(ServiceKey),
}

/// Gives the slot back, unless a change made under it is open or has failed. That includes the slot
/// of a run that was killed. No lease server is asked if the journal is empty, or if the server has
/// just refused a slot.
pub fn settle(
    scope: RunScope<'_>,
    plan: &Plan,
    applied: &Applied,
    end: &Result<Outcome, Problem>,
) -> Result<(), Problem> {
    let journal = leases::load(&scope.cx.state, scope.name())?;
    if journal.is_empty() || refusal(plan).is_some() {
        return Ok(());
    }
    // The lease has been taken out of the configuration, so the slot has no purpose any more.
    if scope.service.lease.is_none() {
        return slot(scope).release();
    }
    // The stored record has the results of this run and of its rollback.
    let record = scope.cx.state.record(scope.name())?;
    match progress(scope, plan, &record, applied, &journal) {
        // `journal.kept` names the failure for which the slot is being kept. A run that ends in an
        // error, as when it is stopped during its checks, has not tried the fix that the other
        // hosts wait for.
        Progress::Done if end.is_err() && journal.kept.is_some() => Ok(()),
        Progress::Done => slot(scope).release(),
        // Write the reason down at the first failure, and again after each new try.
        Progress::Failed(key) if journal.kept.is_none() || is_new_try(plan, applied, &key) => {
            let commit = short(&scope.cx.target.id);
            let why = format!("the change of {} failed at commit {commit}", key.service);
            slot(scope).keep(&why, Some(journal_key(&key)))
        }
        Progress::Failed(_) | Progress::Open => Ok(()),
    }
}

/// Judges the compose services that were changed under the slot; all of them if that is unknown.
fn progress(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    applied: &Applied,
    journal: &Journal,
) -> Progress {
    let Plan { target, observation, .. } = plan;
    let images = Some(&observation.observed.images);
    // Work out from the stored record which versions a failure holds back now, and which have ever
    // failed, including those that are due for another try.
    let waits = target.waits_in(scope, record, Some(observation));
    let decision = Decision::before_plan(&waits, &observation.observed);
    let held_back = decision.failures().into_map();
    let ever_failed = waits::of_failed(scope, record, &target.stacks, &target.desired, images);
    let mut keys: BTreeSet<ServiceKey> = plan.actions.iter().map(Action::key).collect();
    keys.retain(|key| journal.is_damaged || journal.changes.contains(&journal_key(key)));
    let mut progress = Progress::Done;
    for key in keys {
        let why_held_back = held_back.get(&key);
        if matches!(applied.verdicts.get(&key), Some(Verdict::Bad(_)))
            || matches!(why_held_back, Some(Why::Quarantine(_) | Why::Retry(_)))
        {
            return Progress::Failed(key);
        }
        // A hold, a window or a broken commit keeps the bad version from being tried here. The
        // other hosts would still take it, so the slot stays.
        let hides_failure = record.hold.is_some()
            || applied.blocked.contains_key(&key)
            || is_put_off(plan, &key) && ever_failed.contains_key(&key)
            || target.stacks.resolve_error.is_some();
        // The change also stays open if it went back with another failure, if it has begun and is
        // not known to be good (an attempt), or if its containers are unwell.
        if journal.kept.is_some() && hides_failure
            || why_held_back.is_some()
            || record.attempt(&key).is_some()
            || !applied.is_good(&key) && is_unwell(plan, record, &key)
        {
            progress = Progress::Open;
        }
    }
    progress
}

/// Returns true if the change of a compose service is deferred, as by a window, or refused, as by
/// the quorum gate.
fn is_put_off(plan: &Plan, key: &ServiceKey) -> bool {
    let mut own = plan.actions.iter().filter(|action| action.belongs_to(key));
    own.any(|action| matches!(action.reason, Reason::Deferred | Reason::Refused))
}

/// Returns true if a compose service is not healthy, or neither runs nor has done its work.
fn is_unwell(plan: &Plan, record: &Record, key: &ServiceKey) -> bool {
    let should_run = plan.target.effective().service(key).is_some_and(|it| it.replicas > 0)
        && !plan.observation.is_completed(key)
        && !record.service(key).is_some_and(|recorded| recorded.completed);
    plan.observation.lacks_health(key) || should_run && !plan.is_running(key)
}

/// Returns true if this run tried the target of a compose service, and not only healed it.
fn is_new_try(plan: &Plan, applied: &Applied, key: &ServiceKey) -> bool {
    applied.action(key).is_some_and(Action::makes) && plan.target.follows_git(key)
}
