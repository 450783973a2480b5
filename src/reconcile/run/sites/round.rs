//! Words the changes of the round in which a site was lost, and the ways to undo them. Changes nothing.

use std::collections::BTreeSet;

use chrono::{DateTime, Utc};

use super::others::{self, RecentChange};
use crate::decide::next_command::NextCommand;
use crate::decide::plan::ServiceKey;
use crate::reconcile::run::scope::RunScope;
use crate::state::{Record, ServiceRecord};

/// The way back where no release is.
const REVERT: &str = "`git revert` of its commit undoes a stack that has come or gone";

/// Describes what a service has changed since a time, and the way to undo that.
pub fn change_of(
    scope: RunScope<'_>,
    service: &str,
    since: DateTime<Utc>,
) -> Option<(String, String)> {
    let record = scope.cx.state.record(service).ok()?;
    if record.services().next().is_none() && record.attempts.is_empty() {
        return Some((format!("{service} (taken down)"), REVERT.to_owned()));
    }
    let recent = others::changed_since(&scope.cx.state, service, &record, since);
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
