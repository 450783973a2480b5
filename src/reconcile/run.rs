//! One run of one service. [`reconcile`] names its steps in order; each step is a child module. A
//! run is level-triggered: repeated, it does nothing.

mod applied;
mod backoff;
mod change;
mod checks;
mod comparison;
mod evidence;
mod failure;
mod fallback;
mod files;
mod handover;
mod neighbours;
mod outcome;
pub mod pause;
mod plan;
mod preview;
mod probation;
mod pull;
mod release;
mod rollback;
pub mod scope;
mod scripts;
mod settled;
mod soak;
mod summary;
pub mod target;
mod todo;
mod waits;

use std::time::Duration;

use crate::config::Service;
use crate::problem::{Problem, Trouble};
use crate::reconcile::context::Context;
use crate::reconcile::record::history;
use crate::reconcile::report::{Outcome, ServiceReport};
use crate::reconcile::stack::secrets::of_service;
use crate::secrets;
use crate::state::{Record, ServiceLock, skipped};
use crate::sys::child_record::ChildRecord;
use applied::Applied;
use checks::Checks;
use plan::Plan;
use scope::{LockedRecord, RunScope};
use scripts::Scripts;
use target::Target;
use todo::Todo;

pub use preview::{preview, resolve_only};

/// Time that the compose process of a killed run gets to end after TERM.
const LEFTOVER_TIMEOUT: Duration = Duration::from_secs(20);

/// Runs one service of a sync. The report is free of secrets.
pub fn run(cx: &Context<'_>, service: &Service) -> ServiceReport {
    let _secrets = secrets::SecretScope::open();
    secrets::know(of_service(service));
    let report = lock_and_run(cx, service);
    report
        .unwrap_or_else(|problem| ServiceReport::stopped(service.name.as_str(), problem))
        .without_secrets()
}

/// Brings a service in step with its target. The numbered steps are those of docs/reconcile.md.
fn reconcile(
    scope: RunScope<'_>,
    lock: &ServiceLock,
    record: Record,
) -> Result<ServiceReport, Problem> {
    // 1. Review probation
    let record = &mut LockedRecord::new(scope, lock, probation::review(scope, record)?);
    // 2. Resolve
    let mut target = Target::resolve(scope, record)?;
    let mut report = summary::begin(scope, &target, record);
    // 3. Observe
    let observation = settled::observe(scope, &mut target, record)?;
    let mut applied = Applied::new(&observation);
    // 4. Plan
    let mut plan = Plan::new(scope, target, observation, record)?;
    handover::yield_to_provider(scope, &plan)?;
    // 5. Pull
    pull::pull_and_replan(scope, &mut plan, record, &mut applied, &mut report)?;
    checks::fall_back_where_down(scope, &mut plan, record, &applied.tried, &mut report)?;

    let scripts = Scripts::new(scope.cx, scope.service, &record.commit);
    // A closure, so that the last step follows however these steps end.
    let mut deploy = || {
        // 6. Preflight
        let impossible = handover::negotiate(scope, &plan, &applied.tried, preview::outlook)?;
        let checks = Checks::new(scope, &plan, record, &applied.tried, impossible, &mut report);
        // 7. Ask pre_script
        applied.objection = todo::ask_pre_script(scope, &scripts, &plan, &checks, &applied)?;
        // 8. Move the files
        let moved = files::move_for(scope, &plan.target, record, &checks, &applied)?;
        let todo = Todo::select(&plan, &checks, &moved, &mut applied, &mut report);
        let mut failure = failure::cut_off_too_often(scope, record, &todo.actions);
        if failure.is_none() {
            // 9. Apply
            let witness = change::prepare(scope, &plan, &todo)?;
            let changed = change::apply(scope, &mut plan, record, todo, &mut applied, &mut report);
            // 10. Verify
            let soaked = changed.and_then(|()| soak::watch(scope, &plan, &mut applied));
            if let Err(problem) = soak::rule_out_outage(scope, record, witness, &applied, soaked) {
                report.error = Some(problem);
                return Ok(Outcome::Failed);
            }
            evidence::collect_from_failed(scope, &plan.observation, &mut applied);
            failure = failure::find(scope, &plan, record, &applied, &checks.turns);
        }
        // 11. Roll back
        if let Some(failure) = failure {
            let quarantined = rollback::quarantine(scope, &plan, record, &applied, &failure);
            let restored = reconcile(scope.for_rollback(), lock, quarantined)?;
            return Ok(rollback::conclude(&failure, restored, &mut report));
        }
        // 12. Record
        outcome::find_error(scope, &plan, record, &checks, &mut applied, &mut report)?;
        release::store(scope, &plan, record, &moved.unmoved, &applied, &mut report);
        Ok(outcome::result(&plan, record, &checks, &applied, &report))
    };
    let result = deploy();
    // 13. Clean up
    summary::finish(scope, plan, &scripts, applied, result, report)
}

/// Reconciles a service under its lock, unless it is paused, and adds the run to its history.
fn lock_and_run(cx: &Context<'_>, service: &Service) -> Result<ServiceReport, Problem> {
    let name = service.name.as_str();
    if let Some(report) = pause::paused(cx, service)? {
        return Ok(report);
    }
    pause::remove_expired(cx, service);
    let lock = take_lock(cx, service)?;
    if ChildRecord::end_leftover(&cx.state.running(name), LEFTOVER_TIMEOUT, cx.clients.clock) {
        log::warn!("{name}: stopped a process that a killed run had left behind");
    }
    let scope = RunScope::sync(cx, service, &lock);
    let began = scope.now();
    cx.clients.round.begin_run(cx.state.last_written(name), cx.clients.clock);
    let done = scope.load_record().and_then(|record| reconcile(scope, &lock, record));
    cx.clients.round.end_engine_look();
    let report = done.unwrap_or_else(|problem| ServiceReport::stopped(name, problem));
    let report = report.without_secrets();
    if cx.queue.is_postponed(name) || cx.clients.round.must_repeat() {
        return Ok(report);
    }
    history::write(cx, &lock, &report, began);
    // A stop waits until the other service of a handover has had its run.
    if !cx.queue.has_queued_partner() {
        cx.clients.stop.changed();
    }
    Ok(report)
}

/// Takes the lock of a service. Only a partner in a handover waits for it.
fn take_lock(cx: &Context<'_>, service: &Service) -> Result<ServiceLock, Problem> {
    let name = service.name.as_str();
    let timeout =
        if cx.queue.has_partner(name) { handover::PARTNER_TIMEOUT } else { Duration::ZERO };
    match cx.state.lock_within(name, timeout, (cx.clients.clock, &cx.clients.cancel)) {
        Ok(lock) => {
            skipped::clear(&cx.state, &lock);
            Ok(lock)
        }
        Err(busy) if busy.trouble == Trouble::Busy => {
            let now = cx.clients.clock.now();
            Err(skipped::record(&cx.state, name, busy, service.longest_wait(), now))
        }
        Err(problem) => Err(problem),
    }
}
