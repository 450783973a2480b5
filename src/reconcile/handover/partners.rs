//! Works out the handovers between one service and the others, before that service changes a
//! container. Changes nothing.
//!
//! A claim (a port, a name, an address or written data) that one service releases is free for
//! another in the same pass, whichever is listed first. If a commit moves port 443 from `shop` to
//! `edge`, the giver `shop` runs first, but releases nothing unless the taker `edge` can be
//! created. To know that, this module previews the run of each partner, assuming that all others do
//! their part.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::exchange::{
    Exchange, OwnedContainer, PredictedRun, Transfer, UnresolvedTaker, is_named, wanted,
};
use crate::context::{Context, DeclaredStacks};
use crate::observe::orphans::is_stopped_orphan;
use crate::preflight::{Blocked, Claim, claims_of};
use renew_base::maps::IntoMap;
use renew_base::problem::Problem;
use renew_base::sys::disk::fs;
use renew_clients::docker::engine::{Container, ContainerId};
use renew_core::config::Service;
use renew_core::config::value::choice::Mode;
use renew_core::decide::handover::{HandOver, Side, agree};
use renew_stacks::stack::{Stack, Stacks};

/// Returns the handovers between one service and the others.
///
/// Other services are previewed only if a claim is released or wanted. `find_blocked` receives the
/// containers that may release a claim, and returns the compose services that cannot be created
/// even then.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn exchange(
    cx: &Context<'_>,
    own_service: &str,
    own_run: PredictedRun,
    stacks_in_git: &[Stack],
    predict_run: impl Fn(&Service) -> PredictedRun,
    find_blocked: impl FnOnce(&[ContainerId]) -> Result<Blocked, Problem>,
) -> Result<Exchange, Problem> {
    // Find the service of each container, and the claims that `own_service` releases.
    let containers = cx.clients.engine()?.all_compose_containers()?;
    let mut owned = Vec::new();
    let mut given = Vec::new();
    for container in containers.iter().filter(|it| !is_stopped_orphan(&cx.state, it)) {
        let Some(owner) = owner(cx, own_service, container) else { continue };
        if owner == own_service {
            let released =
                claims_of(container).into_iter().filter(|claim| own_run.gives_up(container, claim));
            given.extend(released.map(|claim| (container, claim)));
        }
        owned.push((owner, container));
    }
    // A transfer is a claim that one service wants and a container of another has.
    let mut transfers = wanted(own_service, stacks_in_git, &owned);
    transfers
        .retain(|Transfer { handover, .. }| own_run.takes(&handover.taker.key, &handover.thing));
    if given.is_empty() && transfers.is_empty() {
        return Ok(Exchange::default());
    }
    // Add the claims that the other services want, and preview the run of each one involved.
    let unresolved = add_wanted_by_others(cx, own_service, &given, &owned, &mut transfers);
    let mut predictions = partner_predictions(cx, own_service, predict_run, &transfers);
    predictions.insert(own_service.to_owned(), own_run);
    // Drop the transfers whose taker is not going to be created, in this pass or later.
    transfers.retain(|transfer| {
        let taker = &transfer.handover.taker;
        predictions.get(&taker.service).is_some_and(|prediction| prediction.is_awaited(&taker.key))
    });
    // Mark the transfers in which the giver's run releases the claim. A giver that has had its run
    // in this pass releases nothing more.
    for Transfer { container: id, handover } in &mut transfers {
        if !cx.queue.has_run(&handover.giver.service)
            && let Some(giver) = predictions.get(&handover.giver.service)
            && let Some(container) = containers.iter().find(|container| container.id == *id)
        {
            handover.is_given = giver.gives_up(container, &handover.thing);
        }
    }
    // Data that no service releases is not handed over. The preflight knows if it may be shared.
    transfers.retain(|transfer| transfer.handover.is_given || !transfer.handover.thing.is_data());
    if transfers.is_empty() {
        return Ok(Exchange { unresolved, ..Exchange::default() });
    }
    // Find the sides that can act if all others do. For `own_service`, the caller's checks count
    // too.
    let given = transfers.iter().filter(|transfer| transfer.handover.is_given);
    let blocked =
        find_blocked(&given.map(|transfer| transfer.container.clone()).collect::<Vec<_>>())?;
    let mut able = able_sides(cx, &predictions, &transfers);
    able.retain(|side| side.service != own_service || !blocked.contains_key(&side.key));
    // `agree` narrows them down: a taker needs all its givers, and a giver needs a taker for each
    // claim.
    let all: Vec<HandOver<Claim>> =
        transfers.iter().map(|transfer| transfer.handover.clone()).collect();
    predictions.retain(|_, prediction| prediction.actions.iter().any(|action| action.pull));
    let pulling = predictions.into_keys().collect();
    Ok(Exchange { transfers, agreed: agree(&all, able), pulling, unresolved })
}

