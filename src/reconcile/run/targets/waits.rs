//! The reasons in a record for which compose services stay on the current release: a hold, a
//! quarantine, or a renamed project that nobody has accepted. Changes nothing.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};

use crate::decide::plan::{Desired, ImageFact, ServiceKey, Wait, Waits};
use crate::decide::quarantine;
use crate::problem::{Cause, Problem};
use crate::reconcile::run::scope::RunScope;
use crate::reconcile::source::target::short;
use crate::reconcile::stack::Stacks;
use crate::state::{Hold, OrderStage, Quarantine, Record};
use crate::text::sanitize::short_id;

/// The most quarantined compose services that one problem describes.
const FAILURES_NAMED: usize = 3;

/// Lists the compose services that wait. Without `images`, all that might be quarantined do.
pub fn from_record(
    scope: RunScope<'_>,
    record: &Record,
    stacks: &Stacks,
    desired: &Desired,
    images: Option<&BTreeMap<String, ImageFact>>,
) -> BTreeMap<ServiceKey, Wait> {
    let mut waits = BTreeMap::new();
    if let Some(wait) = hold(scope, record) {
        for (project, recorded) in &record.projects {
            for name in recorded.services.keys() {
                waits.insert(ServiceKey::new(project, name), wait.clone());
            }
        }
        for stack in &desired.stacks {
            for name in stack.services.keys() {
                waits.insert(ServiceKey::new(&stack.project, name), wait.clone());
            }
        }
        if let Some(OrderStage::Undoing { services, .. }) = record.order_stage() {
            waits.extend(services.iter().map(|key| (key.clone(), wait.clone())));
            // A change that `on_failure: "keep"` had left running comes back as git declares it.
            let was_left =
                |key: &ServiceKey| record.attempt(key).is_some_and(|it| it.left_because.is_some());
            waits.retain(|key, _| record.hold.is_some() || !was_left(key));
        }
    } else if !record.quarantine.is_empty() {
        let mut failed = failed_targets(scope, record, stacks);
        follow_renames(&mut failed, record, desired);
        waits = quarantine::waits(&failed, desired, images, scope.now());
    }
    // What a restore has removed comes back as recorded: git may hold changes that `recreate_on` ignores.
    for key in record.data.removed.iter().filter(|key| record.service(key).is_some()) {
        waits
            .entry(key.clone())
            .or_insert(Wait::Companion("waits until its data is back".to_owned()));
    }
    if scope.is_beside_build() {
        // A container that has failed on probation goes back now, although its fix is being built.
        waits.extend(of_last_failure(record));
    }
    for renamed in &stacks.renamed {
        if scope.is_rollback() || record.accepted.contains(&renamed.fingerprint()) {
            continue;
        }
        let wait = Wait::Deferred(format!("project {} may take its place", renamed.to));
        for name in &renamed.services {
            waits.entry(ServiceKey::new(&renamed.from, name)).or_insert(wait.clone());
        }
    }
    waits
}

/// The wait of all compose services under a hold, or while an order is carried out.
fn hold(scope: RunScope<'_>, record: &Record) -> Option<Wait> {
    let name = scope.name();
    let held = record.hold.as_ref().map(|Hold { release, since }| {
        let since = since.format("%Y-%m-%d %H:%M UTC");
        format!("held on release {release} since {since}; `renew follow {name}` lets it follow git again")
    });
    let ordered = record.order_stage().filter(|stage| **stage != OrderStage::Open);
    let successor = record.succession.as_ref().and_then(|it| it.stands_in_for.as_ref());
    let held = held
        .or(successor.map(|it| format!("has left git, and runs on until {it} works in its place")));
    held.or(ordered.map(|_| format!("release {} stays for this run", record.release)))
        .map(Wait::Hold)
}

/// Lists the compose services whose target has failed, also if it is due for another try.
pub fn of_failed(
    scope: RunScope<'_>,
    record: &Record,
    stacks: &Stacks,
    desired: &Desired,
    images: Option<&BTreeMap<String, ImageFact>>,
) -> BTreeMap<ServiceKey, Wait> {
    let failed = failed_targets(scope, record, stacks);
    quarantine::waits(&failed, desired, images, DateTime::<Utc>::MIN_UTC)
}

