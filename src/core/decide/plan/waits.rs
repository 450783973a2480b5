//! Deferred compose services: they keep their current release and are healed to it. Merges the plan
//! for the target with the plan for the current release.

use std::collections::BTreeMap;

use super::action::{Action, Reason, Step};
use super::detail::BACK;
use super::gist::Gist;
use super::key::ServiceKey;
use super::mounts::MountSource;
use super::policy::FilesAction;
use super::types::{Desired, Memory, Observed};
use crate::decide::next_command::NextCommand;

/// The reason why a compose service does not follow git, with a description for people.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Wait {
    /// It waits until the described time or event. Running containers are left as they are.
    Deferred(String),
    /// Its target failed for a cause that may pass.
    Retry(String),
    /// Its target failed.
    Quarantine(String),
    /// Its target was good, but was rolled back together with a failed one.
    Companion(String),
    /// An operator rolled it back to an earlier release.
    Hold(String),
}

impl Wait {
    /// The reason that the plan shows.
    fn reason(&self) -> Reason {
        match self {
            Wait::Deferred(_) | Wait::Retry(_) => Reason::Deferred,
            Wait::Quarantine(_) | Wait::Companion(_) => Reason::Quarantined,
            Wait::Hold(_) => Reason::Held,
        }
    }

    /// The description for people.
    pub fn description(&self) -> &str {
        match self {
            Wait::Deferred(description)
            | Wait::Retry(description)
            | Wait::Quarantine(description)
            | Wait::Companion(description)
            | Wait::Hold(description) => description,
        }
    }

    /// Returns true if the wait began with a failed change.
    pub fn follows_failure(&self) -> bool {
        match self {
            Wait::Retry(_) | Wait::Quarantine(_) | Wait::Companion(_) => true,
            Wait::Deferred(_) | Wait::Hold(_) => false,
        }
    }

    /// Returns true if containers are rolled back to the current release, not only kept running.
    pub fn restores(&self) -> bool {
        !matches!(self, Wait::Deferred(_))
    }
}

/// The compose services that do not follow git.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Waits {
    /// The wait of every compose service that has none of its own.
    pub all: Option<Wait>,
    /// The waits of single compose services.
    pub by_service: BTreeMap<ServiceKey, Wait>,
}

impl Waits {
    /// The wait that applies to `key`.
    pub fn get(&self, key: &ServiceKey) -> Option<&Wait> {
        self.by_service.get(key).or(self.all.as_ref())
    }

    /// Returns true if no compose service waits.
    pub fn is_empty(&self) -> bool {
        self.all.is_none() && self.by_service.is_empty()
    }
}

/// A copy of the current release that ignores all drift, so that its plan only heals.
pub fn at_rest(current: &Desired) -> Desired {
    resting(
        current,
        &Waits { all: Some(Wait::Deferred(String::new())), by_service: BTreeMap::new() },
    )
}

/// A copy of the current release in which compose services that wait for a window ignore all drift.
/// Every waiting compose service ignores a changed env file.
pub fn resting(current: &Desired, waits: &Waits) -> Desired {
    let mut resting = current.clone();
    for stack in &mut resting.stacks {
        for (name, service) in &mut stack.services {
            let Some(wait) = waits.get(&ServiceKey::new(&stack.project, name)) else { continue };
            let policy = &mut service.policy;
            policy.files = FilesAction::Recreate;
            service.env = None;
            let drifts = wait.restores();
            (policy.recreate_on.image, policy.recreate_on.config, policy.recreate_on.files) =
                (drifts, drifts, drifts);
        }
    }
    resting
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
    waits: &Waits,
) -> Vec<Action> {
    // Compose services of the current release that git no longer declares come last.
    let planned: Vec<ServiceKey> = actions.iter().map(Action::key).collect();
    for action in healed.actions {
        let key = action.key();
        if waits.get(&key).is_some() && !planned.contains(&key) {
            actions.push(action.clone());
        }
    }
    let mut merged = Vec::new();
    for action in actions {
        let key = action.key();
        let healing = healed.actions.iter().find(|a| a.belongs_to(&key) && a.step != Step::Nothing);
        merged.push(match (waits.get(&key), healing) {
            (Some(Wait::Deferred(until)), _) => {
                let healing = healing.filter(|healing| !is_change(healing, healed.current, memory));
                let changes = is_change(&action, desired, memory);
                await_window(action, changes, healing, until)
            }
            (Some(wait), _) => {
                let description = with_resolution(wait, &desired.service);
                roll_back(action, healing, &description, wait.reason(), memory, observed)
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
fn with_resolution(wait: &Wait, service: &str) -> String {
    if let Wait::Quarantine(description) = wait {
        return format!(
            "{description}; pushing a fix or {} lifts it",
            NextCommand::Retry.command(service)
        );
    }
    wait.description().to_owned()
}

/// Defers a change, and heals the current release if it is down.
fn await_window(
    mut action: Action,
    changes: bool,
    healing: Option<&Action>,
    until: &str,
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
