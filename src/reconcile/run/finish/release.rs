//! Stores the record at the end of a run, and decides whether it is a new release.
//!
//! The record is the state file of a service. The next run plans from it, and a rollback returns to
//! a release, which is a numbered version of the record. So a number must always stand for the same
//! versions, and a run that only repairs containers must not take a new one.
//!
//! Suppose that release 7 has `web:1` and `db`. A run that deploys `web:2` stores release 8 and
//! puts `web` on probation, during which later runs can still roll it back. A run that only starts
//! a stopped `db` stays at release 7. A run that finds all in order writes nothing.
//!
//! `store` works in this order:
//!
//! - It builds the new record with `record::after_run`, from what the run has done and observed.
//! - It numbers the release. This comes early, because the number decides which snapshots expire,
//!   and is noted with the compose files that stay behind git.
//! - It lets other modules update their parts of the record, such as the quarantine, the snapshots
//!   and the pending changes.
//! - It writes the record, and only then deletes old releases, snapshots and decrypted files. If
//!   renew is killed in between, the stored record does not rely on something half deleted.
//! - If the write has succeeded, it compares the service with git and announces the orphans that it
//!   keeps. Both describe the stored release.

use std::collections::{BTreeMap, BTreeSet};

use chrono::TimeDelta;

use super::{against_git, orphans, pending, quarantine, shared_tags};
use crate::images::prune::supersede;
use crate::images::{pulled_tags, tags};
use crate::moved_data::move_over;
use crate::preflight::accepted::{keep_only, still_accepted};
use crate::record::{Deployment, after_run, decrypted_files};
use crate::report::ServiceReport;
use crate::run::admit::jobs;
use crate::run::applied::Applied;
use crate::run::backoff;
use crate::run::change::{archive, extra_networks, ordered};
use crate::run::comparison::Comparison;
use crate::run::plan::Plan;
use crate::run::ports::{Finding, Ports};
use crate::run::scope::{LockedRecord, RunScope};
use crate::run::snapshots::data_record;
use crate::run::targets::consent;
use crate::run::targets::consent::unplanned_refusals;
use crate::run::targets::files::{shared_files, written_files};
use crate::run::targets::{blocked_starts, roles, stale_copies};
use crate::snapshots::delete_unused;
use crate::verify::{Verdict, Verdicts};
use renew_base::problem::Problem;
use renew_core::decide::effective_version::Decision;
use renew_core::decide::plan::{Action, ServiceKey, Step};
use renew_core::state::containers::departed;
use renew_core::state::{Probation, Record, releases};
use renew_stacks::stack::builds::Sources;
use renew_stacks::stack::selection;

