//! Finds what a service has changed since a site has answered, and words that with the way to undo it.
//! Changes nothing.

use std::collections::BTreeSet;

use chrono::{DateTime, Utc};

use renew_core::decide::needs::Keys;
use renew_core::decide::next_command::NextCommand;
use renew_core::decide::plan::ServiceKey;
use renew_core::state::{History, Record, Release, ServiceRecord, StateDir, releases};

/// The way back where no release is.
const REVERT: &str = "`git revert` of its commit undoes a stack that has come or gone";

/// Returns true if a run has begun to change the service of a `record`, and has not finished.
pub fn is_changing(record: &Record) -> bool {
    let mut attempts = record.attempts.values().flat_map(|all| all.values());
    attempts.any(|attempt| !attempt.ended) || !record.data.stopped.is_empty()
}

/// The difference between the present release of a service and an earlier one.
pub struct RecentChange {
    /// The compose services that have another version, or have come or gone.
    pub keys: Keys,
    /// The earlier release, if that is still kept.
    pub from: Option<Release>,
}

/// Finds what the releases of a `service` have changed since the time `at`. Healing is no change, and
/// neither is one that was rolled back.
pub fn changed_since(
    state: &StateDir,
    service: &str,
    record: &Record,
    at: DateTime<Utc>,
) -> Option<RecentChange> {
    record.at.filter(|written| *written > at)?;
    // The history lacks a release until its run has ended.
    let released = History::read_status(state, service).unwrap_or_default().released;
    let is_older = |id| released.get(&id).is_some_and(|since| *since <= at);
    if is_older(record.release) {
        return None;
    }
    let mut keys: Keys = record.services().map(|(key, _)| key).collect();
    let earlier = releases::load(state, service).into_iter().rfind(|it| is_older(it.id));
    if let Some(earlier) = &earlier {
        keys.extend(earlier.services().map(|(key, _)| key));
        keys.retain(|key| {
            earlier.service(key).zip(record.service(key)).is_none_or(|(old, new)| !old.runs_as(new))
        });
    }
    Some(RecentChange { keys, from: earlier })
}

/// Describes what a service has changed since a time, and the way to undo that.
pub fn change_of(
    state: &StateDir,
    service: &str,
    since: DateTime<Utc>,
) -> Option<(String, String)> {
    let record = state.record(service).ok()?;
    if record.services().next().is_none() && record.attempts.is_empty() {
        return Some((format!("{service} (taken down)"), REVERT.to_owned()));
    }
    let recent = changed_since(state, service, &record, since);
    let parts = Vec::from_iter(parts_of(&record, recent.as_ref())).join(", ");
    if parts.is_empty() {
        // The site may have needed the change that has gone back.
        let advice =
            format!("{} tries the change of {service} again", NextCommand::Retry.command(service));
        let went_back = record.went_back && record.at > Some(since);
        return went_back.then(|| (format!("{service} (rolled back)"), advice));
    }
    // A change that has failed and stays is no release, so the present one is the way back.
    let from = recent.map_or(Some(record.release), |change| change.from.map(|it| it.id));
    let back = from.filter(|_| record.is_release()).map_or(REVERT.to_owned(), |release| {
        format!("`renew rollback {service} --to {release}` undoes the change of {service}")
    });
    Some((record.hide_secrets(&format!("{service} ({parts})")), back))
}

/// Names what is new in a `recent` release, and in the changes that have failed and stay.
fn parts_of(record: &Record, recent: Option<&RecentChange>) -> BTreeSet<String> {
    let mut parts = BTreeSet::new();
    if let Some(RecentChange { keys, from }) = recent {
        let before = |key| from.as_ref().and_then(|release| release.service(key));
        parts.extend(keys.iter().map(|key| describe(key, before(key), record.service(key))));
    }
    for (project, attempts) in &record.attempts {
        for (name, attempt) in attempts.iter().filter(|(_, it)| it.left_because.is_some()) {
            let key = ServiceKey::new(project, name);
            parts.insert(describe(&key, record.service(&key), Some(&attempt.goal)));
        }
    }
    parts
}

fn describe(key: &ServiceKey, old: Option<&ServiceRecord>, new: Option<&ServiceRecord>) -> String {
    let Some(new) = new else { return format!("without {}", key.service) };
    // The goal of an attempt may lack the id of its image.
    let has_same_image = |old: &ServiceRecord| {
        old.image == new.image && (old.image_id == new.image_id || new.image_id.is_empty())
    };
    match old.is_some_and(has_same_image) {
        true => format!("other settings for {}", key.service),
        false => new.image.clone(),
    }
}