/// Lists the compose services that stay on the current release after a failed change, whatever git
/// declares by now.
fn of_last_failure(record: &Record) -> impl Iterator<Item = (ServiceKey, Wait)> {
    record.services().filter(|_| record.went_back).filter_map(|(key, _)| {
        let entry = record.last_quarantine(&key).filter(|entry| entry.holds())?;
        let wait = Wait::Quarantine(describe(entry, record, &key));
        record.attempt(&key).is_none().then_some((key, wait))
    })
}

/// The error of every run of `service` for as long as a failed target keeps a compose service
/// waiting.
pub fn problem(service: &str, waits: &Waits) -> Option<Problem> {
    let retry = format!("`renew retry {service}` tries it again now");
    let mut failed = Vec::new();
    for (ServiceKey { service: name, .. }, wait) in &waits.by_service {
        if let Wait::Quarantine(what) = wait {
            failed.push(format!("the new version of {name} is not tried again: it {what}"));
        }
    }
    if !failed.is_empty() {
        let more = failed.len().saturating_sub(FAILURES_NAMED);
        failed.truncate(FAILURES_NAMED);
        failed.extend((more > 0).then(|| format!("nor are those of {more} more compose services")));
        let message = failed.join("\n");
        let resolution = format!("push a fix; {retry}; `renew why {service}` shows what happened");
        return Some(Problem::engine(Cause::Quarantined, message, resolution));
    }
    if let Some((key, wait)) =
        waits.by_service.iter().find(|(_, wait)| matches!(wait, Wait::Retry(_)))
    {
        let message = format!("{} is {}", key.service, wait.description());
        return Some(Problem::engine(Cause::RetriedLater, message, retry));
    }
    // No failure is this service's own, so it went back because another failed with a shared file.
    let (key, wait) =
        waits.by_service.iter().find(|(_, wait)| matches!(wait, Wait::Companion(_)))?;
    let message = format!("the new version of {} {}", key.service, wait.description());
    Some(Problem::engine(Cause::Quarantined, message, "`renew status` shows the failure"))
}

/// The quarantine with its definitions as the installed compose reads them, so that an upgrade of
/// compose does not lift it.
fn failed_targets(scope: RunScope<'_>, record: &Record, stacks: &Stacks) -> quarantine::AllFailed {
    let mut all = quarantine::AllFailed::new();
    for (project, services) in &record.quarantine {
        for (name, entries) in services {
            let key = ServiceKey::new(project, name);
            let failed = all.entry(key.clone()).or_default();
            for entry in entries.iter().filter(|entry| entry.holds()) {
                let is_asked_for = scope.cx.clients.urgency.asked_at > Some(entry.since);
                // A change that failed on a taken port is due at once: the preflight blocks it while
                // that lasts.
                let is_due = (entry.checked_locally || is_asked_for) && !scope.is_rollback();
                failed.push(quarantine::QuarantinedTarget {
                    target: quarantine::ServiceTarget {
                        definition: stacks.comparable_hash(&key, &entry.target),
                        files: entry.target.files.clone(),
                        env: entry.target.env_sha256.clone(),
                        image: entry.target.image.clone(),
                        image_id: Some(entry.target.image_id.clone()).filter(|id| !id.is_empty()),
                        digests: entry.target.image_digests.clone(),
                        absent: entry.absent,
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

/// A failed target is the same under another name. So each new compose service inherits the failures of
/// those that have left its project, and if it matches one, the old name keeps running in its place.
fn follow_renames(failed: &mut quarantine::AllFailed, record: &Record, desired: &Desired) {
    let mut left = failed.clone();
    left.retain(|key, _| desired.service(key).is_none() && record.service(key).is_some());
    for (new, _) in desired.services().filter(|(key, _)| record.service(key).is_none()) {
        for (old, failures) in left.iter().filter(|(old, _)| old.project == new.project) {
            for failure in failures.iter().filter(|failure| failure.with.is_none()) {
                failed.entry(new.clone()).or_default().push(failure.clone());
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
    let good = record.service(key).filter(|good| !record.images.built.contains_key(&good.image));
    let since = entry.since.format("%Y-%m-%d %H:%M UTC");
    // A commit that merely happened to be the newest is not blamed.
    let commit = match good.filter(|good| entry.is_moved_tag(good)) {
        Some(_) => format!("its tag moved to image {}", short_id(&entry.target.image_id)),
        None => short(&entry.commit).to_owned(),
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
