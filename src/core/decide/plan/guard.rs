//! The data guard: refuses changes that could lose data or take part of a stack down, until an
//! operator accepts them. It adds actions only to carry out an accepted change.

mod data_moves;
mod refusal;
mod refusals;
mod removal;
mod renamed;
mod unmounted;

pub use data_moves::data_moves;
pub use refusal::{Refusal, RefusalKind};
pub use refusals::{changed_topology, exposing, refusals};
pub use refusals::{is_mismatch_of, moves_mount_of, once_used, topology_fingerprint};
pub use removal::dropped_by_host;
pub use renamed::stay_as_one;

use super::action::{Action, Reason, Step};
use super::draft::wanted;
use super::gist::Gist;
use super::judge::action_for;
use super::memory::Memory;
use super::types::{Desired, Observed};
use super::waits::at_rest;
use crate::decide::next_command::NextCommand;

/// Refuses the actions that cause an unaccepted danger. For an accepted change of a network, either
/// all compose services on it are recreated or none.
pub fn guard(
    mut actions: Vec<Action>,
    desired: &Desired,
    memory: &Memory,
    observed: &Observed,
) -> Vec<Action> {
    let (accepted, open): (Vec<Refusal>, Vec<Refusal>) = refusals(desired, memory, observed)
        .into_iter()
        .partition(|refusal| memory.accepted.contains(&refusal.fingerprint));
    for network in accepted.iter().filter(|refusal| refusal.kind == RefusalKind::Network) {
        take_along(&mut actions, network, desired);
    }
    for unlike in accepted.iter().filter(|refusal| refusal.kind == RefusalKind::MadeOtherwise) {
        make_as_declared(&mut actions, unlike);
    }
    for action in &mut actions {
        let caused: Vec<&Refusal> =
            open.iter().filter(|refusal| refusal.is_caused_by(action)).collect();
        if !caused.is_empty() {
            let up_again = started_as_it_was(action, desired, memory, observed);
            refuse(action, caused[0], &describe(&caused), &resolution(&caused, &desired.service));
            if let Some(start) = up_again {
                let detail = format!("{}; refused: {}", start.detail, action.detail);
                *action = Action { detail, ..start };
            }
        }
    }
    for network in accepted.iter().filter(|refusal| refusal.kind == RefusalKind::Network) {
        all_or_none(&mut actions, network, desired, observed);
    }
    actions
}

/// Refuses the actions that cause one of some `refusals` that were found outside the planner, unless
/// that is accepted.
pub fn refuse_for(
    actions: &mut [Action],
    refusals: &[Refusal],
    desired: &Desired,
    memory: &Memory,
) {
    let open = refusals.iter().filter(|refusal| !memory.accepted.contains(&refusal.fingerprint));
    for action in actions {
        let caused = Vec::from_iter(open.clone().filter(|refusal| refusal.is_caused_by(action)));
        if let Some(first) = caused.first() {
            refuse(action, first, &describe(&caused), &resolution(&caused, &desired.service));
        }
    }
}

/// Checks accepted network changes again after the gate. If one running compose service has to
/// stay, all stay, and stopped containers are started unchanged.
pub fn keep_whole(
    mut actions: Vec<Action>,
    desired: &Desired,
    memory: &Memory,
    observed: &Observed,
) -> Vec<Action> {
    if memory.accepted.is_empty() {
        return actions;
    }
    let mut networks = refusals(desired, memory, observed);
    networks.retain(|refusal| {
        refusal.kind == RefusalKind::Network && memory.accepted.contains(&refusal.fingerprint)
    });
    for network in &networks {
        let wanted = actions.clone();
        all_or_none(&mut actions, network, desired, observed);
        for (action, wanted) in actions.iter_mut().zip(&wanted) {
            if action.reason == Reason::Refused
                && let Some(start) = started_as_it_was(wanted, desired, memory, observed)
            {
                *action = start;
            }
        }
    }
    actions
}

/// The action that starts the stopped containers unchanged, in place of a refused recreate.
fn started_as_it_was(
    action: &Action,
    desired: &Desired,
    memory: &Memory,
    observed: &Observed,
) -> Option<Action> {
    let key = action.key();
    // A start without its network would end in a new container.
    if observed.unmounted.iter().any(|data| data.key == key)
        && observed.containers_of(&key).any(|it| !it.is_up() && !it.lost_networks.is_empty())
    {
        return None;
    }
    let healed = action_for(&key, at_rest(desired).service(&key)?, memory, observed);
    (healed.starts_again() && (action.step == Step::Recreate || action.starts_again()))
        .then_some(healed)
}

