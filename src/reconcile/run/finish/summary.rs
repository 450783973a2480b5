//! Writes the report of a run, from which its output, its history and its notices are made.
//!
//! `begin` starts the report once the stacks are resolved. `finish` is the clean-up step at the end
//! of the run: it runs `clean_script`, gives the lease slot back, and enters the result. The module
//! also collects findings that lead to no action, such as a registry that could not be asked.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};

use super::{dependents, failures, slot_return, wait_report};
use crate::observe::Observation;
use crate::observe::health::examination::as_listed;
use crate::preflight::exposure::Exposure;
use crate::report::{Baseline, Condition, Outcome, Remarks, ServiceReport, WaitReport};
use crate::run::admit::{blocked, succession};
use crate::run::applied::Applied;
use crate::run::change::{host_files, ordered};
use crate::run::images::skipped_updates;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::run::sites;
use crate::run::snapshots::data_report;
use crate::run::targets::files::{encrypted_env, encrypted_files};
use crate::run::targets::{Target, settings};
use crate::run::verify::own_url;
use crate::scripts::Scripts;
use crate::verify::Verdict;
use renew_base::maps::IntoMap;
use renew_base::problem::{Cause, Problem, SET_VARIABLES};
use renew_clients::docker::engine::Container;
use renew_clients::docker::reference::is_same_name;
use renew_core::decide::answers::Health;
use renew_core::decide::plan::{self, ContainerFact, Definition, Registry, ServiceKey};
use renew_core::state::{OrderStage, Record};
use renew_stacks::stack::builds::Sources;
use renew_stacks::stack::ignored_keys::misreadings;
use renew_stacks::stack::own;

/// Begins the report with the findings of the resolve step. A rollback does not repeat them.
pub fn begin(scope: RunScope<'_>, target: &Target, record: &Record) -> ServiceReport {
    let mut report = ServiceReport::new(scope.name());
    if scope.is_rollback() {
        return report;
    }
    // If the target does not resolve, the stacks are those of an earlier commit, and their values
    // say nothing about the target.
    if target.stacks.resolve_error.is_none() {
        warn_of_values(scope, target, &mut report);
    }
    report.notes.extend(settings::note(scope, record));
    // Note each `per_service` entry that names no compose service of the stacks.
    for name in scope.service.per_service.keys().filter(|name| !target.stacks.declares(name)) {
        report.notes.push(settings::unknown_name(name));
    }
    // For each image that renew builds, note the inputs whose changes it cannot detect.
    for (_, source) in Sources::of(&target.stacks, scope.service).own() {
        for what in &source.recipe.unfollowed {
            report
                .notes
                .push(format!("{} is not built again for a change of {what}", source.key.service));
        }
    }
    if !scope.is_preview() {
        report.baseline = baseline(scope, target, record);
    }
    report
}

/// Finds the compose services with a container that no run has made, and that has another definition
/// or names another image than the release. Each comes with the image reference of that container.
pub fn changed_by_hand(observation: &Observation) -> BTreeMap<ServiceKey, String> {
    let Observation { record, containers, observed, .. } = observation;
    let is_by_hand = |container: &&Container| {
        let key = container.key();
        let Some(recorded) = record.service(&key) else { return false };
        let is_foreign =
            |it: &ContainerFact| it.id == container.id.0 && it.definition == Definition::Foreign;
        let has_other_image = container.image_id.0 != recorded.image_id
            && !is_same_name(&container.image_ref, &recorded.image);
        !recorded.containers.contains(&container.id.0)
            && record.attempt(&key).is_none()
            && record.last_quarantine(&key).is_none_or(|it| {
                it.target.image_id != container.image_id.0
                    || it.target.image_id == recorded.image_id
            })
            && (has_other_image || observed.containers.iter().any(is_foreign))
    };
    containers.iter().filter(is_by_hand).map(|it| (it.key(), it.image_ref.clone())).collect()
}

/// Finds the references whose local image is the one that their registry has.
pub fn same_as_registry(observation: &Observation) -> BTreeSet<String> {
    let images = observation.observed.images.iter();
    images
        .filter(|(_, fact)| fact.registry == Registry::Same)
        .map(|(name, _)| name.clone())
        .collect()
}

