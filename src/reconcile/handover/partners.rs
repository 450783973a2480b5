//! What changes hands between the services of a configuration: a port, a name or an address that one gives
//! up is free for another in the same pass, whichever is listed first. The giver has its turn first, and
//! gives nothing up before the taker can be made. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::rc::Rc;

use super::exchange::{Exchange, Outlook, Owned, Thing, Unknown, is_named, wanted};
use crate::config::Service;
use crate::config::value::choice::Mode;
use crate::decide::handover::{HandOver, Side, agree};
use crate::docker::engine::{Container, ContainerId};
use crate::problem::Problem;
use crate::reconcile::context::{Context, Declared};
use crate::reconcile::preflight::{Blocked, Claim, claims_of};
use crate::reconcile::stack::{Stack, Stacks};

/// What changes hands between a service, which is about to do this, and others; `target` is what git
/// declares for it. Nobody is asked while nothing is given up or wanted. `unable` gets the containers
/// that may give way, and says who cannot be made even so.
///
/// # Errors
/// When the engine does not answer.
pub fn exchange(
    cx: &Context<'_>,
    own: &str,
    outlook: Outlook,
    target: &[Stack],
    outlook_of: impl Fn(&Service) -> Outlook,
    unable: impl FnOnce(&[ContainerId]) -> Result<Blocked, Problem>,
) -> Result<Exchange, Problem> {
    let host = cx.clients.engine()?;
    let containers = host.all_compose_containers()?;
    let owned: Vec<Owned<'_>> =
        containers.iter().filter_map(|one| Some((owner(cx, own, one)?, one))).collect();
    let given: Vec<(&Container, Claim)> = owned
        .iter()
        .filter(|(owner, _)| owner == own)
        .flat_map(|(_, one)| claims_of(one).into_iter().map(|claim| (*one, claim)))
        .filter(|(one, claim)| outlook.gives_up(one, claim))
        .collect();
    let mut things = wanted(own, target, &owned);
    things.retain(|thing| outlook.takes(&thing.over.taker.key, &thing.over.thing));
    if given.is_empty() && things.is_empty() {
        return Ok(Exchange::default());
    }
    let unknown = wanted_by_others(cx, own, (&given, &owned), &mut things);
    let outlooks = outlooks(cx, own, outlook, outlook_of, &things);
    things.retain(|one| {
        outlooks.get(&one.over.taker.service).is_some_and(|o| o.is_awaited(&one.over.taker.key))
    });
    let by_id: BTreeMap<&ContainerId, &Container> =
        containers.iter().map(|one| (&one.id, one)).collect();
    for Thing { container, over } in &mut things {
        let gives_up = |outlook: &Outlook| {
            by_id.get(container).is_some_and(|one| outlook.gives_up(one, &over.thing))
        };
        let giver =
            outlooks.get(&over.giver.service).filter(|_| !cx.queue.has_run(&over.giver.service));
        over.is_given = giver.is_some_and(gives_up);
    }
    // What nobody gives up, several are to write.
    things.retain(|one| one.over.is_given || !one.over.thing.is_data());
    if things.is_empty() {
        return Ok(Exchange { unknown, ..Exchange::default() });
    }
    let given = things.iter().filter(|one| one.over.is_given);
    let unable = unable(&given.map(|one| one.container.clone()).collect::<Vec<_>>())?;
    let mut able = able(cx, &outlooks, &things);
    able.retain(|side| side.service != own || !unable.contains_key(&side.key));
    let all: Vec<HandOver<Claim>> = things.iter().map(|one| one.over.clone()).collect();
    let pulls = |outlook: &Outlook| outlook.actions.iter().any(|action| action.pull);
    let fetching = outlooks.iter().filter(|(_, outlook)| pulls(outlook));
    let fetching = fetching.map(|(name, _)| name.clone()).collect();
    Ok(Exchange { things, agreed: agree(&all, able), fetching, unknown })
}