/// Returns true if the plan starts old containers in place of a refused change.
pub fn keeps_back(
    actions: &[Action],
    desired: &Desired,
    memory: &Memory,
    observed: &Observed,
) -> bool {
    let mut open = refusals(desired, memory, observed);
    open.retain(|refusal| !memory.accepted.contains(&refusal.fingerprint));
    if open.is_empty() {
        return false;
    }
    wanted(desired, memory, observed).iter().any(|wanted| {
        let key = wanted.key();
        // Another directory and other mounts refuse healing too, which the current release does.
        let is_at_stake = |kind| match kind {
            RefusalKind::ProjectMismatch => wanted.follows(),
            RefusalKind::MountMoved => wanted.step != Step::Start,
            _ => true,
        };
        open.iter().any(|refusal| is_at_stake(refusal.kind) && refusal.is_caused_by(wanted))
            && actions.iter().any(|action| action.belongs_to(&key) && action.step == Step::Start)
    })
}

fn refuse(action: &mut Action, refusal: &Refusal, why: &str, resolution: &str) {
    let detail = format!("{why}; {}{resolution}", action.wanted());
    action.explain(Gist::Obstacle(refusal.kind.name().to_owned()), detail);
    action.cancel(Reason::Refused);
}

/// Describes the dangers in one line, naming each kind once.
fn describe(refusals: &[&Refusal]) -> String {
    let mut text = String::new();
    let mut last = None;
    for refusal in refusals {
        if !text.is_empty() {
            text.push_str("; ");
        }
        if last != Some(refusal.kind.name()) {
            text.push_str(&format!("{}: ", refusal.kind.name()));
        }
        last = Some(refusal.kind.name());
        text.push_str(&refusal.description);
    }
    text
}

fn resolution(refusals: &[&Refusal], service: &str) -> String {
    let mut ways: Vec<&str> = refusals.iter().map(|refusal| refusal.way_out.as_str()).collect();
    ways.dedup();
    let ways = ways.join("; ");
    match refusals.iter().any(|refusal| refusal.kind != RefusalKind::NotAllowed) {
        true => format!("; {ways}, then {}", NextCommand::Accept.command(service)),
        false => format!("; {ways}"),
    }
}

/// Recreates every compose service on a network whose change was accepted, even those without drift.
fn take_along(actions: &mut [Action], network: &Refusal, desired: &Desired) {
    for action in actions.iter_mut().filter(|action| is_on(action, network, desired)) {
        if action.starts_again() || (action.reason.is_in_sync() && action.image.running.is_some()) {
            action.step = Step::Recreate;
            action.reason = Reason::Config;
            action.explain(Gist::Other, format!("{} changed", network.topology_in_words()));
            action.containers.clear();
        }
    }
}

/// Recreates adopted containers that differ from git, once accepted, even if git did not change.
fn make_as_declared(actions: &mut [Action], unlike: &Refusal) {
    for action in actions {
        if action.project == unlike.project
            && unlike.services.contains(&action.compose_service)
            && action.reason.is_in_sync()
        {
            action.step = Step::Recreate;
            action.reason = Reason::Config;
            action.explain(Gist::Other, format!("accepted: {}", unlike.description));
        }
    }
}

/// Refuses the whole change of a network if a running compose service on it cannot be recreated,
/// because the old network could not be removed. One in maintenance needs that network to start again.
fn all_or_none(actions: &mut [Action], network: &Refusal, desired: &Desired, observed: &Observed) {
    let staying = actions.iter().find(|action| {
        is_on(action, network, desired)
            && action.step == Step::Nothing
            && (observed.is_up(&action.key())
                || observed.is_in_maintenance(&action.key())
                    && !observed.present(&action.key()).is_empty())
    });
    let Some(name) = staying.map(|action| action.compose_service.clone()) else { return };
    for action in actions.iter_mut().filter(|action| network.is_caused_by(action)) {
        let why = format!(
            "topology: {} changed, and {name}, which is on it, cannot be recreated now",
            network.topology_in_words()
        );
        refuse(action, network, &why, "");
    }
}

fn is_on(action: &Action, network: &Refusal, desired: &Desired) -> bool {
    let key = action.key();
    let mut declared = desired.stacks.iter().filter_map(|stack| stack.service(&key));
    declared.any(|service| network.is_about_any(&service.networks))
}

#[cfg(test)]
mod tests;
