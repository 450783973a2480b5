//! Propagates actions from parents to dependents. A dependent shares a namespace or volumes with
//! its parent, or asks to be restarted with it. [`together()`] handles parents that are blocked
//! after planning.

use std::collections::{BTreeMap, BTreeSet};

use super::action::{Action, Reason, Step};
use super::gist::{Gist, networks};
use super::key::ServiceKey;
use super::policy::Heal;
use super::sharing::{Join, Joined, Shared};
use super::ties::{Ties, ties};
use super::types::{ContainerFact, ContainerState, Desired, Observed};
use renew_base::maps::IntoMap;

/// Adjusts the actions of dependents to those of their parents. A running parent is not replaced if
/// a dependent would lose a namespace and cannot be recreated.
pub fn follow(mut judged: Vec<Action>, desired: &Desired, observed: &Observed) -> Vec<Action> {
    let ties = ties(desired);
    let propagation = Propagation { desired, ties: &ties, observed };
    // Each round cancels one replacement for good, so the loop ends.
    loop {
        let drafted = propagation.follow(judged.clone());
        let Some((parent, action)) = propagation.first_blocked(&drafted) else { return drafted };
        judged[parent] = action;
    }
}

/// The fixed inputs of the propagation.
struct Propagation<'a> {
    desired: &'a Desired,
    ties: &'a Ties,
    observed: &'a Observed,
}

impl Propagation<'_> {
    /// Propagates actions until none changes.
    fn follow(&self, mut actions: Vec<Action>) -> Vec<Action> {
        loop {
            let all = by_key(&actions);
            let next: Vec<Action> = actions
                .iter()
                .map(|action| self.adjusted(action, &all).unwrap_or(action.clone()))
                .collect();
            if next == actions {
                return actions;
            }
            actions = next;
        }
    }

    /// The action that replaces `action` in view of all others; `None` if it stays.
    fn adjusted(&self, action: &Action, all: &BTreeMap<ServiceKey, &Action>) -> Option<Action> {
        let containers = self.observed.present(&action.key());
        let running = containers.iter().any(|c| c.state == ContainerState::Running);
        if !may_follow(action, running) || containers.is_empty() {
            return None;
        }
        if let Some((shared, parent)) = self.cause(action, all, running) {
            let parent = parent_name(action, Some(parent));
            let detail = format!("{} {parent}, which is recreated", shared.phrase());
            return Some(self.recreate(action, Gist::Other, detail));
        }
        let cause = self.outlived(action, &containers, all).map(|detail| (Gist::Other, detail));
        let repaired = match cause.or_else(|| cut_off(action, &containers)) {
            Some((gist, detail)) => self.recreate(action, gist, detail),
            None => self.restart(action, &containers, all)?,
        };
        let declared = self.desired.service(&action.key());
        if declared.is_some_and(|declared| declared.policy.heal == Heal::Nothing) {
            let detail = format!("{}; left alone: heal is none", repaired.detail);
            return Some(Action { detail, gist: repaired.gist, ..action.clone() });
        }
        Some(repaired)
    }

    /// The replaced parent that a dependent follows. A stopped dependent ignores `restart: true`.
    fn cause<'t>(
        &'t self,
        action: &Action,
        all: &BTreeMap<ServiceKey, &Action>,
        running: bool,
    ) -> Option<&'t (Shared, ServiceKey)> {
        self.parents(action).iter().find(|(shared, parent)| {
            let Some(of_parent) = all.get(parent) else { return false };
            let recreated = of_parent.step == Step::Recreate;
            if *shared == Shared::Restarts {
                running && recreated && !self.observed.never_stopped.contains(parent)
            } else {
                recreated || makes_first(of_parent)
            }
        })
    }

    /// Describes a join to a removed container, provided that a successor exists or is planned.
    fn outlived(
        &self,
        action: &Action,
        containers: &[&ContainerFact],
        all: &BTreeMap<ServiceKey, &Action>,
    ) -> Option<String> {
        let join =
            containers.iter().flat_map(|c| &c.joins).find(|j| j.state == Joined::ParentGone)?;
        let parent = self.parent_of(action, join);
        if let Some(key) = parent {
            let made = all.get(key).is_some_and(|a| a.step == Step::Recreate || makes_first(a));
            if !made && self.observed.present(key).is_empty() {
                return None;
            }
        }
        let parent = parent_name(action, parent);
        Some(format!("{} {parent}, whose old container is gone", join.shared.phrase()))
    }

    /// Restarts the running containers that have to rejoin the namespaces of a restarted parent.
    fn restart(
        &self,
        action: &Action,
        containers: &[&ContainerFact],
        all: &BTreeMap<ServiceKey, &Action>,
    ) -> Option<Action> {
        let mut ids: BTreeSet<String> = action.containers.iter().cloned().collect();
        let mut first_stale = None;
        for container in containers.iter().filter(|c| c.state == ContainerState::Running) {
            if let Some(join) = container.joins.iter().find(|join| is_stale(join, all)) {
                first_stale.get_or_insert(join);
                ids.insert(container.id.clone());
            }
        }
        let join = first_stale?;
        let parent = parent_name(action, self.parent_of(action, join));
        Some(Action {
            step: Step::Start,
            reason: Reason::Dependent,
            pull: false,
            detail: format!("{} {parent}, which started later", join.shared.phrase()),
            gist: Gist::Other,
            containers: ids.into_iter().collect(),
            ..action.clone()
        })
    }

    fn recreate(&self, action: &Action, gist: Gist, detail: String) -> Action {
        let image = action.image.declared.as_ref().and_then(|name| self.observed.images.get(name));
        // `together` starts the stopped containers if the parent is not replaced after all.
        let stopped = |id: &&String| {
            let mut containers = self.observed.containers.iter();
            containers.any(|c| c.id == **id && c.state != ContainerState::Running)
        };
        Action {
            step: Step::Recreate,
            reason: Reason::Dependent,
            pull: image.is_none_or(|image| image.local_id.is_none()),
            detail,
            gist,
            containers: match action.step {
                Step::Start => action.containers.iter().filter(stopped).cloned().collect(),
                Step::Recreate | Step::Remove | Step::Signal | Step::Nothing => Vec::new(),
            },
            ..action.clone()
        }
    }

    /// Finds a running parent that would be replaced although a dependent cannot follow. Returns
    /// its index and its cancelled action.
    fn first_blocked(&self, drafted: &[Action]) -> Option<(usize, Action)> {
        for (index, parent) in drafted.iter().enumerate() {
            if parent.step != Step::Recreate || !self.observed.is_up(&parent.key()) {
                continue;
            }
            for dependent in drafted {
                if is_withheld(dependent)
                    && self.observed.is_up(&dependent.key())
                    && let Some(shared) = self.namespace(dependent, parent)
                {
                    return Some((index, withheld(parent, shared, dependent)));
                }
            }
        }
        None
    }

    /// The first namespace that `dependent` shares with `parent`.
    fn namespace(&self, dependent: &Action, parent: &Action) -> Option<Shared> {
        let parent = parent.key();
        let ties = self.parents(dependent).iter();
        ties.filter(|(shared, key)| shared.is_namespace() && *key == parent).map(|(s, _)| *s).next()
    }

    /// The compose service that a container was joined to, if it is one of ours.
    fn parent_of(&self, action: &Action, join: &Join) -> Option<&ServiceKey> {
        let mut parents = self.parents(action).iter();
        parents.find(|(shared, _)| *shared == join.shared).map(|(_, key)| key)
    }

    fn parents(&self, action: &Action) -> &[(Shared, ServiceKey)] {
        self.ties.get(&action.key()).map_or(&[], Vec::as_slice)
    }
}