/// Warns of variables that nothing sets, and of values that are still encrypted.
fn warn_of_values(scope: RunScope<'_>, target: &Target, report: &mut ServiceReport) {
    for (project, names) in target.stacks.unset_variables() {
        if !scope.cx.config.acknowledges(Some(scope.service), &Cause::UnsetVariable) {
            let message = format!("{project}: nothing sets {}", names.join(", "));
            let problem = Problem::setup(Cause::UnsetVariable, message, SET_VARIABLES);
            report.warn(encrypted_env::explain(scope, problem));
        }
    }
    for problem in target.stacks.list.iter().filter_map(|stack| stack.encrypted()) {
        report.notes.push(problem.to_string());
        report.warnings.push(problem);
    }
}

/// Runs `clean_script` if it is due, and completes the report.
///
/// # Errors
/// Fails with the error of `result` if nothing was tried, and in a rollback.
pub fn finish(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    applied: &Applied,
    result: &mut Result<Outcome, Problem>,
    report: &mut ServiceReport,
) -> Result<(), Problem> {
    // Queue the services that share a namespace or volumes with a replaced container, and report on
    // a rollback by hand and on snapshots.
    dependents::queue_repairs(scope, plan, applied);
    ordered::report(scope, record, result, report);
    let outcome = *result.as_ref().unwrap_or(&Outcome::Failed);
    data_report::add(scope, plan, record, applied, outcome, report);
    applied.site_warnings.iter().for_each(|warning| report.warn(warning.clone()));
    if !scope.is_rollback() && outcome != Outcome::RolledBack {
        applied.site_news.iter().for_each(|news| report.warn(news.clone()));
    }
    // A rollback is an inner run, and leaves the following to the run that has started it.
    if !scope.is_rollback() {
        // If this stack was to replace one that has left git, give the old one a run to come back.
        if outcome == Outcome::RolledBack || outcome == Outcome::Failed && !applied.tried.is_empty()
        {
            succession::recall_predecessors(scope, record);
        }
        enter_observed(scope, plan, report);
        warn_of_stacks(scope, plan, report);
        // The status shows these warnings. `begin` has already put the same into the notes.
        report.warnings.extend(settings::misspelt_names(scope, &plan.target.stacks));
        // A good verdict without an action completes the change of an interrupted run.
        let verified_any = applied.open.is_empty()
            && applied.verdicts.values().any(|verdict| *verdict == Verdict::Good);
        // `clean_script` is due if `pre_script` has run and agreed, or the run has worked on a
        // change.
        if applied.script_agreed || verified_any || !applied.tried.is_empty() {
            let scripts = Scripts::new(scope.cx, scope.service, &applied.previous_commit);
            report.notes.extend(scripts.after(&plan.target.stacks, &applied.tried, outcome));
        }
        if outcome != Outcome::RolledBack {
            sites::warn_of_routers(scope, plan, &applied.tried, report);
        }
        for note in own_url::notes(scope, plan, applied).unwrap_or_default() {
            log::warn!("{}: {note}", scope.name());
            report.notes.push(note);
        }
        // A run that heals during a build leaves the lease slot alone. Only the run that builds can
        // tell whether the change for which the slot was taken has ended.
        if !scope.is_beside_build()
            && let Err(problem) = slot_return::settle(scope, plan, applied, result)
        {
            report.notes.push(format!("the lease slot may still be taken: {problem}"));
        }
    }
    // A run that has acted still needs its report, so the error goes into that.
    if let Err(problem) = result.clone() {
        if scope.is_rollback() || applied.tried.is_empty() {
            return Err(problem);
        }
        report.error = Some(problem);
    }
    if let Some(condition) = &mut report.condition {
        condition.failures = failures::find(scope, plan, record, applied, report.error.as_ref());
    }
    if let Some(waits) = &mut report.wait_report {
        let approval_id = waits.approval_id.take();
        *waits = WaitReport { approval_id, ..wait_report::after_run(scope, plan, record, applied) };
        report.notes.extend(waits.notes(scope.name(), &plan.actions));
    }
    if !scope.is_rollback() {
        host_files::add_to_failure(outcome, report);
    }
    report.result = Some(outcome);
    report.gate = plan.gate(scope).decision();
    report.actions.clone_from(&plan.actions);
    // Reword the planned actions so that they say why they were not carried out.
    blocked::mark(&mut report.actions, &applied.blocked);
    mark_unbuilt(plan, report);
    skipped_updates::mark(scope, plan, report);
    report.tried.clone_from(&applied.tried);
    // Changes that this run has only judged count as its own: those of an earlier run
    // (`concluded`), and those that somebody has made by hand.
    report.tried.extend(applied.concluded().cloned());
    for action in applied.by_hand.iter().filter(|action| !applied.open.contains(&action.key())) {
        report.notes.push(format!("{} was {}", action.compose_service, action.detail));
        report.tried.retain(|tried| tried.key() != action.key());
        report.tried.push(action.clone());
    }
    report.evidence.extend_from_slice(&applied.evidence);
    Ok(())
}

