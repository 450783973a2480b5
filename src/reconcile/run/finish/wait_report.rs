//! Collects at the end of a run what people have to hear about changes that wait for them. Changes
//! nothing.
//!
//! A wait is announced when it begins. Suppose that `web` already waits for `renew approve`, and
//! that a new commit makes `db` wait too. The result of the run stays the same, so this news needs
//! a message of its own, an `Aside`. So do a new request to accept a refused change by commit, and
//! an ID in `x-renew` that approves or accepts nothing on this host.

use crate::report::WaitReport;
use crate::run::applied::Applied;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::run::targets::files::written_files;
use renew_base::problem::Cause;
use renew_base::secrets::hide;
use renew_core::config::stack_settings::IdList;
use renew_core::decide::plan::{Action, Reason};
use renew_core::decide::settings::Block;
use renew_core::events::{Aside, EventName, Remedy};
use renew_core::state::Record;
use renew_core::state::record::pending::PendingChange;

/// Finds the news by comparing the `old` record, with which the run began, with the stored one.
pub fn after_run(scope: RunScope<'_>, plan: &Plan, old: &Record, applied: &Applied) -> WaitReport {
    // All is well with every compose service, so nothing waits.
    if plan.actions.iter().all(Action::is_quiet) {
        return WaitReport::default();
    }
    let Ok(new) = scope.cx.state.record(scope.name()) else { return WaitReport::default() };
    let advice = advice(scope.name(), &new);
    let mut asides = Vec::new();
    // The run may send an event with the same news anyway.
    let mut add_aside = |reason: &str, message: &str, event_with_same_news| {
        asides.push(Aside {
            reason: reason.to_owned(),
            message: hide(message),
            advice: advice.clone(),
            told_by: event_with_same_news,
        });
    };
    // A change that this run has tried and rolled back does not wait.
    let untried = |(action, _): &(&Action, _)| {
        applied
            .action(&action.key())
            .is_none_or(|it| !it.makes() || !plan.target.follows_git(&it.key()))
    };
    for (action, image_step) in joined(plan, old, &new).into_iter().filter(untried) {
        let Action { compose_service, detail, .. } = action;
        let event_with_same_news = match action.reason {
            Reason::Refused => EventName::Refused,
            _ if applied.blocked.contains_key(&action.key()) => EventName::Failed,
            _ => EventName::Deferred,
        };
        let change = format!("a new change of {compose_service}{image_step}");
        let message = match new.hold {
            Some(_) => format!("{change} waits too, since a rollback holds the service: {detail}"),
            None => format!("{change} waits too: {detail}"),
        };
        add_aside(Reason::Deferred.name(), &message, Some(event_with_same_news));
    }
    // Announce a request to accept a refused change, if the previous run did not make the same one
    // and there is a `file` to commit its ID to. A run reports only one problem, so the failure of
    // another compose service would hide the refusal, and with it the line to commit.
    if let Some(request) = new.consent.request.as_ref().filter(|it| it.file.is_some())
        && applied.earlier_request.as_ref() != Some(request)
        && (plan.actions.iter().any(|action| action.reason == Reason::Refused)
            || !written_files::conflicts(scope, &plan.target).is_empty())
    {
        add_aside(Reason::Refused.name(), &request.describe(), Some(EventName::Refused));
    }
    if let Some(message) = stray_ids(plan, old, &new, &applied.earlier_settings) {
        add_aside(Cause::NoEffect.key(), &message, None);
    }
    // A commit's consent has been used if a refusal that it accepted (one of its `refusals`) is no
    // longer listed in the record.
    let used_consent =
        old.consent.given.as_ref().filter(|it| !it.refusals.is_subset(&new.accepted));
    WaitReport {
        approval_id: None,
        acceptance_note: used_consent
            .map(|given| format!("accepted by {} ({})", given.by, given.id)),
        consent_request: new.consent.request,
        news: asides,
    }
}

/// Returns the ways to end the waits of a service: approving, accepting, or else `renew plan`.
fn advice(service: &str, record: &Record) -> Vec<(Remedy, String)> {
    let (approval, consent) = (&record.approvals.request, &record.consent.request);
    let mut remedies =
        Vec::from_iter(approval.iter().map(|it| (Remedy::Approve, hide(&it.advice(service)))));
    remedies.extend(consent.iter().map(|it| (Remedy::Accept, hide(&it.advice(service)))));
    if remedies.is_empty() {
        remedies.push((Remedy::Plan, format!("see `renew plan {service}`")));
    }
    remedies
}