/// Builds and stores the record as it is after this run. An unchanged record causes no write.
pub fn store(
    scope: RunScope<'_>,
    plan: &Plan,
    old: &LockedRecord<'_>,
    applied: &Applied,
    effective_versions: &Decision,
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
        // The whole service is at the target commit: nothing waits, is vetoed or awaits its
        // verdict, and no file of the working tree stays behind (`unmoved`).
        arrived: !target.has_waits()
            && !plan.vetoes.keep_commit()
            && applied.open.is_empty()
            && unmoved.0.is_empty()
            && !actions.iter().any(|a| a.reason.keeps_commit()),
        unmoved,
    };
    let mut new = after_run(old, &deployment, scope.now());
    log_left_down(scope, old, &new);
    // The `x-renew` settings that this run went by become those of the release once the whole
    // service has arrived at the target commit. They also do if the service is at rest, with
    // nothing to change, even while no window is open; but not in an inner run, which is a rollback
    // or a repair during a build. A service without a release always takes them.
    if deployment.arrived && new.attempts.is_empty()
        || is_at_rest(plan, applied, effective_versions) && !scope.is_inner()
        || !old.is_release()
    {
        new.settings.released.clone_from(&new.settings.latest);
    }
    note_ports(scope, plan, applied, &mut new, report);
    new.selection =
        selection::after_run(scope.configured, &target.stacks, &new, &scope.cx.target.id);
    // If the engine does not answer, the next run looks again.
    let noted =
        roles::note(scope, target.effective_stacks(), &observation.containers, old, &mut new);
    noted.unwrap_or_else(|problem| log::debug!("{problem}"));
    new.local_url_answered = plan.gate(scope).answered();
    // The answers from before a change are needed for as long as it is not over.
    new.sites_before.take_if(|_| new.attempts.is_empty());
    new.delays = backoff::after_run(scope, plan, old, applied);
    end_consents(scope, plan, &mut new);
    number_release(scope, plan, old, applied, &mut new);
    // End a consent by commit that is used up, and note what a rolled back version has left in the
    // places of moved data.
    consent::settle(scope, &mut new);
    move_over::settle(observation, &mut new);
    quarantine::carry_over(effective_versions, old, &mut new);
    quarantine::retry_if_old_cannot_start(scope, effective_versions, applied, &mut new);
    shared_tags::note(scope, plan, old, &mut new, report);
    // This many earlier releases stay on the host, beside the current one.
    let n_kept = archive::n_kept(scope, old);
    if !scope.is_beside_build() {
        // End a rollback by hand that has been carried out, keep the snapshot of this run, and give
        // up the snapshots that have expired.
        ordered::settle(applied, &mut new);
        data_record::settle(scope, plan, applied, &mut new);
        report.notes.extend(data_record::expire(scope, plan, old, n_kept, &mut new));
    }
    // Forget the networks that were joined by hand once the new containers have run.
    extra_networks::settle(scope, plan, &mut new, report);
    // If the pending changes cannot be worked out, the release must be stored all the same.
    if let Err(problem) = note_pending(scope, plan, applied, effective_versions, &mut new, report) {
        log::warn!("{}: cannot tell what compose by hand would start: {problem}", scope.name());
    }
    // The data of a compose service that leaves the release stays on the host. Its last version is
    // kept outside the record, so that a new compose service on that data can be compared with it.
    let leaving = old.services().filter(|(key, _)| new.service(key).is_none());
    if let Err(problem) = departed::add(&scope.cx.state, old.lock, leaving) {
        log::warn!("{}: {problem}", scope.name());
    }
    tidy_images(scope, plan, old, &mut new);

    let stored = write(scope, plan, old, n_kept, &mut new);
    if stored.is_ok() {
        against_git::note(scope, plan, applied, effective_versions, &new);
        orphans::announce(scope, plan, applied, old, &new);
        if let Err(problem) = orphans::forget_former(scope, plan, applied, old, &new) {
            log::warn!("{}: {problem}", scope.name());
        }
    }
    // For the other runs of this pass: note the containers whose namespaces or volumes this service
    // shares, and queue the services that use a file with which this one has failed or recovered.
    scope.cx.worktree.add_parents(scope.name(), &new);
    shared_files::tell_others(scope, &new);
    stored
}

/// Drops what `renew accept` has allowed once the refusal no longer applies, or the copy of the data that
/// was to move is out of date. That includes refusals to replace tracked files which were written on this host.
fn end_consents(scope: RunScope<'_>, Plan { target, observation, .. }: &Plan, new: &mut Record) {
    let mut own = unplanned_refusals(scope, target);
    own.extend(written_files::of_order(scope, target, new).unwrap_or_default());
    let mut remaining = still_accepted(new, &target.stacks, &target.desired, observation, own);
    remaining.extend(blocked_starts::still_accepted(scope, target, observation, new));
    keep_only(new, remaining);
    // A rollback whose old version has failed goes forward again, for which it needs the consent.
    let may_go_forward = scope.is_rollback() && !new.attempts.is_empty();
    if !may_go_forward && let Err(problem) = stale_copies::end_consents(scope, new) {
        // The next run looks again before it plans.
        log::debug!("{problem}");
    }
}