/// Adds the warnings that hold from run to run, and that the status shows too.
pub fn warn_of_stacks(scope: RunScope<'_>, plan: &Plan, report: &mut ServiceReport) {
    let Plan { target, observation, .. } = plan;
    let encrypted =
        encrypted_files::warnings(scope, &target.stacks, &target.desired, &observation.containers);
    let own_stack_warning = own::warning(scope.cx.config, scope.service, &target.stacks);
    // Find what containers will not get as the compose files intend, such as keys that compose
    // ignores.
    let misread = target.stacks.list.iter().flat_map(misreadings);
    let misread =
        misread.filter(|it| !scope.cx.config.acknowledges(Some(scope.service), &it.cause));
    for warning in misread
        .chain(encrypted)
        .chain(settings::warnings(scope, &target.stacks))
        .chain(own_stack_warning)
        // The warning of the check for changes that need approval.
        .chain(target.question.warning.clone())
    {
        report.notes.push(warning.to_string());
        report.warnings.push(warning);
    }
}

/// Says in the actions of a report which images a person has to build again.
pub fn mark_unbuilt(plan: &Plan, report: &mut ServiceReport) {
    let (desired, observed) = (&plan.target.desired, &plan.observation.observed);
    report.unbuilt = plan::mark_unbuilt(&mut report.actions, desired, observed);
}

/// Fills in the parts of a report that only a run which has observed can have.
fn enter_observed(scope: RunScope<'_>, plan: &Plan, report: &mut ServiceReport) {
    let Observation { record, containers, .. } = &plan.observation;
    let has_unhealthy = containers.iter().any(|it| as_listed(record, it) == Health::Unhealthy);
    let has_stops = !record.stops().is_empty();
    let approval_id = record.approvals.request.as_ref().map(|it| it.id.clone());
    report.remarks = Some(remarks(scope, plan));
    report.condition = Some(Condition { has_unhealthy, has_stops, ..Condition::default() });
    report.wait_report = Some(WaitReport { approval_id, ..WaitReport::default() });
}

/// Collects the findings that lead to no action.
pub fn remarks(scope: RunScope<'_>, plan: &Plan) -> Remarks {
    let mut remarks = Remarks::default();
    // List the images whose registry could not be asked.
    for (name, image) in &plan.observation.observed.images {
        // With the containerd image store, the failed lookup may be that of the image's own digest
        // and not that of its name.
        let mut asked = [name].into_iter().chain(&image.digests);
        // A base image that is not on this host is not reported. renew may have misread the
        // Dockerfile, and otherwise the build reports the failure.
        let is_used = image.local_id.is_some()
            || plan.actions.iter().any(|it| it.image.declared.as_ref() == Some(name));
        if matches!(image.registry, Registry::Unknown(_))
            && is_used
            && let Some(failure) = asked.find_map(|it| scope.cx.clients.lookup_failure(it))
        {
            remarks.unasked.push((name.clone(), failure));
        }
    }
    // List the compose services that run although their profile is off. The model has only the
    // active ones, whereas `resolved.services` has all.
    for stack in &plan.target.stacks.list {
        for name in &stack.resolved.services {
            let key = ServiceKey::new(stack.project(), name);
            // Another stack, or another service, may have the profile on.
            if stack.model().service(name).is_none()
                && plan.target.desired.service(&key).is_none()
                && plan.is_running(&key)
                && !plan.target.desired.switched_off.contains(&key)
                && !belongs_to_another_service(scope, &key)
            {
                remarks.inactive.insert(key);
            }
        }
    }
    remarks.exposures = plan.target.exposures.iter().map(Exposure::warning).collect();
    remarks
}

