//! The record step of a run: stores the new release, numbers it, and puts it on probation.

use std::collections::{BTreeMap, BTreeSet};

use chrono::TimeDelta;

use super::{against_git, orphans, pending, quarantine, shared_tags};
use crate::decide::effective_version::Decision;
use crate::decide::plan::{Action, ServiceKey, Step};
use crate::problem::Problem;
use crate::reconcile::images::prune::supersede;
use crate::reconcile::images::{pulled_tags, tags};
use crate::reconcile::moved_data::move_over;
use crate::reconcile::preflight::accepted::still_accepted;
use crate::reconcile::record::{Deployment, after_run, opened_files};
use crate::reconcile::report::ServiceReport;
use crate::reconcile::run::applied::Applied;
use crate::reconcile::run::backoff;
use crate::reconcile::run::change::{archive, extra_networks, ordered};
use crate::reconcile::run::comparison::Comparison;
use crate::reconcile::run::plan::Plan;
use crate::reconcile::run::ports::Ports;
use crate::reconcile::run::scope::{LockedRecord, RunScope};
use crate::reconcile::run::snapshots::data_record;
use crate::reconcile::run::targets::consent;
use crate::reconcile::run::targets::files::{shared_files, written_files};
use crate::reconcile::snapshots::delete_unused;
use crate::reconcile::verify::{Verdict, Verdicts};
use crate::stacks::stack::builds::Sources;
use crate::state::containers::departed;
use crate::state::{Probation, Record, releases};

/// Stores the record as it is after this run. An unchanged record causes no write.
pub fn store(
    scope: RunScope<'_>,
    plan: &Plan,
    old: &LockedRecord<'_>,
    (applied, decision): (&Applied, &Decision),
    report: &mut ServiceReport,
) -> Result<(), Problem> {
    let Plan { target, observation, actions, .. } = plan;
    let unmoved = &applied.unmoved;
    let deployment = Deployment {
        stacks: target.effective_stacks(),
        desired: target.effective(),
        actions,
        tried: &applied.tried,
        verdicts: &verdicts_of_planned(actions, applied),
        open: &applied.open,
        skipped_rollbacks: &applied.skipped_rollbacks,
        observation,
        commit: &scope.cx.target.id,
        arrived: !target.has_waits()
            && !plan.vetoes.keep_commit()
            && applied.open.is_empty()
            && unmoved.0.is_empty()
            && !actions.iter().any(|a| a.reason.keeps_commit()),
        unmoved,
    };
    let mut new = after_run(old, &deployment, scope.now());
    log_left_down(scope, old, &new);
    // A service that is at rest on the target has its settings, also while no window is open.
    let is_at_rest = !actions.iter().any(|it| it.reason.is_pending())
        && decision.deferred_images().next().is_none()
        && applied.tried.is_empty()
        && unmoved.0.is_empty();
    if deployment.arrived && new.attempts.is_empty()
        || is_at_rest && !scope.is_inner()
        || !old.is_release()
    {
        new.settings.released.clone_from(&new.settings.latest);
    }
    report.notes.extend(note_ports(scope, plan, applied, &mut new));
    new.local_url_answered = plan.gate(scope).answered();
    new.delays = backoff::after_run(scope, plan, old, applied);
    let written = written_files::dangers(scope, target);
    new.accepted = still_accepted(&new, &target.stacks, &target.desired, observation, written);
    number_release(scope, plan, old, applied, &mut new);
    consent::settle(scope, &mut new);
    move_over::settle(observation, &mut new);
    quarantine::carry_over(decision, old, &mut new);
    quarantine::excuse_unstarted(scope, decision, applied, &mut new);
    shared_tags::note(scope, plan, old, &mut new, report);
    let n_kept = archive::n_kept(scope, old);
    if !scope.is_beside_build() {
        ordered::settle(applied, &mut new);
        data_record::settle(scope, plan, applied, &mut new);
        report.notes.extend(data_record::expire(scope, plan, (old, n_kept), &mut new));
    }
    extra_networks::settle(scope, plan, &mut new, report);
    // If this cannot be found out, the release must be stored all the same.
    if let Err(problem) = note_pending(scope, plan, (applied, decision), &mut new, report) {
        log::warn!("{}: cannot tell what compose by hand would start: {problem}", scope.name());
    }
    let leaving = old.services().filter(|(key, _)| new.service(key).is_none());
    if let Err(problem) = departed::add(&scope.cx.state, old.lock, leaving) {
        log::warn!("{}: {problem}", scope.name());
    }
    tidy_images(scope, plan, old, &mut new);

    let stored = write(scope, plan, (old, n_kept), &mut new);
    if stored.is_ok() {
        against_git::note(scope, plan, (applied, decision), &new);
        orphans::announce(scope, plan, applied, (old, &new));
        if let Err(problem) = orphans::forget_former(scope, plan, applied, (old, &new)) {
            log::warn!("{}: {problem}", scope.name());
        }
    }
    scope.cx.worktree.add_parents(scope.name(), &new);
    shared_files::tell_others(scope, &new);
    stored
}