/// Returns true if a parent may change this action. A recreate needs no second reason, and a
/// compose service that is down and not to be started has completed or is left alone.
fn may_follow(action: &Action, running: bool) -> bool {
    match action.step {
        Step::Recreate => false,
        Step::Start | Step::Remove | Step::Signal => action.reason != Reason::Orphan,
        Step::Nothing => running && action.reason.may_follow_parent(),
    }
}

/// Returns true if a running compose service has to stay as it is.
fn is_withheld(action: &Action) -> bool {
    action.step == Step::Nothing && !may_follow(action, true)
}

/// The action of a parent that stays because `dependent` cannot follow.
fn withheld(parent: &Action, shared: Shared, dependent: &Action) -> Action {
    let reason =
        if dependent.reason == Reason::NeedsBuild { Reason::Refused } else { dependent.reason };
    Action {
        step: Step::Nothing,
        reason,
        pull: false,
        detail: format!(
            "{} {} it and cannot be recreated now ({}); {}",
            dependent.compose_service,
            shared.phrase(),
            dependent.reason.name(),
            parent.wanted(),
        ),
        gist: Gist::Other,
        ..parent.clone()
    }
}

/// Returns true if compose creates the first container of a compose service.
fn makes_first(action: &Action) -> bool {
    action.step == Step::Start && action.containers.is_empty() && action.image.running.is_none()
}

/// Describes the networks that a running or starting container has lost. Only a new container gets
/// its aliases and addresses back.
fn cut_off(action: &Action, containers: &[&ContainerFact]) -> Option<(Gist, String)> {
    let affected = containers.iter().find(|c| {
        let runs = c.state == ContainerState::Running || action.containers.contains(&c.id);
        runs && !c.lost_networks.is_empty()
    });
    let lost = &affected?.lost_networks;
    Some((Gist::Disconnected(lost.clone()), format!("is not in its {} any more", networks(lost))))
}

/// Returns true for a shared namespace whose owner has restarted or is about to start.
fn is_stale(join: &Join, all: &BTreeMap<ServiceKey, &Action>) -> bool {
    let starts = all.values().any(|a| a.step == Step::Start && a.containers.contains(&join.with));
    join.shared.is_namespace() && (join.state == Joined::ParentRestarted || starts)
}

fn by_key(actions: &[Action]) -> BTreeMap<ServiceKey, &Action> {
    actions.iter().filter(|a| a.reason != Reason::Orphan).map(|a| (a.key(), a)).into_map()
}

/// The name of a parent in the detail of its dependent's action.
fn parent_name(action: &Action, parent: Option<&ServiceKey>) -> String {
    match parent {
        None => "another container".to_owned(),
        Some(key) if key.project == action.project => key.service.clone(),
        Some(key) => format!("{} of {}", key.service, key.project),
    }
}

mod together;

pub use together::{settle, together};

#[cfg(test)]
mod tests;