/// Adds the claims that other services want to `transfers`. Returns the first service that does not
/// resolve and mentions a claim in `given`. A service that is not in the mode `apply` takes
/// nothing.
fn add_wanted_by_others(
    cx: &Context<'_>,
    own_service: &str,
    given: &[(&Container, Claim)],
    owned: &[OwnedContainer<'_>],
    transfers: &mut Vec<Transfer>,
) -> Option<UnresolvedTaker> {
    let mut unresolved = None;
    for other in others(cx, own_service).filter(|other| other.policy.mode == Mode::Apply) {
        match &*stacks_of(cx, other) {
            Ok(stacks) => transfers.extend(wanted(other.name.as_str(), stacks, owned)),
            Err(text) => {
                let named = given.iter().find(|(_, claim)| is_named(text, claim));
                unresolved = unresolved.or(named.map(|(container, claim)| UnresolvedTaker {
                    service: other.name.to_string(),
                    claim: claim.clone(),
                    giver: container.key(),
                }));
            }
        }
    }
    unresolved
}

/// Returns the givers and takers that can do their part if all others do theirs.
fn able_sides(
    cx: &Context<'_>,
    predictions: &BTreeMap<String, PredictedRun>,
    transfers: &[Transfer],
) -> BTreeSet<Side> {
    let mut able = BTreeSet::new();
    let mut blocked = BTreeSet::new();
    for Transfer { handover, container } in transfers {
        if handover.is_given {
            able.insert(handover.giver.clone());
        }
        let taker = &handover.taker;
        // An orphan that is only stopped, not removed, keeps its container name. The taker of that
        // name is blocked then, and the orphan runs on until a person has freed the name.
        let giver = predictions.get(&handover.giver.service);
        let stays_taken = matches!(handover.thing, Claim::Name(_))
            && giver.is_some_and(|giver| giver.only_stops(container));
        if !cx.queue.has_run(&taker.service)
            && !stays_taken
            && let Some(prediction) = predictions.get(&taker.service)
            && prediction.takes(&taker.key, &handover.thing)
        {
            able.insert(taker.clone());
        } else {
            blocked.insert(taker.clone());
        }
    }
    &able - &blocked
}

/// Returns the containers of other services. The preview of a partner assumes that all of them
/// release their claims.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn containers_of_others(
    cx: &Context<'_>,
    own_service: &str,
) -> Result<Vec<ContainerId>, Problem> {
    let mut all = cx.clients.engine()?.all_compose_containers()?;
    all.retain(|it| is_of_another(cx, own_service, it) && !is_stopped_orphan(&cx.state, it));
    Ok(all.into_iter().map(|container| container.id).collect())
}

/// Returns true if a container belongs to a service other than `own_service`.
pub fn is_of_another(cx: &Context<'_>, own_service: &str, container: &Container) -> bool {
    owner(cx, own_service, container).is_some_and(|owner| owner != own_service)
}

/// Returns true if this host has services besides `own_service`.
pub fn has_other_services(cx: &Context<'_>, own_service: &str) -> bool {
    others(cx, own_service).next().is_some()
}

/// The other services of this host.
fn others<'p>(cx: &'p Context<'_>, own_service: &'p str) -> impl Iterator<Item = &'p Service> {
    cx.config.here().filter(move |other| other.name.as_str() != own_service)
}

/// Returns the service that has deployed the container's compose service, preferring `own_service`.
fn owner(cx: &Context<'_>, own_service: &str, container: &Container) -> Option<String> {
    let key = container.key();
    let ownership = cx.worktree.ownership();
    let owners = ownership.container_owners(&key);
    owners.iter().find(|name| *name == own_service).or(owners.first()).cloned()
}

/// Resolves the stacks of another service in the commit being deployed, at most once in a pass.
pub fn stacks_of(cx: &Context<'_>, other: &Service) -> DeclaredStacks {
    let name = other.name.as_str();
    if let Some(known) = cx.declared.borrow().get(name) {
        return Arc::clone(known);
    }
    let stacks = Stacks::resolve(other, &cx.resolver, &cx.state, None, cx.clients);
    // Older models stand in for a commit that does not resolve.
    let stacks = stacks.ok().filter(|stacks| stacks.resolve_error.is_none());
    let stacks = Arc::new(stacks.map(|stacks| stacks.list).ok_or_else(|| text_of(cx, other)));
    cx.declared.borrow_mut().insert(name.to_owned(), Arc::clone(&stacks));
    stacks
}

/// Concatenates the compose files of a service at the target, and the `.env` beside each.
fn text_of(cx: &Context<'_>, other: &Service) -> String {
    let files = other.stacks.iter().flatten().map(|file| cx.git.base().join(file));
    let mut texts = Vec::new();
    for path in files.flat_map(|file| [file.with_file_name(".env"), file]) {
        if let Some(path) = path.to_str()
            && let Ok(Some(content)) = cx.git.content_at(&cx.target.id, path)
        {
            texts.push(fs::text_of(path.as_ref(), &content));
        }
    }
    texts.join("\n")
}

/// Predicts the run of every giver and taker but `own_service`, assuming that all others do their
/// part.
fn partner_predictions(
    cx: &Context<'_>,
    own_service: &str,
    predict_run: impl Fn(&Service) -> PredictedRun,
    transfers: &[Transfer],
) -> BTreeMap<String, PredictedRun> {
    let sides = transfers.iter().flat_map(|t| [&t.handover.giver, &t.handover.taker]);
    let names: BTreeSet<&str> = sides.map(|side| side.service.as_str()).collect();
    let partners = others(cx, own_service).filter(|other| names.contains(other.name.as_str()));
    cx.previews_partner.set(true);
    let all = partners.map(|other| (other.name.to_string(), predict_run(other))).into_map();
    cx.previews_partner.set(false);
    all
}
