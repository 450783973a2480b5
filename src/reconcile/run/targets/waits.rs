//! Reads from the record (the state file of a service) why compose services stay on the current
//! release instead of following git, and words the error for that. Changes nothing.
//!
//! The main reasons are a *hold*, which lasts from `renew rollback` until `renew follow`; a
//! *quarantine*, which keeps a version that has failed from being tried again; and a renamed
//! project that nobody has accepted. They outlast a run, so each run derives them anew.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};

use super::difference;
use super::files::git_wins;
use crate::observe::Observation;
use crate::observe::images::local_image::is_here;
use crate::run::scope::RunScope;
use renew_base::problem::{Cause, Problem};
use renew_base::text::sanitize::short_id;
use renew_core::decide::effective_version::{Decision, WaitList, Waiter, Why};
use renew_core::decide::next_command::NextCommand;
use renew_core::decide::plan::{Desired, ImageFact, ServiceKey};
use renew_core::decide::quarantine::{
    self, Difference, Failures, Released, Rollback, ServiceTarget,
};
use renew_core::state::{Hold, OrderStage, Quarantine, Record, ServiceRecord};
use renew_stacks::source::target::short;
use renew_stacks::stack::Stacks;

/// The most quarantined compose services that one problem describes.
const FAILURES_NAMED: usize = 3;

/// Begins a list with the reason for which all changes wait whatever the time, if there is one.
pub(super) fn of_all(
    scope: RunScope<'_>,
    stacks: &Stacks,
    record: &Record,
    state_loss: Option<Why>,
) -> WaitList {
    let mut waits = WaitList::default();
    if let Some(part) = stacks.unusable() {
        waits.add(Waiter::All, Why::Unusable(part));
    } else if let Some(why) = state_loss {
        waits.add(Waiter::All, why);
    } else if scope.is_beside_build() {
        waits.add(Waiter::All, Why::Build);
    } else if record.order_stage() == Some(&OrderStage::Open) {
        // A `renew rollback` has been ordered, and has not begun yet.
        waits.add(Waiter::All, Why::Rollback);
    }
    waits
}

/// Lists the waits that follow from the record. Until the images are observed, every compose
/// service that might be quarantined waits.
pub fn from_record(
    scope: RunScope<'_>,
    record: &Record,
    stacks: &Stacks,
    desired: &Desired,
    releases_after_failure: &BTreeMap<ServiceKey, Released>,
    images: Option<&BTreeMap<String, ImageFact>>,
) -> WaitList {
    let mut waits = WaitList::default();
    if let Some(why) = hold(scope, record) {
        for key in held(record, desired) {
            waits.add(Waiter::ComposeService(key), why.clone());
        }
    } else if !record.quarantine.is_empty() {
        let mut failed = failed_targets(scope, record, stacks);
        follow_renames(&mut failed, record, desired);
        let failures = Failures {
            failed: &failed,
            desired,
            images,
            released: releases_after_failure,
            now: scope.now(),
        };
        for (waiter, why) in failures.quarantined().into_values() {
            waits.add(waiter, why);
        }
    }
    // A compose service whose containers were removed to restore a snapshot of its data comes back
    // as recorded. Git may have changes that the setting `recreate_on` ignores.
    for key in record.data.removed.iter().filter(|key| record.service(key).is_some()) {
        waits.add(Waiter::ComposeService(key.clone()), Why::Restore);
    }
    if scope.is_beside_build() {
        // This run takes place while another one builds an image. A container that has failed on
        // probation (the watch after a change) goes back now, although its fix is being built.
        for (key, why) in of_last_failure(record) {
            waits.add(Waiter::ComposeService(key), why);
        }
    }
    // The compose services of a renamed project stay under the old name until a person accepts it.
    for renamed in &stacks.renamed {
        if scope.is_rollback() || record.accepted.contains(&renamed.fingerprint()) {
            continue;
        }
        for name in &renamed.services {
            let key = ServiceKey::new(&renamed.from, name);
            waits.add(Waiter::ComposeService(key), Why::Rename(renamed.to.clone()));
        }
    }
    waits
}

