//! Lets a commit accept a change that renew refuses because it would leave data behind, such as a
//! mount that moves to another volume.
//!
//! The refusal offers an ID, and a commit consents by listing that ID under `accepted` in a stack's
//! `x-renew`. `review` runs after the first draft of a plan. It enters the same fingerprints (the
//! identifiers of refusals) into the record as `renew accept`, so no later step knows the
//! difference. The ID covers the *stakes*, a hash of each refusal, and the present release, so an
//! old line in git cannot accept a later change.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Value, json};

use super::files::written_files;
use super::networks::NetworkFacts;
use super::versions::Versions;
use super::{Target, listed_ids};
use crate::observe::Observation;
use crate::run::scope::RunScope;
use renew_base::secrets::hide;
use renew_base::sys::env::hostname;
use renew_base::sys::sha256::sha256;
use renew_core::config::ByCommit;
use renew_core::config::stack_settings::IdList;
use renew_core::decide::plan::{Action, Refusal, RefusalKind, ServiceKey, refusals};
use renew_core::state::Record;
use renew_core::state::record::consent::{Consent, ConsentRequest, GivenConsent, OpenRefusal};
use renew_stacks::model::Model;
use renew_stacks::model::views::{MountKind, ServiceView};
use renew_stacks::stack::declared;

/// Brings the consents of a `record` in step with git, and notes what a commit could still accept.
/// Returns true if the accepted refusals have changed, so that the `planned` actions are out of
/// date.
pub fn review(
    scope: RunScope<'_>,
    target: &Target,
    observation: &Observation,
    planned: &[Action],
    record: &mut Record,
) -> bool {
    let Consent { request, given, open, .. } = &record.consent;
    let mut unplanned_refusals = unplanned_refusals(scope, target);
    let is_idle = planned.iter().all(Action::is_idle)
        && unplanned_refusals.is_empty()
        && open.is_empty()
        && request.is_none()
        && given.is_none();
    // A commit can take back what another has accepted, but not in the middle of that change.
    let is_under_way =
        given.is_some() && record.attempts.values().flatten().any(|(_, it)| !it.ended);
    // Neither does an inner run (such as a rollback) review anything, nor one whose commit does not
    // resolve.
    if is_idle || is_under_way || scope.is_inner() || target.stacks.resolve_error.is_some() {
        return false;
    }
    let (at, stacks) = (versions(scope, target, observation), &target.stacks);
    // renew.json decides whether a commit may consent. It must allow `x-renew`, must not limit the
    // stack's access to the host (`contained`), and must not turn `approval_by_commit` off.
    let host = scope.configured;
    let may_offer_id = host.host_settings.reads_stacks && host.contained.is_none();
    let counts = |id: &str| {
        may_offer_id
            && host.approval_by_commit != ByCommit::Nothing
            && listed_ids::is_listed(stacks, IdList::Accepted, id)
    };

    // Take out what a commit has accepted earlier, and find what is refused without it.
    let before = record.accepted.clone();
    let Consent { given, n_ended, used, old_containers, .. } = record.consent.clone();
    record.accepted.retain(|it| given.as_ref().is_none_or(|given| !given.refusals.contains(it)));
    unplanned_refusals.retain(|refusal| !record.accepted.contains(&refusal.fingerprint));
    let refused = may_offer_id.then(|| acceptable(&at, &record.accepted)).flatten();
    let refused = refused.map(|of_plan| [of_plan, unplanned_refusals].concat()).unwrap_or_default();
    let stakes = BTreeSet::from_iter(refused.iter().map(stake_of));
    // The earlier consent lasts while git lists its ID, and nothing more is at stake than then.
    let given = given.filter(|given| counts(&given.id) && stakes.is_subset(&given.stakes));

    let mut consent = Consent { given, n_ended, used, old_containers, ..Consent::default() };
    // For refusals without a consent: accept them if git lists their ID, and else offer that ID.
    if !refused.is_empty() && consent.given.is_none() {
        let id = id_of(scope, record, &stakes);
        if counts(&id) {
            let by = listed_ids::writer_of(scope, stacks, &id);
            let refusals = refused.into_iter().map(|refusal| refusal.fingerprint).collect();
            consent.given = Some(GivenConsent { id, by, stakes, refusals });
        } else {
            consent.request = request_for(&at, id, &refused, &target.network_facts);
            consent.stakes = stakes;
        }
    }
    record.accepted.extend(consent.given.iter().flat_map(|given| given.refusals.clone()));
    record.consent = consent;
    record.consent.open = open_refusals(scope, target, observation, &record.accepted);
    record.accepted != before
}

/// The refusals that git's changes run into, without the `accepted` ones.
pub fn open_refusals(
    scope: RunScope<'_>,
    target: &Target,
    observation: &Observation,
    accepted: &BTreeSet<String>,
) -> Vec<OpenRefusal> {
    let mut all = refused(&versions(scope, target, observation), accepted);
    all.extend(unplanned_refusals(scope, target));
    all.retain(|refusal| !accepted.contains(&refusal.fingerprint));
    let open = |refusal: &Refusal| OpenRefusal {
        stake: stake_of(refusal),
        description: in_words(refusal, &target.network_facts),
        needs_shell: refusal.kind.needs_shell(),
    };
    all.iter().map(open).collect()
}

fn versions<'a>(
    scope: RunScope<'a>,
    target: &'a Target,
    observation: &'a Observation,
) -> Versions<'a> {
    let Target { stacks, desired, decision, .. } = target;
    let exempt = decision.going_back().cloned().collect();
    Versions { scope, stacks, desired, observation, exempt }
}