/// Writes the `new` record, and then deletes the releases, copies and files that it does not need.
fn write(
    scope: RunScope<'_>,
    plan: &Plan,
    (old, n_kept): (&LockedRecord<'_>, usize),
    new: &mut Record,
) -> Result<(), Problem> {
    if !scope.cx.loaded.take().is_some_and(|it| it.is_stored(scope.name(), new)) {
        scope.cx.state.store(old.lock, new)?;
    }
    if new.release != old.release {
        releases::trim(&scope.cx.state, old.lock, n_kept)?;
    }
    // Copies are deleted after the record is stored, or a kill would leave half of one as a snapshot.
    if delete_unused(&mut new.data)
        | opened_files::tidy(scope.cx, scope.name(), &plan.target.stacks, new, old)
    {
        scope.cx.state.store(old.lock, new)?;
    }
    Ok(())
}

/// The verdicts on the planned `actions`. After a failed snapshot the old container starts again, and its
/// good verdict is not that of the new version.
fn verdicts_of_planned(actions: &[Action], applied: &Applied) -> Verdicts {
    let mut verdicts = applied.verdicts.clone();
    for key in actions.iter().filter(|action| action.makes()).map(Action::key) {
        if applied.action(&key).is_some_and(Action::starts_again) {
            verdicts.remove(&key);
        }
    }
    verdicts
}

/// Logs the containers that the `new` record is the first to leave down.
fn log_left_down(scope: RunScope<'_>, old: &Record, new: &Record) {
    for entry in new.left_down.iter().filter(|entry| !old.left_down.contains(entry)) {
        let level = if entry.stopped_by.is_some() { log::Level::Info } else { log::Level::Warn };
        log::log!(level, "{}: {}", scope.name(), entry.describe());
    }
}

/// Enters the open ports into the `new` record, and returns the notes on them. If the engine does not
/// answer, the next run looks again.
fn note_ports(
    scope: RunScope<'_>,
    plan: &Plan,
    applied: &Applied,
    new: &mut Record,
) -> Vec<String> {
    let Plan { target, observation, .. } = plan;
    let notes = Ports { scope, target, observation }.remember(new, &applied.initial_state.ports);
    let notes = notes.inspect_err(|problem| log::debug!("{problem}")).unwrap_or_default();
    notes.iter().for_each(|note| log::warn!("{}: {note}", scope.name()));
    notes
}

/// Enters the pending changes into the `new` record, and the warning about them into the report.
fn note_pending(
    scope: RunScope<'_>,
    plan: &Plan,
    (applied, decision): (&Applied, &Decision),
    new: &mut Record,
    report: &mut ServiceReport,
) -> Result<(), Problem> {
    if scope.is_beside_build() {
        return Ok(());
    }
    new.pending = pending::after_run(scope, plan, (applied, decision), new)?;
    if let Some(warning) = pending::warning(scope, plan, applied, &new.pending)? {
        report.notes.push(warning.to_string());
        report.warnings.push(warning);
    }
    Ok(())
}

/// Removes the images and private names that the `new` record no longer needs.
fn tidy_images(scope: RunScope<'_>, plan: &Plan, old: &Record, new: &mut Record) {
    let Plan { target, observation, .. } = plan;
    pulled_tags::tidy(scope.cx.clients, old, new, observation);
    supersede(scope.cx, scope.service, (old, archive::n_kept(scope, old)), new, observation);
    if !scope.is_beside_build() {
        let sources = Sources::of(&target.stacks, scope.service);
        tags::tidy(scope.cx, &sources, new, observation);
        tags::mark_adopted(scope.cx.clients, scope.service, &sources, new, observation);
    }
}

/// Makes `new` the next release if the run deployed or removed something.
fn number_release(
    scope: RunScope<'_>,
    plan: &Plan,
    old: &LockedRecord<'_>,
    applied: &Applied,
    new: &mut Record,
) {
    let comparison = Comparison::new(plan, old);
    let is_first = (old.projects.is_empty() || old.provisional) && !new.projects.is_empty();
    let mut deployed = comparison.changed(applied);
    deployed.retain(|key, _| {
        matches!(applied.verdicts.get(key), Some(Verdict::Good | Verdict::Starting))
            && !applied.open.contains(key)
    });
    let removed_any = applied.tried.iter().any(|action| {
        action.step == Step::Remove
            && comparison.is_change(action)
            && old.service(&action.key()).is_some()
            && !applied.verdicts.contains_key(&action.key())
    });
    // A first deployment is a release once nothing of it has failed or is open.
    new.provisional = is_first && deployed.is_empty() && !new.attempts.is_empty();
    let has_changed = !deployed.is_empty() || is_first || removed_any;
    if new.provisional || !has_changed && !has_adopted_other_version(old, new) {
        return;
    }
    if !has_changed && let Err(problem) = releases::add(&scope.cx.state, old.lock, old, usize::MAX)
    {
        log::warn!("{}: {problem}", scope.name());
    }
    new.newest_release = new.newest_release.max(new.release) + 1;
    new.release = new.newest_release;
    new.went_back = false;
    new.probation = begin_probation(scope, applied, &deployed);
    // A success ends the retries of a compose service. A quarantine without an end stays.
    for (project, services) in &mut new.quarantine {
        services.retain(|name, entries| {
            if deployed.contains_key(&ServiceKey::new(project, name)) {
                entries.retain(|entry| entry.until.is_none());
            }
            !entries.is_empty()
        });
    }
    new.quarantine.retain(|_, services| !services.is_empty());
}

/// Returns true if containers of another version have become the release without a change of this
/// run, as after `docker compose up` by hand. A number never changes its content.
fn has_adopted_other_version(old: &Record, new: &Record) -> bool {
    new.services().any(|(key, now)| {
        old.service(&key).is_some_and(|past| {
            let is_redefined = past.definition_sha256 != now.definition_sha256
                && past.compose_version == now.compose_version;
            let both_exist = !past.image_id.is_empty() && !now.image_id.is_empty();
            both_exist
                && past.containers != now.containers
                && (past.image_id != now.image_id || is_redefined)
        })
    })
}

/// The probation of those `deployed` compose services for which containers were created.
fn begin_probation(
    scope: RunScope<'_>,
    applied: &Applied,
    deployed: &BTreeMap<ServiceKey, bool>,
) -> Option<Probation> {
    let mut services: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (key, _) in deployed.iter().filter(|(_, created)| **created) {
        services.entry(key.project.clone()).or_default().insert(key.service.clone());
    }
    let length = TimeDelta::from_std(scope.service.verify.probation).ok()?;
    if services.is_empty() || length.is_zero() {
        return None;
    }
    Some(Probation {
        until: scope.now().checked_add_signed(length)?,
        unverified: !deployed.keys().all(|key| applied.is_good(key)),
        services,
        ran_before: applied.ran_before.iter().map(|id| id.0.clone()).collect(),
    })
}
