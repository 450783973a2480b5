//! Consent by a commit, which lists an ID under `accepted` in a stack's `x-renew`. It enters the same
//! fingerprints into the record as `renew accept`, so no later step knows the difference.

use std::collections::BTreeSet;

use serde_json::json;

use super::versions::Versions;
use super::{Target, listed_ids};
use crate::config::stack_settings::IdList;
use crate::decide::plan::{Action, Danger, DangerKind, ServiceKey, dangers};
use crate::reconcile::observe::Observation;
use crate::reconcile::run::scope::RunScope;
use crate::reconcile::stack::declared;
use crate::secrets::hide;
use crate::state::Record;
use crate::state::consent::{Consent, ConsentRequest, GivenConsent};
use crate::sys::env::hostname;

/// Brings the consents of a `record` in step with git, and notes what a commit could still accept. Returns
/// true if the `planned` actions are out of date now.
pub fn review(
    scope: RunScope<'_>,
    (target, observation): (&Target, &Observation),
    planned: &[Action],
    record: &mut Record,
) -> bool {
    let is_idle =
        planned.iter().all(Action::is_idle) && record.pending.consent == Consent::default();
    if is_idle || scope.is_inner() || target.stacks.fallen_back.is_some() {
        return false;
    }
    let Target { stacks, desired, decision, .. } = target;
    let exempt = decision.going_back().cloned().collect();
    let at = Versions { scope, stacks, desired, observation, exempt };
    let host = scope.configured;
    let has_say = host.host_settings.reads_stacks && host.contained.is_none();
    let counts = |id: &str| {
        has_say && host.approval_by_commit && listed_ids::is_listed(stacks, IdList::Accepted, id)
    };

    let before = record.accepted.clone();
    let mut given = std::mem::take(&mut record.pending.consent).given;
    record.accepted.retain(|it| given.as_ref().is_none_or(|given| !given.dangers.contains(it)));
    // A commit can take back what another has accepted, but not in the middle of that change.
    let is_under_way = record.attempts.values().flatten().any(|(_, attempt)| !attempt.ended);
    given.take_if(|given| !counts(&given.id) && !is_under_way);

    let refused = if has_say { acceptable(&at, &record.accepted) } else { Vec::new() };
    let dangers = BTreeSet::from_iter(refused.iter().map(|danger| danger.fingerprint.clone()));
    if !dangers.is_empty() && given.as_ref().is_none_or(|it| !dangers.is_subset(&it.dangers)) {
        let id = id_of(scope, record, &dangers);
        if counts(&id) {
            given =
                Some(GivenConsent { by: listed_ids::writer_of(scope, stacks, &id), id, dangers });
        } else {
            record.pending.consent =
                Consent { request: request(&at, id, &refused), dangers, given: None };
        }
    }
    record.accepted.extend(given.iter().flat_map(|given| given.dangers.clone()));
    record.pending.consent.given = given;
    record.accepted != before
}

/// Forgets a consent that the `new` record has used up. The request gets the ID for its release, which is
/// another if a neighbour's change has gone ahead.
pub fn settle(scope: RunScope<'_>, new: &mut Record) {
    let mut consent = std::mem::take(&mut new.pending.consent);
    if let Some(request) = &mut consent.request {
        request.id = id_of(scope, new, &consent.dangers);
    }
    if let Some(given) = &mut consent.given {
        given.dangers.retain(|it| new.accepted.contains(it));
    }
    consent.given.take_if(|given| given.dangers.is_empty());
    new.pending.consent = consent;
}

/// A rollback brings the number of a release back, but never that of the newest one.
fn id_of(scope: RunScope<'_>, record: &Record, dangers: &BTreeSet<String>) -> String {
    let release = (record.release, record.newest_release);
    listed_ids::id_for(scope, &json!([hostname(), scope.name(), release, dangers]).to_string())
}

/// The dangers of git's changes that nobody has `accepted` on the host; none if any of them needs that.
fn acceptable(at: &Versions<'_>, accepted: &BTreeSet<String>) -> Vec<Danger> {
    let Observation { record, observed, .. } = at.observation;
    let memory = at.stacks.memory(record);
    let mut refused = dangers(at.desired, &memory, observed);
    refused.retain(|danger| !accepted.contains(&danger.fingerprint));
    if refused.is_empty() {
        return refused;
    }
    let changes = at.changes(observed);
    refused.retain(|danger| changes.iter().any(|action| danger.is_caused_by(action)));

    // A mount also moves if an image drops a `VOLUME`, or if somebody has changed a container or a link.
    let mut without_images = observed.clone();
    without_images.images.clear();
    let of_files = dangers(at.desired, &memory, &without_images);
    let is_covered = |danger: &Danger| match danger.kind {
        DangerKind::MountMoved => {
            let mut keys = danger.services.iter().map(|it| ServiceKey::new(&danger.project, it));
            of_files.contains(danger) && keys.all(|key| has_edited_mounts(at, &key))
        }
        DangerKind::ProjectRenamed | DangerKind::ProjectLeft | DangerKind::Network => true,
        _ => false,
    };
    if refused.iter().all(is_covered) { refused } else { Vec::new() }
}

/// Returns true if git declares other mounts for a compose service than its release has.
fn has_edited_mounts(at: &Versions<'_>, key: &ServiceKey) -> bool {
    // The container of a failed first start has no release.
    let Some(past) = at.observation.record.service(key) else { return true };
    let Some((stack, service)) = declared(&at.stacks.list, key) else { return false };
    let new = stack.model().definition(service);
    let mut parts =
        ["/service/volumes", "/service/volumes_from", "/service/tmpfs", "/volumes"].iter();
    parts.any(|part| past.definition.pointer(part) != new.pointer(part))
}

/// Returns `None` if git has no file for the line.
fn request(at: &Versions<'_>, id: String, refused: &[Danger]) -> Option<ConsentRequest> {
    let all = at.stacks.list.iter();
    let concerned =
        all.clone().filter(|it| refused.iter().any(|danger| danger.project == it.project()));
    let file = concerned.chain(all).find_map(|stack| listed_ids::file_of(stack, at.scope))?;
    Some(ConsentRequest {
        id,
        changes: refused.iter().map(|danger| hide(&danger.describe())).collect(),
        file: at.scope.configured.approval_by_commit.then_some(file),
    })
}