/// Returns the changes that have newly joined an earlier wait, each with a text such as
/// ` (web:1 -> web:2)` if its image changes. Failed changes are left out, and so are those that the
/// request for approval names itself.
fn joined<'p>(plan: &'p Plan, old: &Record, new: &Record) -> Vec<(&'p Action, String)> {
    // Without an earlier wait that goes on, there is nothing to join. Such a wait is a change that
    // is still pending, or the hold of a rollback by hand whose `order` has been carried out.
    let was_held = old.hold.is_some() && old.order.is_none();
    if !was_held && old.pending.changes.iter().all(|earlier| new.pending.of(&earlier.key).is_none())
    {
        return Vec::new();
    }
    let decision = &plan.target.decision;
    // A change is new if it was not pending before, or if git now declares something else for it.
    // One without a `target` is only a moved tag, and counts if its image is held back.
    let is_new = |change: &&PendingChange| match (old.pending.of(&change.key), &change.target) {
        (Some(earlier), Some(now)) => {
            earlier.target.as_ref().is_some_and(|it| it.sha256 != now.sha256)
        }
        (Some(_), None) => false,
        (None, Some(_)) => true,
        (None, None) => decision.deferred_images().any(|(key, _)| *key == change.key),
    };
    let mut parts = Vec::new();
    for PendingChange { key, target, .. } in new.pending.changes.iter().filter(is_new) {
        if decision.failures().any(|(failed, _)| failed == key)
            || plan.target.question.targets.iter().any(|asked| asked.key == *key)
        {
            continue;
        }
        let images = new.service(key).zip(target.as_ref().and_then(|it| it.image.as_ref()));
        let step = images.filter(|(recorded, image)| recorded.image != **image);
        let step = step.map(|(recorded, image)| format!(" ({} -> {image})", recorded.image));
        let action = plan.actions.iter().find(|action| action.belongs_to(key));
        parts.extend(action.map(|action| (action, step.unwrap_or_default())));
    }
    parts
}

/// Describes the IDs that a commit has added to `approved` or `accepted` in `x-renew` in vain, as
/// with a typing error.
///
/// An ID is reported only if its stack waits for one, and no new ID matches on this host. In any
/// other case the IDs are likely to be meant for other hosts.
fn stray_ids(
    plan: &Plan,
    old: &Record,
    new: &Record,
    earlier_settings: &[Block],
) -> Option<String> {
    // Collect the compose services that wait for a person.
    let refused = plan.actions.iter().filter(|it| it.reason == Reason::Refused);
    let mut waiting = Vec::from_iter(refused.map(|action| &action.compose_service));
    if new.approvals.request.is_some() || new.consent.request.is_some() {
        waiting.extend(new.pending.changes.iter().map(|change| &change.key.service));
    }
    let mut strays = Vec::new();
    for list in IdList::ALL {
        let earlier_ids = Vec::from_iter(earlier_settings.iter().flat_map(|block| block.ids(list)));
        let matched_ids: Vec<&String> = match list {
            IdList::Approved => new.approvals.given.iter().map(|it| &it.id).collect(),
            IdList::Accepted => old.consent.given.iter().map(|it| &it.id).collect(),
        };
        for block in &new.settings.latest {
            // An `x-renew` block holds for all compose services, or `only_for` some.
            let is_in_block =
                |name: &&String| block.only_for.as_ref().is_none_or(|it| it.contains(*name));
            for listed in block.ids(list).iter().filter(|listed| !earlier_ids.contains(listed)) {
                if matched_ids.iter().any(|id| listed.is(id)) {
                    return None;
                }
                if waiting.iter().any(is_in_block) {
                    strays.push(format!("`{}: [{listed}]`", list.key()));
                }
            }
        }
    }
    let strays = (!strays.is_empty()).then(|| strays.join(", "))?;
    Some(format!(
        "x-renew now has {strays}, which matches nothing that a commit can allow on this host"
    ))
}