/// The reason for which all compose services stay on the release: a hold, a stack that stands in
/// for its failed successor, or a `renew rollback` that is being carried out.
fn hold(scope: RunScope<'_>, record: &Record) -> Option<Why> {
    if let Some(Hold { release, since }) = &record.hold {
        let since = since.format("%Y-%m-%d %H:%M UTC");
        let remedy = NextCommand::Follow.advice(scope.name());
        return Some(Why::Hold(format!("held on release {release} since {since}; {remedy}")));
    }
    // This stack has left git, but the stack that was to replace it has failed.
    if let Some(new) = record.succession.as_ref().and_then(|it| it.stands_in_for.as_ref()) {
        return Some(Why::Hold(format!(
            "has left git, and runs on until {new} works in its place"
        )));
    }
    // An order is a `renew rollback`. It is `Open` until a run begins to carry it out.
    (*record.order_stage()? != OrderStage::Open).then_some(Why::Order(record.release))
}

/// The compose services to which a hold applies: all that the release or git has.
fn held(record: &Record, desired: &Desired) -> Vec<ServiceKey> {
    let mut keys = Vec::from_iter(record.services().map(|(key, _)| key));
    keys.extend(desired.services().map(|(key, _)| key));
    // The release that `renew rollback` went to has failed, and is being undone. Its compose
    // services are included, since it may have some that neither the record nor git has.
    if let Some(OrderStage::Undoing { services, .. }) = record.order_stage() {
        keys.extend(services.iter().cloned());
        if record.hold.is_none() {
            // A change that `on_failure: "keep"` had left running comes back as git declares it.
            keys.retain(|key| record.attempt(key).is_none_or(|it| it.left_because.is_none()));
        }
    }
    keys
}

/// Finds the compose services with a failure on record that could go on with the image of their
/// release, because git has the same reference and does not build it. For each, it says how git
/// differs from the release, and how far the rollback has come. The quarantine uses that to let a
/// new password go ahead while a failed image stays barred.
pub fn releases_after_failure(
    scope: RunScope<'_>,
    record: &Record,
    stacks: &Stacks,
    desired: &Desired,
    observation: &Observation,
) -> Result<BTreeMap<ServiceKey, Released>, Problem> {
    let mut all = BTreeMap::new();
    for (key, recorded) in
        record.services().filter(|(key, _)| record.last_quarantine(key).is_some())
    {
        let declared = desired.service(&key).filter(|it| it.image == recorded.image && !it.build);
        let Some(declared) = declared else { continue };
        let difference = difference::of(scope, stacks, &key, recorded, declared);
        // A change would need a new container, and the old image is gone.
        if difference != Difference::Nothing && !is_here(scope.cx.clients, &recorded.image_id)? {
            continue;
        }
        // A rollback leaves the container of a failed one-shot, for its output.
        let has_old_image = recorded.completed
            || observation.facts_of(&key).all(|it| it.image_id == recorded.image_id);
        // A change that has begun (an attempt) is a way back if its goal is the release.
        let is_going_back =
            record.attempt(&key).map_or(scope.is_rollback(), |it| it.has_goal(recorded));
        // The way back may still have to be checked, or data to be restored. After that, the
        // rollback is open until the containers are back on the old image.
        let rollback = if record.awaits_way_back() || !record.data.removed.is_empty() {
            Rollback::Restoring
        } else if is_going_back || !has_old_image {
            Rollback::Open
        } else {
            Rollback::Done
        };
        let version = comparable(stacks, &key, recorded);
        all.insert(key, Released { version, difference, rollback });
    }
    Ok(all)
}

