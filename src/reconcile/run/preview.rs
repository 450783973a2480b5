//! The dry run behind `renew plan`. It takes the same steps as a sync up to and including the
//! checks, but assumes that builds and pulls succeed, and changes nothing. A sync uses it too, to
//! predict what the run of another service will do, as when one is to take over a port from the
//! other.

use std::sync::Arc;

use super::admit::{Admission, Course, blocked, way_back};
use super::change::{extra_networks, host_files, overlap};
use super::finish::summary;
use super::images::{builds, old_images, pull, skipped_updates};
use super::opening::{self, Opening};
use super::pause;
use super::plan::Plan;
use super::rollback::probation;
use super::scope::RunScope;
use super::sites::{self, overtaking};
use super::snapshots::forecast;
use super::targets::{Target, settings, unmounted};
use crate::context::Context;
use crate::context::fix_search::WantedFix;
use crate::handover::exchange::PredictedRun;
use crate::images::images_to_pull;
use crate::report::ServiceReport;
use renew_base::problem::{Cause, Problem};
use renew_base::secrets;
use renew_clients::wait::Halt;
use renew_core::config::Service;
use renew_core::config::checks::risks::MOUNT_LESS;
use renew_core::decide::next_command::NextCommand;
use renew_core::decide::plan::{Reason, RefusalKind, refusals};
use renew_core::decide::plan::{ServiceKey, Step};
use renew_core::state::{CopyStage, Record, RollbackOrder};
use renew_stacks::source::worktree::Moving;
use renew_stacks::stack::secrets::of_service;

/// Returns the report of what a run would do, and the images that it would pull.
pub fn preview(scope: RunScope<'_>) -> (ServiceReport, Vec<String>) {
    // Register the configured secrets, so that they are masked in the report.
    let _secrets = secrets::SecretScope::open();
    secrets::know(of_service(scope.service));
    let report = match try_preview(scope) {
        Ok((report, _)) => report,
        Err(problem) => ServiceReport::stopped(scope.name(), problem),
    };
    let pulled = images_to_pull(&report.actions).into_iter().cloned().collect();
    // A dry run has no result, such as "changed" or "failed".
    (ServiceReport { result: None, ..report }.without_secrets(), pulled)
}

/// Predicts what the run of `service` will do, for another service that needs to know, as when it
/// is to take over a port. If the dry run fails, the prediction has no actions.
pub fn predict_run(cx: &Context<'_>, service: &Service) -> PredictedRun {
    match try_preview(RunScope::preview(cx, service)) {
        Ok((report, plan)) => {
            let made = plan.map(|it| it.target.effective_stacks().list.clone()).unwrap_or_default();
            PredictedRun { actions: report.actions, effective_stacks: made }
        }
        Err(problem) => {
            log::debug!("{}: {problem}", service.name.as_str());
            PredictedRun::default()
        }
    }
}

/// Returns true if a dry run shows that its commit is the `wanted` fix.
pub fn is_fix(scope: RunScope<'_>, wanted: &WantedFix) -> bool {
    let _secrets = secrets::SecretScope::open();
    secrets::know(of_service(scope.service));
    matches!(try_preview(scope), Ok((report, Some(plan))) if overtaking::is_fix(wanted, &plan, &report))
}

/// Returns the target (the state to reach) and the record (the service's state file) as a run has
/// them after it has resolved its compose files. Nothing is planned.
pub fn resolve_only(scope: RunScope<'_>) -> Result<(Target, Record), Problem> {
    let mut record = scope.load_record()?;
    let recorded = settings::recorded(scope, &record);
    let scope = scope.with(&recorded);
    // A recent change that has failed since sets the record back to the earlier release.
    probation::review(scope, &mut record)?;
    Ok((Target::resolve(scope, &mut record)?, record))
}

