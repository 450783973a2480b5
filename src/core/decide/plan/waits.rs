//! Deferred compose services: they keep their current release and are healed to it. Merges the plan
//! for the target with the plan for the current release.

use super::action::{Action, Reason, Step};
use super::gist::BACK;
use super::gist::Gist;
use super::key::ServiceKey;
use super::memory::Memory;
use super::mounts::MountSource;
use super::policy::FilesAction;
use super::types::{Desired, DesiredService, Observed};
use crate::decide::effective_version::{WaitList, Why};
use crate::decide::next_command::NextCommand;

/// A copy of the current release that ignores all drift, so that its plan only heals.
pub fn at_rest(current: &Desired) -> Desired {
    let mut resting = current.clone();
    for service in resting.stacks.iter_mut().flat_map(|stack| stack.services.values_mut()) {
        rest(service, Drift::Ignored);
    }
    resting
}

/// A copy of the current release in which compose services that wait for a window ignore all drift.
/// Every waiting compose service ignores a changed env file.
pub fn resting(current: &Desired, waits: &WaitList) -> Desired {
    let mut resting = current.clone();
    for stack in &mut resting.stacks {
        for (name, service) in &mut stack.services {
            let Some(why) = waits.of(&ServiceKey::new(&stack.project, name)) else { continue };
            rest(service, if why.restores() { Drift::Undone } else { Drift::Ignored });
        }
    }
    resting
}

/// The treatment of a container that differs from the current release.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Drift {
    Ignored,
    Undone,
}

fn rest(service: &mut DesiredService, drift: Drift) {
    service.env = None;
    service.policy.files = FilesAction::Recreate;
    let (on, recreates) = (&mut service.policy.recreate_on, drift == Drift::Undone);
    (on.image, on.config, on.files) = (recreates, recreates, recreates);
}

/// The plan for the current release, see [`resting`].
pub struct HealingPlan<'a> {
    /// The planned actions.
    pub actions: &'a [Action],
    /// The current release.
    pub current: &'a Desired,
}

/// Replaces the actions of waiting compose services with their actions in `healed`.
pub fn put_off(
    mut actions: Vec<Action>,
    healed: &HealingPlan<'_>,
    desired: &Desired,
    memory: &Memory,
    observed: &Observed,
    waits: &WaitList,
) -> Vec<Action> {
    // Compose services of the current release that git no longer declares come last.
    let planned: Vec<ServiceKey> = actions.iter().map(Action::key).collect();
    for action in healed.actions {
        let key = action.key();
        if waits.of(&key).is_some() && !planned.contains(&key) {
            actions.push(action.clone());
        }
    }
    let mut merged = Vec::new();
    for action in actions {
        let key = action.key();
        let healing = healed.actions.iter().find(|a| a.belongs_to(&key) && a.step != Step::Nothing);
        merged.push(match (waits.of(&key), healing) {
            (Some(why), _) if !why.restores() => {
                let healing = healing.filter(|healing| !is_change(healing, healed.current, memory));
                let changes = is_change(&action, desired, memory);
                await_window(action, changes, healing, why)
            }
            (Some(why), _) => {
                let description = with_resolution(why, &desired.service);
                let reason = match why {
                    Why::Hold(_) | Why::Order(_) => Reason::Held,
                    Why::Retry(_) => Reason::Deferred,
                    _ => Reason::Quarantined,
                };
                roll_back(action, healing, &description, reason, memory, observed)
            }
            // It shares something with a compose service that is rolled back.
            (None, Some(healing))
                if healing.reason == Reason::Dependent && action.step == Step::Nothing =>
            {
                healing.clone()
            }
            (None, _) => action,
        });
    }
    merged
}

/// The description of a wait; for a quarantine also the way to lift it.
fn with_resolution(why: &Why, service: &str) -> String {
    if let Why::Quarantine(description) = why {
        return format!(
            "{description}; pushing a fix or {} lifts it",
            NextCommand::Retry.command(service)
        );
    }
    why.to_string()
}

/// Defers a change, and heals the current release if it is down.
fn await_window(
    mut action: Action,
    changes: bool,
    healing: Option<&Action>,
    until: &Why,
) -> Action {
    match healing {
        Some(healing) if changes => {
            let why = format!("deferred until {until}: {}", action.wanted_in_detail());
            Action { detail: format!("{}; {why}", healing.detail), ..healing.clone() }
        }
        Some(healing) => healing.clone(),
        None if changes || action.step != Step::Nothing => {
            action.explain(Gist::Other, format!("until {until}; {}", action.wanted_in_detail()));
            action.cancel(Reason::Deferred);
            action
        }
        None => action,
    }
}

/// Replaces the target with the current release, and removes containers that are not part of it.
fn roll_back(
    mut action: Action,
    healing: Option<&Action>,
    description: &str,
    reason: Reason,
    memory: &Memory,
    observed: &Observed,
) -> Action {
    let known = memory.service(&action.key());
    let completed = known.is_some_and(|past| past.completed);
    // A one-shot that completed for an earlier release is not run again.
    if let Some(healing) = healing.filter(|_| known.is_some() && !completed) {
        let (gist, why) = match healing.step {
            Step::Recreate => (Gist::WentBack, BACK),
            _ => (healing.gist.clone(), healing.detail.as_str()),
        };
        // The command has announced its hold, and the history would keep the advice beyond its end.
        let is_ordered = reason == Reason::Held && gist == Gist::WentBack;
        let detail = if is_ordered { why.to_owned() } else { format!("{why}; {description}") };
        return Action { detail, gist, ..healing.clone() };
    }
    let containers: Vec<String> =
        observed.present(&action.key()).iter().map(|c| c.id.clone()).collect();
    let excess = known.is_none() && !containers.is_empty();
    action.explain(Gist::Other, description.to_owned());
    action.cancel(reason);
    if excess {
        action.step = Step::Remove;
        action.containers = containers;
        for mount in observed.present(&action.key()).iter().flat_map(|it| &it.mounts) {
            if let MountSource::Anonymous(name) = &mount.source {
                action.detail += &format!("; its {} stays behind in volume {name}", mount.target);
            }
        }
    }
    action
}

/// Returns true if an action deploys part of the target, rather than healing the current release.
pub fn is_change(action: &Action, desired: &Desired, memory: &Memory) -> bool {
    match action.step {
        Step::Recreate => !action.reason.is_repair(),
        Step::Start if action.reason == Reason::Missing => {
            let past = memory.service(&action.key());
            let declared = desired.service(&action.key());
            match (past, declared) {
                // A new compose service of a known service is a change, and so is an added replica.
                (None, _) => !memory.projects.is_empty() && !memory.is_takeover(),
                (Some(past), Some(declared)) => past.replicas < declared.replicas,
                (Some(_), None) => false,
            }
        }
        Step::Start => false,
        Step::Remove | Step::Signal => true,
        Step::Nothing => action.reason == Reason::Files,
    }
}