/// Returns true if another service has the compose service in its record, or a service of this pass
/// declares it in an active profile.
fn belongs_to_another_service(scope: RunScope<'_>, key: &ServiceKey) -> bool {
    scope.cx.worktree.ownership().recorded_owners(key).iter().any(|owner| owner != scope.name())
        || scope.cx.shared_projects.is_claimed(key)
}

/// Notes the starting point of the run, from which the history later explains its changes.
fn baseline(scope: RunScope<'_>, target: &Target, record: &Record) -> Baseline {
    // The run keeps to the commit of the release if the target does not resolve, or a rollback by
    // hand holds the service.
    let stays = target.stacks.resolve_error.is_some() || record.hold.is_some();
    let mut baseline = Baseline {
        from: if record.is_release() { record.commit.clone() } else { String::new() },
        commit: if stays { record.commit.clone() } else { scope.cx.target.id.clone() },
        used: target.stacks.paths(),
        ..Baseline::default()
    };
    // The sources of built images count as used paths too.
    let recipes = target.stacks.list.iter().flat_map(|stack| stack.resolved.recipes.values());
    baseline.used.extend(recipes.flat_map(|recipe| recipe.paths.values().cloned()));
    for (project, recorded) in &record.projects {
        for (name, service) in &recorded.services {
            let key = ServiceKey::new(project, name);
            // A compose service without replicas counts as grown, because its wait may end later in
            // this run, and any container is then an addition.
            let replicas = target.effective().service(&key).map_or(0, |new| new.replicas);
            let has_grown = service.replicas == 0 || replicas > service.replicas;
            // A one-shot whose container a restore of data has removed is added anew as well, and so
            // is a container that a killed change has removed.
            let is_changing =
                record.attempt(&key).is_some_and(|it| it.goal.declared() != service.declared());
            if has_grown || is_changing || record.data.is_undone(&key, service) {
                baseline.grown.insert(key.clone());
            }
            // A rollback does not run a finished one-shot again, so its container may still have
            // the image that failed at another commit. So does one that has gone forward again.
            let failed = record
                .last_quarantine(&key)
                .filter(|it| it.commit != baseline.commit)
                .filter(|it| service.completed || it.target.image != service.image)
                .map(|it| &it.target);
            baseline.left_by_failure.extend(failed.map(|it| (key.clone(), it.image_id.clone())));
            baseline.images.insert(key, service.image.clone());
        }
    }
    // For a rollback by hand (an order), note the images that it goes back from.
    if record.order.is_some() {
        let before = record.before_order(OrderStage::Open);
        baseline.images_before_rollback =
            before.services().map(|(key, it)| (key, it.image.clone())).into_map();
    }
    // List the files that compose has read and git does not have. Those that were written since the
    // release, like an edited env file, can explain a change that no commit explains.
    let untracked = target.stacks.list.iter().flat_map(|stack| &stack.resolved.untracked);
    let env_file = scope.service.env_file.as_ref();
    for path in untracked.map(|(path, _)| path).chain(env_file) {
        let Ok(meta) = path.metadata() else { continue };
        let shown = path.strip_prefix(scope.top()).unwrap_or(path).display().to_string();
        let written = meta.modified().ok().map(DateTime::<Utc>::from);
        if meta.is_file() && record.at.is_some() && written > record.at {
            baseline.edited.push(shown.clone());
        }
        if Some(path) != env_file {
            baseline.untracked.push(shown);
        }
    }
    baseline
}
