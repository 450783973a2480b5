//! `renew accept`: lets the next run make the changes that renew refuses as dangerous, such as one
//! that would start `db` on an empty volume. Changes no container.
//!
//! The command plans the service to find its present refusals, and stores their
//! fingerprints in the record. So it accepts exactly these, and no other refusal that a later
//! commit causes. A page accepts less: only what it has shown, and nothing that needs a shell.

use std::sync::Arc;

use super::{lock_as_seen, spared};
use crate::context::Context;
use crate::observe::Observation;
use crate::pass::{PassRequest, with_preview_context};
use crate::run::resolve_only;
use crate::run::scope::RunScope;
use crate::run::targets::consent::{open_refusals, stake_of, unplanned_refusals};
use crate::run::targets::files::written_files;
use crate::run::targets::{Target, blocked_starts, lost_state, networks, stale_copies};
use renew_base::problem::{Cause, Problem};
use renew_base::secrets::{self, hide};
use renew_clients::connections::Clients;
use renew_core::config::Service;
use renew_core::decide::plan::{Refusal, RefusalKind, ServiceKey, refusals, wanted};
use renew_core::state::record::consent::OpenRefusal;
use renew_core::state::record::pending::PendingChange;
use renew_core::state::repository::commits;
use renew_core::state::sites::{KnownSite, KnownSites};
use renew_core::state::{AsShown, Record};
use renew_stacks::stack::containment::not_allowed;

/// The accepted refusals of one service.
#[derive(Debug, Default)]
pub struct Accepted {
    /// Accepted now.
    pub now: Vec<Refusal>,
    /// Accepted before, and waiting for the next run.
    pub before: Vec<Refusal>,
    /// The lost sites that were forgotten.
    pub forgotten: Vec<String>,
}

impl Accepted {
    /// Masks secrets, so that the refusals can be printed.
    #[must_use]
    pub fn without_secrets(mut self) -> Accepted {
        for refusal in self.now.iter_mut().chain(&mut self.before) {
            refusal.description = hide(&refusal.description);
            refusal.way_out = hide(&refusal.way_out);
        }
        self
    }
}

/// Records that the operator accepts the changes that the data guard refuses at the newest commit.
///
/// # Errors
/// Fails if no plan can be made, or the state cannot be written.
pub fn accept(
    clients: &Clients<'_>,
    request: &PassRequest<'_>,
    service: &Service,
    seen: Option<&AsShown>,
) -> Result<Accepted, Problem> {
    let _run = secrets::SecretScope::open();
    let accepted = with_preview_context(clients, request, |cx, fetch_error| {
        // A branch that has moved back is refused for all services. It is accepted on its own,
        // without a plan.
        if let Some(refused) =
            cx.worktree.choice.refused.as_ref().filter(|it| it.cause == Cause::BranchMovedBack)
        {
            if seen.is_some() {
                return Err(refused.clone());
            }
            commits::forget_restore(&cx.state)?;
            return Ok(Accepted { now: vec![branch_refusal(refused)], ..Accepted::default() });
        }
        for problem in cx.report(fetch_error).problems {
            // It is safe to go on without the newest commit. The next run either has the same older
            // target, or still refuses whatever is not accepted here.
            log::warn!("{problem}");
        }
        cx.state.prepare()?;
        store(cx, service, seen)
    });
    accepted.flatten().map(Accepted::without_secrets).map_err(Problem::without_secrets)
}

/// The refusal of a branch that has moved back. It concerns all services.
fn branch_refusal(refused: &Problem) -> Refusal {
    let (project, services, topology, fingerprint) = Default::default();
    let (description, way_out) = (refused.message.clone(), refused.resolution.clone());
    Refusal {
        kind: RefusalKind::BranchMovedBack,
        project,
        services,
        topology,
        description,
        way_out,
        fingerprint,
    }
}

/// Adds the fingerprints of the present refusals to the record.
///
/// # Errors
/// Fails if no plan can be made, another run has the lock, or the state cannot be written. Fails
/// with `not_allowed` if the only refusals are of a kind that cannot be accepted.
fn store(cx: &Context<'_>, service: &Service, seen: Option<&AsShown>) -> Result<Accepted, Problem> {
    let lock = lock_as_seen(&cx.state, service.name.as_str(), seen)?;
    let scope = RunScope::preview(cx, service);
    let (mut target, mut record) = resolve_only(scope)?;
    // The commit does not resolve, and the stacks are only those of an earlier run.
    if let Some(problem) = &target.stacks.resolve_error {
        return Err(problem.clone());
    }
    // What was accepted before the old containers last started is accepted anew.
    stale_copies::end_consents(scope, &mut record)?;
    let service = Arc::clone(&target.service);
    let mut observation = target.observe(scope.with(&service), &record, &[].into())?;
    let open = open_refusals(scope.with(&service), &target, &observation, &record.accepted);
    if seen.is_some() {
        check_shown(scope, &target, &record, &open)?;
    }
    // A person stops a container to move its data, and accepts the move before the start.
    observation.observed.stopped.clear();
    let shown = seen.map(|_| &open[..]);
    let mut refusals = in_the_way(scope, &target, &observation, &record, shown)?;
    if seen.is_none() {
        refusals.extend(blocked_starts::refusals(scope, &target, &observation, &record)?);
    }
    refusals.iter_mut().for_each(|refusal| target.add_facts_to(&mut refusal.description));
    // Privileges that the configuration forbids cannot be accepted. They are an error if there is
    // nothing else, and otherwise a warning.
    let (forbidden, refusals): (Vec<Refusal>, Vec<Refusal>) =
        refusals.into_iter().partition(|refusal| refusal.kind == RefusalKind::NotAllowed);
    let keys = forbidden.iter().flat_map(|refusal| {
        refusal.services.iter().map(move |name| ServiceKey::new(&refusal.project, name))
    });
    match not_allowed(&target.desired, keys) {
        Some(problem) if refusals.is_empty() => return Err(problem),
        Some(problem) => log::warn!("{problem}"),
        None => {}
    }
    for problem in target.stacks.list.iter().filter_map(|stack| stack.encrypted()) {
        log::warn!("this cannot be accepted: {problem}");
    }
    let (before, now): (Vec<Refusal>, Vec<Refusal>) =
        refusals.into_iter().partition(|refusal| record.accepted.contains(&refusal.fingerprint));
    record.accepted.extend(now.iter().map(|refusal| refusal.fingerprint.clone()));
    stale_copies::note(scope, &target, &observation, &mut record)?;
    let mut now = [now, spared::release(&target, &observation, &mut record)].concat();
    // The next run need not wait for the same failure again.
    record.slow_searches.clone_from(&observation.record.slow_searches);
    // A commit can accept a refusal too. Such consent ends here, so that no later commit can take
    // back anything that is accepted.
    record.consent.end();
    record.consent.request = None;
    record.consent.open.clear();
    cx.state.store(&lock, &record)?;
    if seen.is_none() {
        now.extend(lost_state::accept(scope, &target.stacks)?);
    }
    Ok(Accepted { now, before, forgotten: forget_lost_sites(cx, service.name.as_str())? })
}