/// Lists the compose services whose target has failed, also if it is due for another try.
pub fn of_failed(
    scope: RunScope<'_>,
    record: &Record,
    stacks: &Stacks,
    desired: &Desired,
    images: Option<&BTreeMap<String, ImageFact>>,
) -> BTreeMap<ServiceKey, Why> {
    let failed = failed_targets(scope, record, stacks);
    // At the earliest possible time, no retry is due yet.
    quarantine::waits(&failed, desired, images, DateTime::<Utc>::MIN_UTC)
}

/// Lists the compose services that stay on the current release after a failed change, whatever git
/// declares by now.
fn of_last_failure(record: &Record) -> impl Iterator<Item = (ServiceKey, Why)> {
    record.services().filter(|_| record.went_back).filter_map(|(key, _)| {
        let entry = record.last_quarantine(&key).filter(|entry| entry.holds())?;
        let why = Why::Quarantine(describe(entry, record, &key));
        record.attempt(&key).is_none().then_some((key, why))
    })
}

/// The error that every run of a service reports for as long as a failed version keeps a compose
/// service waiting. Versions that are not tried again come first, then one that is retried later.
pub fn problem(scope: RunScope<'_>, record: &Record, decision: &Decision) -> Option<Problem> {
    let service = scope.name();
    let retry = NextCommand::Retry.advice(service);
    let mut failed = Vec::new();
    for (ServiceKey { service: name, .. }, why) in decision.failures() {
        if let Why::Quarantine(what) = why {
            failed.push(format!("the new version of {name} {what}; it is not tried again"));
        }
    }
    if !failed.is_empty() {
        let more = failed.len().saturating_sub(FAILURES_NAMED);
        failed.truncate(FAILURES_NAMED);
        failed.extend(
            (more > 0).then(|| format!("neither are those of {more} more compose services")),
        );
        let message = failed.join("\n");
        let mend = way_to_mend(scope, record, decision.failures().map(|(key, _)| key));
        let resolution = format!("{mend}; {retry}; `renew why {service}` shows what happened");
        return Some(Problem::engine(Cause::Quarantined, message, resolution));
    }
    if let Some((key, why)) = decision.failures().find(|(_, why)| matches!(why, Why::Retry(_))) {
        let message = format!("{} is {why}", key.service);
        return Some(Problem::engine(Cause::RetriedLater, message, retry));
    }
    // No failure is this service's own, so it went back because another failed with a shared file.
    let (key, why) = decision.failures().next()?;
    let message = format!("the new version of {} {why}", key.service);
    Some(Problem::engine(Cause::Quarantined, message, "`renew status` shows the failure"))
}

/// The advice after these compose services have `failed`. It is to push a fix, unless all of them
/// failed only through a moved tag: no commit can mend the image behind that. Nor can one
/// bring back the file that an earlier version needs.
pub fn way_to_mend<'k>(
    scope: RunScope<'_>,
    record: &Record,
    failed: impl Iterator<Item = &'k ServiceKey>,
) -> String {
    let failed = Vec::from_iter(failed);
    if let Some(way_back) = failed.iter().find_map(|key| git_wins::way_back(scope, record, key)) {
        return format!("{way_back}; or push a fix");
    }
    let entries = failed.into_iter().filter_map(|key| Some((key, record.last_quarantine(key)?)));
    let by_tag = Vec::from_iter(entries.map(|(key, entry)| is_moved_tag(entry, record, key)));
    match by_tag.contains(&true) && !by_tag.contains(&false) {
        true => "wait for the next image of the tag, or pin a good version in git".to_owned(),
        false => "push a fix".to_owned(),
    }
}

/// Returns true if the failed version came from a tag that moved to a new image, and not from a
/// commit. An image that renew has built does not count.
fn is_moved_tag(entry: &Quarantine, record: &Record, key: &ServiceKey) -> bool {
    let good = record.service(key).filter(|good| !record.images.built.contains_key(&good.image));
    good.is_some_and(|good| entry.is_moved_tag(good))
}

