//! Decides the order in which the compose services of a stack change. Makes no request and changes
//! nothing.
//!
//! The order is that of `depends_on`, with two additions. Containers that share a namespace or
//! volumes are created together. And a one-shot that others wait for, such as a migration, runs
//! before the other changes from git.

use std::collections::{BTreeMap, BTreeSet};

use crate::observe::Observation;
use crate::preflight::Blocked;
use renew_base::problem::foreign::engine::StatusText;
use renew_base::problem::{Cause, Problem};
use renew_clients::docker::engine::{Container, State};
use renew_core::decide::plan::{
    Action, DesiredService, Lifetime, Parent, ServiceKey, Shared, Step, Tie,
};
use renew_core::decide::waves::{Condition, Dependencies, reachable};
use renew_stacks::model::Model;

/// Returns the dependencies within a stack. A dependent is created together with the parent whose
/// namespace or volumes it shares: compose knows their order, and the outage is shortest. The
/// exceptions are a dependent that waits for the parent's health, and one that names the parent's
/// container, which compose looks up before it replaces the parent.
pub(super) fn dependencies(
    model: Model<'_>,
    services: &BTreeMap<String, DesiredService>,
    acting: &BTreeMap<&str, &Action>,
) -> Dependencies {
    let mut depends_on = model.depends_on();
    // All containers of the compose service are created anew: they are replaced, or none runs.
    let is_all_new = |name: &str| {
        acting.get(name).is_some_and(|action| {
            action.makes() && (action.step == Step::Recreate || action.image.running.is_none())
        })
    };
    for (name, on) in depends_on.iter_mut().filter(|(name, _)| is_all_new(name)) {
        let ties: &[Tie] = services.get(name).map_or(&[], |declared| &declared.ties);
        // A tie is something that is shared with a parent. `Restarts` only stands for
        // `restart: true` in `depends_on`, and shares nothing.
        for tie in ties.iter().filter(|tie| tie.shared != Shared::Restarts) {
            let Parent::Service(parent) = &tie.parent else { continue };
            if let Some(condition) =
                on.get_mut(parent).filter(|condition| **condition == Condition::Started)
                && is_all_new(parent)
            {
                *condition = Condition::Together;
            }
        }
    }
    after_one_shots(&mut depends_on, services, acting);
    depends_on
}

/// Makes every change from git wait for the awaited one-shots, unless the one-shot depends on it.
/// A failed migration then leaves everything else as it was. Healing does not wait.
fn after_one_shots(
    depends_on: &mut Dependencies,
    services: &BTreeMap<String, DesiredService>,
    acting: &BTreeMap<&str, &Action>,
) {
    // The awaited one-shots that run in this apply, each with all that it depends on.
    let mut one_shots: Vec<(&str, BTreeSet<String>)> = Vec::new();
    for (&name, action) in acting {
        let is_awaited = depends_on.values().any(|on| on.get(name) == Some(&Condition::Completed));
        let lifetime = services.get(name).map(|declared| declared.lifetime);
        if action.makes() && is_awaited && lifetime == Some(Lifetime::OneShot) {
            one_shots.push((name, reachable(name, depends_on)));
        }
    }
    // An action `follows` if it recreates containers to follow git, and not to repair them.
    for (name, _) in acting.iter().filter(|(_, action)| action.follows()) {
        for (one_shot, needs) in &one_shots {
            let is_one_of_them = one_shots.iter().any(|(other, _)| other == name);
            if !is_one_of_them && !needs.contains(*name) {
                let on = depends_on.entry((*name).to_owned()).or_default();
                on.entry((*one_shot).to_owned()).or_insert(Condition::Completed);
            }
        }
    }
}

/// Blocks the replacement of a running service while a dependency that it needs healthy is
/// unhealthy and has no action. The new container would not start, and the change would be blamed.
pub fn blocked_by_unhealthy(
    actions: &[&Action],
    depends_on: &BTreeMap<String, Dependencies>,
    observation: &Observation,
) -> Blocked {
    let mut blocked = Blocked::new();
    for action in actions.iter().filter(|action| action.follows()) {
        let (key, name) = (action.key(), &action.compose_service);
        if running(observation, &key).next().is_none() {
            continue;
        }
        let dependencies = depends_on.get(&action.project).and_then(|all| all.get(name));
        for (dependency, condition) in dependencies.into_iter().flatten() {
            let needed = ServiceKey::new(&action.project, dependency);
            // If the dependency has a change that is not verified yet, this run verifies it first,
            // and its dependents wait for that verdict.
            let is_open = observation.unverified.contains(&needed)
                && observation.record.attempt(&needed).is_some_and(|attempt| !attempt.ended);
            if *condition == Condition::Healthy
                && !is_open
                && !actions.iter().any(|a| a.belongs_to(&needed) && a.step != Step::Nothing)
                && running(observation, &needed).any(|c| StatusText::Unhealthy.is_in(&c.status))
            {
                let message = format!("{name} waits for {dependency}, whose health check fails");
                let resolution = format!("fix {dependency} (see its logs); the next run continues");
                blocked.insert(key, Problem::engine(Cause::NotReached, message, resolution));
                break;
            }
        }
    }
    blocked
}

fn running<'o>(
    observation: &'o Observation,
    key: &'o ServiceKey,
) -> impl Iterator<Item = &'o Container> {
    observation.containers_of(key).filter(|container| container.state == State::Running)
}
