//! `renew approve`: lets the next run deploy a change that is configured to wait for a person's
//! approval. Changes no container.
//!
//! The approval is stored for one exact version. The command works out anew which change waits, and
//! fails if that is not the one which the person was asked about, for instance after a tag has
//! moved.

use std::sync::Arc;

use super::lock_as_seen;
use crate::context::Context;
use crate::pass::{PassRequest, with_preview_context};
use crate::run::resolve_only;
use crate::run::scope::RunScope;
use renew_base::problem::{Cause, Problem};
use renew_base::secrets;
use renew_base::text::sanitize::one_line;
use renew_clients::connections::Clients;
use renew_core::config::Service;
use renew_core::state::AsShown;
use renew_core::state::record::approvals::{ApprovalRequest, Approved};

/// Approves the change that waits, and returns it. Without an `id`, the change is meant that the
/// last run has asked about. Returns `None` if nothing needs approval.
///
/// # Errors
/// Fails if another change waits than the one that is meant, no plan can be made, or the state
/// cannot be written.
pub fn approve(
    clients: &Clients<'_>,
    request: &PassRequest<'_>,
    service: &Service,
    id: Option<&str>,
    approver: &str,
    seen: Option<&AsShown>,
) -> Result<Option<ApprovalRequest>, Problem> {
    let _run = secrets::SecretScope::open();
    let approved = with_preview_context(clients, request, |cx, fetch_error| {
        // A failed fetch is only a warning. The approval is for one exact version, so it does no
        // harm if the remote has a newer one.
        cx.report(fetch_error).problems.iter().for_each(|problem| log::warn!("{problem}"));
        cx.state.prepare()?;
        store(cx, service, id, approver, seen)
    });
    approved.flatten().map_err(Problem::without_secrets)
}

/// Works out which change waits, checks that it is the intended one, and records its approval.
fn store(
    cx: &Context<'_>,
    service: &Service,
    id: Option<&str>,
    approver: &str,
    seen: Option<&AsShown>,
) -> Result<Option<ApprovalRequest>, Problem> {
    let (name, scope) = (service.name.as_str(), RunScope::preview(cx, service));
    let lock = lock_as_seen(&cx.state, name, seen)?;
    let (mut target, resolved) = resolve_only(scope)?;
    // The commit does not resolve, and the stacks are only those of an earlier run.
    if let Some(problem) = &target.stacks.resolve_error {
        return Err(problem.clone());
    }
    let service = Arc::clone(&target.service);
    let mut approvals =
        target.observe(scope.with(&service), &resolved, &[].into())?.record.approvals;
    let mut record = cx.state.record(name)?;
    // The change that the last run asked about is intended, unless the person has given an id.
    let waiting = approvals.request.take();
    let last_asked = record.approvals.request.as_ref().filter(|_| waiting.is_some());
    let intended_id = id.or(last_asked.map(|it| it.id.as_str()));
    // If the intended change is not the one that waits, that is an error, unless it is approved
    // already and nothing else waits.
    if let Some(intended_id) = intended_id
        .map(str::to_lowercase)
        .filter(|it| waiting.as_ref().is_none_or(|now| now.id != *it))
    {
        let is_given = waiting.is_none() && approvals.given.iter().any(|it| it.id == intended_id);
        return match seen {
            _ if is_given => Ok(None),
            Some(_) => Err(AsShown::overtaken(name)),
            None => Err(outdated(name, &intended_id, waiting.as_ref())),
        };
    }
    let Some(waiting) = waiting else { return Ok(None) };
    // The approval is for the exact versions that wait.
    let given = target.question.targets.drain(..).map(|target| Approved {
        target,
        id: waiting.id.clone(),
        by: approver.to_owned(),
        is_in_git: false,
    });
    approvals.grant(given);
    record.approvals = approvals;
    cx.state.store(&lock, &record).map(|()| Some(waiting))
}

fn outdated(service: &str, id: &str, waiting: Option<&ApprovalRequest>) -> Problem {
    let (waits, resolution) = match waiting {
        Some(waiting) => (
            format!("this one is: {}", waiting.changes.join("; ")),
            format!("{} approves that", waiting.command(service)),
        ),
        None => (
            "nor is any other".to_owned(),
            format!("`renew plan {service}` shows what the next run does"),
        ),
    };
    Problem::setup(
        Cause::NeedsApproval,
        format!("no change {} of {service} is waiting; {waits}", one_line(id)),
        resolution,
    )
}