/// Adds what the other services want, and finds one that may want what is given, and does not resolve.
fn wanted_by_others(
    cx: &Context<'_>,
    own: &str,
    (given, owned): (&[(&Container, Claim)], &[Owned<'_>]),
    things: &mut Vec<Thing>,
) -> Option<Unknown> {
    let mut unknown = None;
    for other in others(cx, own).filter(|other| other.policy.mode == Mode::Apply) {
        match &*stacks_of(cx, other) {
            Ok(stacks) => things.extend(wanted(other.name.as_str(), stacks, owned)),
            Err(text) => {
                let named = given.iter().find(|(_, claim)| is_named(text, claim));
                unknown = unknown.or(named.map(|(one, claim)| Unknown {
                    service: other.name.to_string(),
                    claim: claim.clone(),
                    giver: one.key(),
                }));
            }
        }
    }
    unknown
}

/// Those who can do their half, if all others do theirs.
fn able(
    cx: &Context<'_>,
    outlooks: &BTreeMap<String, Outlook>,
    things: &[Thing],
) -> BTreeSet<Side> {
    let takes = |one: &&HandOver<Claim>| {
        let outlook =
            outlooks.get(&one.taker.service).filter(|_| !cx.queue.has_run(&one.taker.service));
        outlook.is_some_and(|outlook| outlook.takes(&one.taker.key, &one.thing))
    };
    let all: Vec<&HandOver<Claim>> = things.iter().map(|one| &one.over).collect();
    let givers = all.iter().filter(|one| one.is_given).map(|one| &one.giver);
    let takers = all.iter().filter(|one| takes(one)).map(|one| &one.taker);
    let mut able: BTreeSet<Side> = givers.chain(takers).cloned().collect();
    for one in all.iter().filter(|one| !takes(one)) {
        able.remove(&one.taker);
    }
    able
}

/// Containers of other services: while one of these is asked what it would do, they may all give way.
///
/// # Errors
/// When the engine does not answer.
pub fn containers_of_others(cx: &Context<'_>, own: &str) -> Result<Vec<ContainerId>, Problem> {
    let mut all = cx.clients.engine()?.all_compose_containers()?;
    all.retain(|one| owner(cx, own, one).is_some_and(|owner| owner != own));
    Ok(all.into_iter().map(|one| one.id).collect())
}

/// Whether there are other services on this host.
#[must_use]
pub fn has_other_services(cx: &Context<'_>, own: &str) -> bool {
    others(cx, own).next().is_some()
}

/// The other services of this host.
fn others<'p>(cx: &'p Context<'_>, own: &'p str) -> impl Iterator<Item = &'p Service> {
    cx.config.here().filter(move |other| other.name.as_str() != own)
}

/// The service that a container belongs to: `own`, or else another one that has it on record.
fn owner(cx: &Context<'_>, own: &str, container: &Container) -> Option<String> {
    let key = container.key();
    let ownership = cx.worktree.ownership();
    let keepers = ownership.recorded_owners(&key);
    keepers.iter().find(|name| *name == own).or(keepers.first()).cloned()
}

/// What another service declares at the target, or else the text of its files; resolved once in a pass.
fn stacks_of(cx: &Context<'_>, other: &Service) -> Declared {
    let name = other.name.as_str();
    if let Some(known) = cx.declared.borrow().get(name) {
        return Rc::clone(known);
    }
    let stacks = Stacks::resolve(other, &cx.resolver, &cx.state, None, cx.clients);
    let stacks = stacks.ok().filter(|stacks| stacks.fallen_back.is_none());
    let stacks = Rc::new(stacks.map(|stacks| stacks.list).ok_or_else(|| text_of(cx, other)));
    cx.declared.borrow_mut().insert(name.to_owned(), Rc::clone(&stacks));
    stacks
}

/// The compose files of a service at the target, and the `.env` beside each.
fn text_of(cx: &Context<'_>, other: &Service) -> String {
    let files = other.stacks.iter().flatten().map(|file| cx.git.base().join(file));
    let paths = files.flat_map(|file| [file.with_file_name(".env"), file]);
    let read = |path: PathBuf| cx.git.content_at(&cx.target.id, path.to_str()?).ok().flatten();
    let texts = paths.filter_map(read).map(|text| String::from_utf8_lossy(&text).into_owned());
    texts.collect::<Vec<String>>().join("\n")
}

/// What those would do between whom something changes hands, if all the others did their half.
fn outlooks(
    cx: &Context<'_>,
    own: &str,
    outlook: Outlook,
    outlook_of: impl Fn(&Service) -> Outlook,
    things: &[Thing],
) -> BTreeMap<String, Outlook> {
    let sides = things.iter().flat_map(|one| [&one.over.giver.service, &one.over.taker.service]);
    let names: BTreeSet<&String> = sides.collect();
    let others = others(cx, own).filter(|other| names.contains(&other.name.to_string()));
    cx.previews_partner.set(true);
    let mut all: BTreeMap<String, Outlook> =
        others.map(|other| (other.name.to_string(), outlook_of(other))).collect();
    cx.previews_partner.set(false);
    all.insert(own.to_owned(), outlook);
    all
}
