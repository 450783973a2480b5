//! `renew accept`: stores accepted dangers for the next run. Changes no container.

use crate::config::Service;
use crate::decide::plan::{Danger, DangerKind, ServiceKey, dangers, wanted};
use crate::problem::Problem;
use crate::reconcile::clients::Clients;
use crate::reconcile::context::Context;
use crate::reconcile::pass::{PassRequest, with_preview_context};
use crate::reconcile::run::resolve_only;
use crate::reconcile::run::scope::RunScope;
use crate::reconcile::stack::containment::not_allowed;
use crate::secrets::{self, hide};

/// What `accept` found of one service.
#[derive(Debug, Default)]
pub struct Accepted {
    /// Accepted now.
    pub now: Vec<Danger>,
    /// Accepted before, and waiting for the next run.
    pub before: Vec<Danger>,
}

impl Accepted {
    /// The same, fit to be said.
    #[must_use]
    pub fn without_secrets(mut self) -> Accepted {
        for danger in self.now.iter_mut().chain(&mut self.before) {
            danger.description = hide(&danger.description);
            danger.way_out = hide(&danger.way_out);
        }
        self
    }
}

/// Takes down that a person accepts what renew refuses to do to a service at the newest commit.
/// Nothing else changes.
///
/// # Errors
/// When no plan can be made, or the state cannot be written.
pub fn accept(
    host: &Clients<'_>,
    order: &PassRequest<'_>,
    service: &Service,
) -> Result<Accepted, Problem> {
    let _run = secrets::SecretScope::open();
    let accepted = with_preview_context(host, order, |cx, fetch_error| {
        for problem in cx.report(fetch_error).problems {
            // The next run works towards the same older commit, or refuses what is not this.
            log::warn!("{problem}");
        }
        cx.state.prepare()?;
        store(cx, service)
    });
    accepted.flatten().map(Accepted::without_secrets).map_err(Problem::without_secrets)
}

/// Takes down that a person accepts exactly what renew refuses to do to a service now.
///
/// # Errors
/// When no plan can be made, another run works on the service, or the state cannot be written; `not_allowed` where
/// nothing is refused that a person could accept.
fn store(cx: &Context<'_>, service: &Service) -> Result<Accepted, Problem> {
    let lock = cx.state.lock(service.name.as_str())?;
    let scope = RunScope::preview(cx, service);
    let (mut target, record) = resolve_only(scope)?;
    if let Some(problem) = &target.stacks.fallen_back {
        return Err(problem.clone());
    }
    let sight = target.observe(scope, &record)?;
    let memory = target.stacks.memory(&sight.record);
    let actions = wanted(&target.desired, &memory, &sight.observed);
    let mut found = dangers(&target.desired, &memory, &sight.observed);
    let stands = |danger: &Danger| match danger.kind {
        DangerKind::ProjectMismatch => true,
        // It can be accepted before any change is refused for it.
        DangerKind::ExposesRepository if !memory.accepted.contains(&danger.fingerprint) => true,
        _ => actions.iter().any(|action| danger.is_caused_by(action)),
    };
    // What was made otherwise and needs no change is made anew only for somebody who has nothing else to accept.
    let only_otherwise = !found.iter().any(stands);
    found.retain(|one| stands(one) || only_otherwise && one.kind == DangerKind::MadeOtherwise);
    let (refused, found): (Vec<Danger>, Vec<Danger>) =
        found.into_iter().partition(|danger| danger.kind == DangerKind::NotAllowed);
    let of = refused
        .iter()
        .flat_map(|one| one.services.iter().map(move |name| ServiceKey::new(&one.project, name)));
    match not_allowed(&target.desired, of) {
        Some(problem) if found.is_empty() => return Err(problem),
        problem => problem.into_iter().for_each(|problem| log::warn!("{problem}")),
    }
    let found = found.into_iter();
    let (before, now): (Vec<Danger>, Vec<Danger>) =
        found.partition(|danger| record.accepted.contains(&danger.fingerprint));
    let mut record = record.clone();
    record.accepted.extend(now.iter().map(|danger| danger.fingerprint.clone()));
    cx.state.store(&lock, &record)?;
    Ok(Accepted { now, before })
}