/// Describes the databases in containers that an `order` to roll back would delete, and the searches
/// for them that have failed.
pub fn losses_by_order(scope: RunScope<'_>, order: RollbackOrder) -> Result<Vec<String>, Problem> {
    secrets::know(of_service(scope.service));
    let mut record = Record { order: Some(order), ..scope.load_record()? };
    let recorded = settings::recorded(scope, &record);
    let opened = opening::open(scope.with(&recorded), &mut record, predict_run);
    let Opening { plan, .. } = opened.map_err(problem_of)?;
    let scope = scope.with(&plan.target.service);
    // These are the actions before the gate, which only puts some of them off.
    let actions = plan.target.actions(&plan.observation);
    let restore = way_back::RestorePlan::of(scope, &plan, &record)?;
    let removed = restore.map(|restore| restore.removed).unwrap_or_default();
    let mut deleted = Vec::from_iter(&plan.observation.containers);
    deleted.retain(|it| unmounted::deletes(&actions, it) || removed.contains(&it.key()));
    unmounted::losses_in(scope, &record, &deleted)
}

/// Returns the report of a dry run, and its plan unless the service is paused.
fn try_preview(scope: RunScope<'_>) -> Result<(ServiceReport, Option<Plan>), Problem> {
    let RunScope { cx, service, .. } = scope;
    if let Some(report) = pause::paused(cx, service)? {
        return Ok((report, None));
    }
    let mut record = scope.load_record()?;
    let recorded = settings::recorded(scope, &record);
    let scope = scope.with(&recorded);
    // Make the first plan under the settings of the last run. From then on use those of the target,
    // which include the `x-renew` settings of its compose files.
    let opened = opening::open(scope, &mut record, predict_run);
    let Opening { mut plan, mut applied, mut report } = opened.map_err(problem_of)?;
    let service = Arc::clone(&plan.target.service);
    let scope = scope.with(&service);
    let notes = &mut report.notes;
    // Block the builds and pulls that are known to fail, and plan as if the others were done.
    notes.extend(builds::foresee(scope, &mut plan));
    pull::foresee(scope, &mut plan, &record)?;
    // Run the same checks as a sync.
    let course =
        Admission::default().advance(scope, &mut plan, &record, &mut applied, notes, predict_run);
    // If the run would go on, name the data that it would first restore from a snapshot.
    match course.map_err(problem_of)? {
        Course::NoWayBack | Course::PullAgain(_) => {}
        Course::Ahead | Course::Restore(_) => {
            let copies = way_back::due(&record).chain(record.data.at(CopyStage::Restoring));
            notes.extend(copies.map(|copy| format!("{} goes back to its copy first", copy.of)));
        }
    }
    for action in &applied.by_hand {
        notes.push(format!("{} was {}; a sync verifies it", action.compose_service, action.detail));
    }
    // A refused change can be accepted by a commit that lists its ID. That ID is tied to the
    // present release, so it expires if this plan deploys another change.
    if let Some(request) = &record.consent.request {
        let may_expire = request.file.is_some() && plan.actions.iter().any(|it| it.follows());
        let caveat =
            if may_expire { "; once the other changes have run, the ID is another" } else { "" };
        notes.push(request.advice_below(scope.name(), &plan.actions) + caveat);
    }
    // Whether this host would get its turn among the hosts that share a lease.
    report.lease = applied.slot;

    // Mark the actions that cannot be taken, given the files that could not be updated.
    let blocked = blocked::to_report(&plan, &blocked::expected_unmoved(scope, &plan)?, &[]);
    blocked::mark(&mut plan.actions, &blocked);
    // A compose service that only waits for another change (`NotReached`) has no remedy of its own,
    // so it is not listed as an obstacle.
    report.obstacles = blocked.into_values().filter(|it| it.cause != Cause::NotReached).collect();
    report.error = plan.vetoes.error().cloned();
    // No user sees the report of a dry run that only predicts for another service. Any other dry
    // run tells the previews of later services which containers would be replaced.
    let is_for_other_service = cx.previews_partner.get();
    if !is_for_other_service {
        let replaced = plan.actions.iter().filter(|action| action.step == Step::Recreate);
        cx.add_replaced(replaced.flat_map(|action| plan.observation.ids_of(&action.key())));
    }
    add_course(scope, &mut plan, &record, &mut report)?;
    add_notes(scope, &plan, &mut report);
    report.gate = plan.gate(scope).decision();
    report.actions.clone_from(&plan.actions);
    if !is_for_other_service {
        // Point out the images that a person has to build, and the updates that are skipped.
        summary::mark_unbuilt(&plan, &mut report);
        skipped_updates::mark(scope, &plan, &mut report);
    }
    Ok((report, Some(plan)))
}