/// The refusals that the planner does not know, accepted or not.
pub fn unplanned_refusals(scope: RunScope<'_>, target: &Target) -> Vec<Refusal> {
    [written_files::refusals(scope, target), target.abandoned.refusals.clone()].concat()
}

/// Updates the consent in the `new` record at the end of a run. A consent ends once none of its
/// refusals is among the accepted ones any more. An open request gets its ID anew, since that
/// depends on the release, which changes if another compose service's change has gone ahead.
pub fn settle(scope: RunScope<'_>, new: &mut Record) {
    if let Some(given) = &mut new.consent.given {
        given.refusals.retain(|it| new.accepted.contains(it));
        if given.refusals.is_empty() {
            new.consent.end();
        }
    }
    if let Some(request) = new.consent.request.take() {
        let id = id_of(scope, new, &new.consent.stakes);
        new.consent.request = Some(ConsentRequest { id, ..request });
    }
}

/// A short hash of what a refusal puts at stake. It includes the description, because the
/// fingerprint of a renamed project does not say which data stays behind.
pub fn stake_of(refusal: &Refusal) -> String {
    format!("{:.16}", sha256(&format!("{} {}", refusal.fingerprint, refusal.description)))
}

/// The ID that accepts these `stakes` on this host at this point of its history. A rollback brings
/// the number of a release back, so the ID also depends on the number of the newest release and the
/// count of ended consents, which do not go back.
fn id_of(scope: RunScope<'_>, record: &Record, stakes: &BTreeSet<String>) -> String {
    let moment = (record.release, record.newest_release, record.consent.n_ended);
    listed_ids::id_for(scope, &json!([hostname(), scope.name(), moment, stakes]).to_string())
}

/// The refusals of git's changes that nobody has `accepted`.
fn refused(at: &Versions<'_>, accepted: &BTreeSet<String>) -> Vec<Refusal> {
    let Observation { record, observed, .. } = at.observation;
    let mut refused = refusals(at.desired, &at.stacks.memory(record), observed);
    refused.retain(|refusal| !accepted.contains(&refusal.fingerprint));
    if refused.is_empty() {
        return refused;
    }
    // Only the refusals that a planned change would run into count. A repair may run into a database too.
    let changes = at.changes(observed);
    refused.retain(|refusal| {
        refusal.kind == RefusalKind::DataInContainer
            || changes.iter().any(|action| refusal.is_caused_by(action))
    });
    refused
}

/// The same, but `None` if any of them can only be accepted on the host.
fn acceptable(at: &Versions<'_>, accepted: &BTreeSet<String>) -> Option<Vec<Refusal>> {
    let Observation { record, observed, .. } = at.observation;
    let refused = refused(at, accepted);
    if refused.is_empty() {
        return Some(refused);
    }
    // A commit may only accept the moves of mounts that git itself has edited. A mount also moves
    // if an image drops a `VOLUME`, or if somebody has changed a container or a link.
    let mut edited = observed.clone();
    for container in &mut edited.containers {
        let key = container.key();
        container.mounts.retain(|mount| is_edited(at, &key, &mount.target));
    }
    let of_edits = refusals(at.desired, &at.stacks.memory(record), &edited);
    let is_covered = |refusal: &Refusal| match refusal.kind {
        RefusalKind::MountMoved => of_edits.contains(refusal),
        RefusalKind::ProjectRenamed
        | RefusalKind::ProjectLeft
        | RefusalKind::Network
        | RefusalKind::UntrackedFiles
        | RefusalKind::DataInContainer => true,
        _ => false,
    };
    refused.iter().all(is_covered).then_some(refused)
}

/// Returns true if git declares another mount than the release has at `target`, a path inside the
/// container.
fn is_edited(at: &Versions<'_>, key: &ServiceKey, target: &str) -> bool {
    // The container of a failed first start has no release.
    let Some(recorded) = at.observation.record.service(key) else { return true };
    let Some((stack, service)) = declared(&at.stacks.list, key) else { return false };
    source_at(&recorded.definition, target) != source_at(&stack.model().definition(service), target)
}

/// The type and source of a mount in a `definition`, with the name of its volume.
fn source_at<'d>(
    definition: &'d Value,
    target: &str,
) -> Option<(MountKind<'d>, Option<&'d str>, Option<&'d str>)> {
    let mut mounts = ServiceView::of(definition).mounts();
    let mount = mounts.find(|it| it.target().map(Path::new) == Some(Path::new(target)))?;
    let volume = Model::new(definition).volume(mount.source().unwrap_or_default());
    Some((mount.kind(), mount.source(), volume.name()))
}

/// Makes the request that offers `id`. Returns `None` if git has no compose file in which the ID
/// could be listed.
fn request_for(
    at: &Versions<'_>,
    id: String,
    refused: &[Refusal],
    facts: &NetworkFacts,
) -> Option<ConsentRequest> {
    let all = at.stacks.list.iter();
    let concerned =
        all.clone().filter(|it| refused.iter().any(|refusal| refusal.project == it.project()));
    // Suggest a file of a stack that has a refusal, or else of any stack.
    let file = concerned.chain(all).find_map(|stack| listed_ids::file_of(stack, at.scope))?;
    Some(ConsentRequest {
        id,
        changes: refused.iter().map(|refusal| in_words(refusal, facts)).collect(),
        file: (at.scope.configured.approval_by_commit != ByCommit::Nothing).then_some(file),
    })
}

fn in_words(refusal: &Refusal, facts: &NetworkFacts) -> String {
    let mut words = refusal.describe();
    facts.add_to(&mut words);
    hide(&words)
}