/// Converts the quarantine of the record into the form that `decide::quarantine` compares with git.
/// Definitions are hashed as the installed compose reads them, so that an upgrade of compose does
/// not lift a quarantine.
fn failed_targets(scope: RunScope<'_>, record: &Record, stacks: &Stacks) -> quarantine::AllFailed {
    let mut all = quarantine::AllFailed::new();
    for (project, services) in &record.quarantine {
        for (name, entries) in services {
            let key = ServiceKey::new(project, name);
            let failed = all.entry(key.clone()).or_default();
            // An entry no longer `holds` once its version is deployed again, after a failed
            // rollback.
            for entry in entries.iter().filter(|entry| entry.holds()) {
                // A person has asked for this run after the failure, which skips the back-off.
                let is_asked_for = scope.cx.clients.urgency.asked_at > Some(entry.since);
                // So does a cause that this host can check (`checked_locally`), such as a taken
                // port: the checks before a change block it while that lasts. A time in the past
                // makes the next try due.
                let is_due = (entry.checked_locally || is_asked_for) && !scope.is_rollback();
                failed.push(quarantine::QuarantinedTarget {
                    target: ServiceTarget {
                        absent: entry.absent,
                        ..comparable(stacks, &key, &entry.target)
                    },
                    with: entry.with.clone(),
                    until: entry
                        .until
                        .map(|until| if is_due { DateTime::UNIX_EPOCH } else { until }),
                    description: describe(entry, record, &key),
                });
            }
        }
    }
    all
}

/// Reduces a recorded `version` to the values by which it is compared with git's.
fn comparable(stacks: &Stacks, key: &ServiceKey, version: &ServiceRecord) -> ServiceTarget {
    ServiceTarget {
        definition: stacks.comparable_hash(key, version),
        files: version.files.clone(),
        env: version.env_sha256.clone(),
        image: version.image.clone(),
        image_id: Some(version.image_id.clone()).filter(|id| !id.is_empty()),
        digests: version.image_digests.clone(),
        absent: false,
    }
}

/// Keeps a rename from lifting a quarantine. Each new compose service inherits the failures of
/// those that have left its project. If it matches one of these failures, the old name keeps
/// running in its place.
fn follow_renames(failed: &mut quarantine::AllFailed, record: &Record, desired: &Desired) {
    // The failures of the deployed compose services that git no longer declares.
    let mut dropped = failed.clone();
    dropped.retain(|key, _| desired.service(key).is_none() && record.service(key).is_some());
    for (new, _) in desired.services().filter(|(key, _)| record.service(key).is_none()) {
        for (old, failures) in dropped.iter().filter(|(old, _)| old.project == new.project) {
            // Only their own failures count, not a rollback `with` another compose service.
            for failure in failures.iter().filter(|failure| failure.with.is_none()) {
                failed.entry(new.clone()).or_default().push(failure.clone());
                // Quarantine the removal (`absent`) of the old name together with the new name.
                let mut removal = failure.clone();
                removal.target.absent = true;
                removal.with = Some(new.clone());
                failed.entry(old.clone()).or_default().push(removal);
            }
        }
    }
}

/// Describes an entry of the quarantine to the operator.
fn describe(entry: &Quarantine, record: &Record, key: &ServiceKey) -> String {
    let since = entry.since.format("%Y-%m-%d %H:%M UTC");
    // A commit that merely happened to be the newest is not blamed.
    let commit = match is_moved_tag(entry, record, key) {
        true => format!("its tag moved to image {}", short_id(&entry.target.image_id)),
        false => short(&entry.commit).to_owned(),
    };
    match (&entry.with, entry.until) {
        (Some(ServiceKey { service: other, .. }), _) => {
            format!("went back with {other} at {since} ({commit}) and is retried with it")
        }
        (None, Some(until)) => {
            let until = until.format("%Y-%m-%d %H:%M UTC");
            format!("tried again from {until} on ({commit}): {}", entry.message)
        }
        (None, None) => format!("failed at {since} ({commit}): {}", entry.message),
    }
}