/// Fails unless a page may accept the `open` refusals. It has shown the `record` of the last run, and
/// the `target` may be a newer commit.
fn check_shown(
    scope: RunScope<'_>,
    target: &Target,
    record: &Record,
    open: &[OpenRefusal],
) -> Result<(), Problem> {
    let Record { pending, consent, .. } = record;
    let has_same_changes =
        pending.changes.iter().all(|PendingChange { key, target: shown, .. }| {
            let now = pending.target_of(key, target.desired.service(key), scope.now());
            shown.as_ref().is_none_or(|shown| shown.sha256 == now.sha256)
        });
    let has_same_stakes =
        open.iter().map(|it| &it.stake).eq(consent.open.iter().map(|it| &it.stake));
    if has_same_changes && has_same_stakes && open.iter().all(|it| !it.needs_shell) {
        return Ok(());
    }
    Err(AsShown::overtaken(scope.name()))
}

/// The refusals that the command is about. For a page they are those that it has `shown`, beside the
/// containers and networks that it lists as differing from git.
fn in_the_way(
    scope: RunScope<'_>,
    target: &Target,
    observation: &Observation,
    record: &Record,
    shown: Option<&[OpenRefusal]>,
) -> Result<Vec<Refusal>, Problem> {
    // What could be refused includes overwriting a tracked file which a container has written.
    let memory = target.stacks.memory(&observation.record);
    let wanted_changes = wanted(&target.desired, &memory, &observation.observed);
    let mut refusals = refusals(&target.desired, &memory, &observation.observed);
    refusals.extend(unplanned_refusals(scope, target));
    refusals.extend(written_files::of_order(scope, target, record)?);
    // A rollback may have left a change of a network undone, which the record does not show.
    let left = wanted_changes
        .iter()
        .filter_map(|it| networks::left_behind(&target.desired, observation, &it.key()));
    let left_networks = Vec::from_iter(left);
    if let Some(shown) = shown {
        refusals.retain(|it| {
            shown.iter().any(|open| open.stake == stake_of(it))
                || shown.is_empty() && it.kind == RefusalKind::MadeOtherwise
                || left_networks.contains(it)
        });
    }
    // Only a refusal that stands in the way of one of these changes is accepted, with some
    // exceptions, such as a project that belongs to another directory, and a written file.
    let applies = |refusal: &Refusal| match refusal.kind {
        RefusalKind::ProjectMismatch | RefusalKind::WrittenFile => true,
        // Only a container that is to be deleted has been searched.
        RefusalKind::DataInContainer | RefusalKind::SearchFailed => true,
        // What the host has dropped may have no container.
        RefusalKind::Removal
            if refusal.keys().any(|key| target.desired.dropped_by_host.contains_key(&key)) =>
        {
            true
        }
        // A mount that exposes the repository can be accepted before any change is refused for it.
        RefusalKind::ExposesRepository if !memory.accepted.contains(&refusal.fingerprint) => true,
        _ => {
            left_networks.contains(refusal)
                || wanted_changes.iter().any(|it| refusal.is_caused_by(it))
        }
    };
    // `MadeOtherwise` marks a container from a definition that is not in git. If it needs no
    // change, accepting recreates it, so that happens only if the operator has nothing else to
    // accept.
    let is_adopted = |refusal: &Refusal| {
        refusal.kind == RefusalKind::ProjectMismatch
            && record.accepted.contains(&refusal.fingerprint)
    };
    let nothing_applies = !refusals.iter().any(|refusal| applies(refusal) && !is_adopted(refusal));
    refusals.retain(|refusal| {
        applies(refusal) || nothing_applies && refusal.kind == RefusalKind::MadeOtherwise
    });
    Ok(refusals)
}

/// Forgets that the lost sites of a service have ever answered, and returns their names.
fn forget_lost_sites(cx: &Context<'_>, service: &str) -> Result<Vec<String>, Problem> {
    let names =
        Vec::from_iter(KnownSites::of(&cx.state, service)?.losses().map(|(site, ..)| hide(site)));
    KnownSites::update(&cx.state, service, |known| {
        known.sites.values_mut().filter(|it| it.loss.is_some()).for_each(KnownSite::forget);
    })?;
    Ok(names)
}