/// Turns a halt into a problem. No step of a preview waits, so anything but a failure counts as an
/// interruption.
fn problem_of(halt: Halt) -> Problem {
    match halt {
        Halt::Failed(problem) => problem,
        Halt::Wait(_) | Halt::Repeat(_) => Problem::interrupted(),
    }
}

/// Adds notes on old and new containers that would overlap, on networks, snapshots and sites, and on the
/// images for a rollback. The notes of all services stand below one table, so each begins with the
/// name of its service if there are several.
fn add_course(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &Record,
    report: &mut ServiceReport,
) -> Result<(), Problem> {
    let first = report.notes.len();
    report.notes.extend(forecast::foresee(scope, plan));
    let writers = host_files::foresee_stops(scope, plan, record)?;
    overlap::choose(scope, plan, &plan.actions, &plan.handovers, &writers, report)?;
    report.notes.extend(extra_networks::foresee(scope, plan, record)?);
    report.notes.extend(old_images::notes(scope, plan, record, &plan.actions));
    report.notes.extend(sites::foresee(scope, plan, record)?);
    if scope.cx.config.services.len() > 1 {
        report.notes[first..]
            .iter_mut()
            .for_each(|note| *note = format!("{}: {note}", scope.name()));
    }
    Ok(())
}

/// Adds warnings and notes about the setup: mounts that expose the repository to a container,
/// containers whose profile is off, paths shared with other services, and edits in the working tree
/// that the remote does not have.
fn add_notes(scope: RunScope<'_>, plan: &Plan, report: &mut ServiceReport) {
    let (worktree, stacks) = (&scope.cx.worktree, &plan.target.stacks);
    let remarks = summary::remarks(scope, plan);
    summary::warn_of_stacks(scope, plan, report);
    sites::warn_of_routers(scope, plan, &plan.actions, report);
    if !scope.cx.config.acknowledges(Some(scope.service), &Cause::ExposesRepository) {
        for warning in remarks.exposures {
            let message = format!("exposes_repository: {warning}");
            report.warn(Problem::setup(Cause::ExposesRepository, message, MOUNT_LESS));
        }
    }
    let notes = &mut report.notes;
    for ServiceKey { service: name, .. } in remarks.inactive {
        notes.push(format!(
            "{name} runs and is not active: none of its profiles is on; it is left alone"
        ));
    }
    notes.extend(coming_refusals(scope, plan));
    // Point out a `deploy.update_config.order`, which only a swarm obeys.
    notes.extend(overlap::ignored_orders(plan));

    notes.extend(worktree.shared_paths(scope.name(), stacks.paths()));
    // The notes on edits depend on which files the run would update. A veto may allow none.
    let moving = if plan.vetoes.files_may_move() { &plan.moving } else { &Moving::Nothing };
    notes.extend(worktree.local_work_notes(scope.service, &stacks.used_paths(scope.top()), moving));
}

/// Names the adopted projects whose next change will be refused, since they come from another directory.
fn coming_refusals(scope: RunScope<'_>, plan: &Plan) -> Vec<String> {
    let Plan { target, observation, actions, .. } = plan;
    let (memory, mut notes) = (target.stacks.memory(&observation.record), Vec::new());
    for refusal in refusals(&target.desired, &memory, &observation.observed) {
        let is_refused =
            actions.iter().any(|it| it.project == refusal.project && it.reason == Reason::Refused);
        if refusal.kind == RefusalKind::ProjectMismatch
            && !is_refused
            && !memory.accepted.contains(&refusal.fingerprint)
        {
            let mut what = refusal.describe();
            target.add_facts_to(&mut what);
            let accept = NextCommand::Accept.command(scope.name());
            notes.push(format!(
                "{}: its next change will be refused, as it may use files of its old folder ({what}); copy \
                 what it needs, and allow the move beforehand with {accept}",
                scope.name()
            ));
        }
    }
    notes
}