/// Returns true if the run had nothing to change, and nothing waits.
fn is_at_rest(plan: &Plan, applied: &Applied, effective_versions: &Decision) -> bool {
    !plan.actions.iter().any(|it| it.reason.is_pending())
        && effective_versions.deferred_images().next().is_none()
        && applied.tried.is_empty()
        && applied.unmoved.0.is_empty()
}

/// Writes the `new` record, and then deletes the earlier releases, snapshots and decrypted files
/// that it does not need. `n_kept` earlier releases stay.
fn write(
    scope: RunScope<'_>,
    plan: &Plan,
    old: &LockedRecord<'_>,
    n_kept: usize,
    new: &mut Record,
) -> Result<(), Problem> {
    jobs::enrol(scope, new)?;
    // Skip the write if the file that the run has loaded already has exactly this record.
    if !scope.cx.loaded.take().is_some_and(|it| it.is_stored(scope.name(), new)) {
        scope.cx.state.store(old.lock, new)?;
    }
    if new.release != old.release {
        releases::trim(&scope.cx.state, old.lock, n_kept)?;
    }
    // Snapshots are deleted only after the record is stored. Otherwise a kill would leave a half
    // deleted folder that the record still lists as a snapshot. Deleting them or decrypted files
    // (`decrypted_files`) changes the record, so it is stored again. With `|`, both calls always run.
    if delete_unused(&mut new.data)
        | decrypted_files::tidy(scope.cx, scope.name(), &plan.target.stacks, new, old)
    {
        scope.cx.state.store(old.lock, new)?;
    }
    Ok(())
}

/// Returns the verdicts that are about the planned `actions`.
///
/// If a snapshot fails, the old container starts again in place of the planned new one. Its good
/// verdict is left out, or the new version would be recorded as deployed.
fn verdicts_of_planned(actions: &[Action], applied: &Applied) -> Verdicts {
    let mut verdicts = applied.verdicts.clone();
    for key in actions.iter().filter(|action| action.makes()).map(Action::key) {
        if applied.action(&key).is_some_and(Action::starts_again) {
            verdicts.remove(&key);
        }
    }
    verdicts
}

/// Logs the containers that renew leaves down, unless the `old` record lists them already.
fn log_left_down(scope: RunScope<'_>, old: &Record, new: &Record) {
    for entry in new.left_down.iter().filter(|entry| !old.left_down.contains(entry)) {
        let level = if entry.stopped_by.is_some() { log::Level::Info } else { log::Level::Warn };
        log::log!(level, "{}: {}", scope.name(), entry.describe());
    }
}

/// Enters the ports on which the containers listen into the `new` record, and the findings on them
/// into the `report`. If the engine does not answer, the next run tries again.
fn note_ports(
    scope: RunScope<'_>,
    plan: &Plan,
    applied: &Applied,
    new: &mut Record,
    report: &mut ServiceReport,
) {
    let Plan { target, observation, .. } = plan;
    let findings = Ports { scope, target, observation }.remember(new, &applied.initial_state.ports);
    for finding in findings.inspect_err(|problem| log::debug!("{problem}")).unwrap_or_default() {
        match finding {
            Finding::Unseen(note) => {
                log::warn!("{}: {note}", scope.name());
                report.notes.push(note);
            }
            Finding::Closed(warning) => report.warn(warning),
        }
    }
}

/// Enters the changes that are left undone into the `new` record, and warns in the report if
/// `docker compose up` by hand would make them. A run that only heals during a build leaves this to
/// the run that builds.
fn note_pending(
    scope: RunScope<'_>,
    plan: &Plan,
    applied: &Applied,
    decision: &Decision,
    new: &mut Record,
    report: &mut ServiceReport,
) -> Result<(), Problem> {
    if scope.is_beside_build() {
        return Ok(());
    }
    new.pending = pending::after_run(scope, plan, applied, decision, new)?;
    new.depends_on = pending::dependencies(plan, decision, new);
    if let Some(warning) = pending::warning(scope, plan, applied, &new.pending)? {
        report.notes.push(warning.to_string());
        report.warnings.push(warning);
    }
    Ok(())
}

/// Removes the images, and renew's private tags for images, that the `new` record no longer needs.
fn tidy_images(scope: RunScope<'_>, plan: &Plan, old: &Record, new: &mut Record) {
    let Plan { target, observation, .. } = plan;
    pulled_tags::tidy(scope.cx.clients, old, new, observation);
    supersede(scope.cx, scope.service, old, archive::n_kept(scope, old), new, observation);
    if !scope.is_beside_build() {
        let sources = Sources::of(&target.stacks, scope.service);
        tags::tidy(scope.cx, &sources, new, observation);
        tags::mark_adopted(scope.cx.clients, scope.service, &sources, new, observation);
    }
}

/// Gives `new` the next release number and its probation, if the run has deployed or removed
/// something, or has adopted another version.
fn number_release(
    scope: RunScope<'_>,
    plan: &Plan,
    old: &LockedRecord<'_>,
    applied: &Applied,
    new: &mut Record,
) {
    let comparison = Comparison::new(plan, old);
    let is_first = (old.projects.is_empty() || old.provisional) && !new.projects.is_empty();
    // The changed compose services count as deployed if they are good or still starting, and are
    // not left `open` for the next run to judge.
    let mut deployed = comparison.changed(applied);
    deployed.retain(|key, _| {
        matches!(applied.verdicts.get(key), Some(Verdict::Good | Verdict::Starting))
            && !applied.open.contains(key)
    });
    // A removal gets a verdict only if it fails, so one without a verdict has succeeded.
    let removed_any = applied.tried.iter().any(|action| {
        action.step == Step::Remove
            && comparison.is_change(action)
            && old.service(&action.key()).is_some()
            && !applied.verdicts.contains_key(&action.key())
    });
    // A first deployment in which nothing has succeeded, and something has failed or awaits its
    // verdict, is only provisional and gets no number.
    // A job has shown nothing by getting its version.
    let has_succeeded = deployed.keys().any(|key| !new.service(key).is_some_and(|it| it.is_job()));
    new.provisional = is_first && !has_succeeded && !new.attempts.is_empty();
    let has_changed = !deployed.is_empty() || is_first || removed_any;
    if new.provisional || !has_changed && !has_adopted_other_version(old, new) {
        return;
    }
    // A run archives the old release before it changes containers. This run has only adopted
    // another version, so the old release is archived here.
    if !has_changed && let Err(problem) = releases::add(&scope.cx.state, old.lock, old, usize::MAX)
    {
        log::warn!("{}: {problem}", scope.name());
    }
    // After a rollback the current number is not the highest, and no number is used twice.
    new.newest_release = new.newest_release.max(new.release) + 1;
    new.release = new.newest_release;
    new.went_back = false;
    new.probation = begin_probation(scope, applied, &deployed);
    // A successful change drops the quarantine entries of its compose service that only wait for a
    // retry. An entry without a time for a retry stays, so that its version is not tried again.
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

/// Returns true if the `new` record has containers of another version although this run has changed
/// nothing, as after `docker compose up` by hand. That takes a new release number, because the
/// content behind a number never changes.
fn has_adopted_other_version(old: &Record, new: &Record) -> bool {
    // The jobs of a stack that the service no longer has leave without an action.
    old.jobs().any(|(key, _)| new.service(&key).is_none())
        || new.services().any(|(key, now)| {
            old.service(&key).is_some_and(|recorded| {
                // Another version of compose may print the same definition differently.
                let is_redefined = recorded.definition_sha256 != now.definition_sha256
                    && recorded.compose_version == now.compose_version;
                let both_exist = !recorded.image_id.is_empty() && !now.image_id.is_empty();
                both_exist
                    && recorded.containers != now.containers
                    && (recorded.image_id != now.image_id || is_redefined)
            })
        })
}

/// Returns the probation for the `deployed` compose services that have got new containers; those
/// have the value true in the map. There is none if no container was created or `verify.probation`
/// is zero.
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
    })
}
