//! What waits for what while a plan is carried out, and what compose is to make in one go; and what has
//! to wait before anything of it begins. Pure.

use std::collections::{BTreeMap, BTreeSet};

use super::Work;
use crate::decide::plan::{
    Action, DesiredService, Lifetime, Parent, ServiceKey, Shared, Step, Tie,
};
use crate::decide::waves::{Condition, Dependencies, reachable};
use crate::docker::engine::{Container, State};
use crate::problem::foreign::engine::StatusText;
use crate::problem::{Cause, Problem};
use crate::reconcile::model::Model;
use crate::reconcile::observe::Observation;
use crate::reconcile::preflight::Doomed;
use crate::reconcile::verify::{Verdict, Verdicts};

/// Who waits for whom in a stack. A dependent and the parent whose namespace or volumes it takes are
/// made together: compose knows their order, and the dependent is cut off for no longer than it has
/// to be. Not so where it waits for the parent's health, nor where it calls it by a container's name:
/// compose looks that up before it replaces the parent.
#[must_use]
pub fn order(
    model: Model<'_>,
    services: &BTreeMap<String, DesiredService>,
    acting: &BTreeMap<&str, &Action>,
) -> Dependencies {
    let mut depends_on = model.depends_on();
    let whole = |action: &Action| action.step == Step::Recreate || action.image.running.is_none();
    let made = |name: &str| acting.get(name).is_some_and(|a| a.makes() && whole(a));
    for (name, on) in depends_on.iter_mut().filter(|(name, _)| made(name)) {
        let ties: &[Tie] = services.get(name).map_or(&[], |declared| &declared.ties);
        for tie in ties.iter().filter(|tie| tie.shared != Shared::Restarts) {
            let Parent::Service(parent) = &tie.parent else { continue };
            if let Some(how) = on.get_mut(parent).filter(|how| **how == Condition::Started)
                && made(parent)
            {
                *how = Condition::Together;
            }
        }
    }
    after_one_shots(&mut depends_on, services, acting);
    depends_on
}

/// Has what git changes wait for the one-shots that others wait for, unless they need it themselves:
/// where a migration fails, everything else is as it was. What is down is not kept waiting.
fn after_one_shots(
    depends_on: &mut Dependencies,
    services: &BTreeMap<String, DesiredService>,
    acting: &BTreeMap<&str, &Action>,
) {
    let awaited = |name: &str| {
        depends_on.values().any(|on| on.get(name) == Some(&Condition::Completed))
            && services.get(name).is_some_and(|one| one.lifetime == Lifetime::OneShot)
    };
    let to_run = acting.iter().filter(|(name, action)| action.makes() && awaited(name));
    let to_run: Vec<(&str, BTreeSet<String>)> =
        to_run.map(|(name, _)| (*name, reachable(name, depends_on))).collect();
    for (name, _) in acting.iter().filter(|(_, action)| action.follows()) {
        for (one_shot, needs) in &to_run {
            let first = to_run.iter().any(|(other, _)| other == name);
            if !first && !needs.contains(*name) {
                let on = depends_on.entry((*name).to_owned()).or_default();
                on.entry((*one_shot).to_owned()).or_insert(Condition::Completed);
            }
        }
    }
}

/// What runs and would be replaced while one that it needs healthy, and that nothing is done about, is
/// not: it would not come up, and be blamed for it.
#[must_use]
pub fn in_need(
    actions: &[&Action],
    depends_on: &BTreeMap<String, Dependencies>,
    sight: &Observation,
) -> Doomed {
    let running = |container: &&Container| container.state == State::Running;
    let runs = |action: &Action| sight.of(&action.key()).any(|one| running(&one));
    let acts = |wanted: &ServiceKey| {
        actions.iter().any(|action| action.belongs_to(wanted) && action.step != Step::Nothing)
    };
    let mut doomed = Doomed::new();
    for action in actions.iter().filter(|action| action.follows() && runs(action)) {
        let all = depends_on.get(&action.project);
        let on = all.and_then(|all| all.get(&action.compose_service)).into_iter().flatten();
        let healthy = on.filter(|(_, how)| **how == Condition::Healthy).map(|(name, _)| name);
        let mut needed = healthy.map(|name| ServiceKey::new(&action.project, name));
        let is_sick = |needed: &ServiceKey| {
            let mut all = sight.of(needed).filter(running);
            !acts(needed) && all.any(|one| StatusText::Unhealthy.is_in(&one.status))
        };
        if let Some(ServiceKey { service: sick, .. }) = needed.find(is_sick) {
            let name = &action.compose_service;
            let message = format!("{name} waits for {sick}, whose health check fails");
            let resolution = format!("mend {sick}, the next run goes on; see its logs");
            doomed.insert(action.key(), Problem::engine(Cause::NotReached, message, resolution));
        }
    }
    doomed
}

impl Work<'_> {
    /// Whether something that runs is about to be replaced, and needs this one healthy.
    #[must_use]
    pub fn is_needed_healthy(&self, name: &str, acting: &BTreeMap<&str, &Action>) -> bool {
        let needs = |one: &str| self.depends_on.get(one).and_then(|on| on.get(name));
        let mut stops =
            acting.iter().filter(|(_, one)| one.follows() && one.image.running.is_some());
        stops.any(|(one, _)| needs(one) == Some(&Condition::Healthy))
    }

    /// Whether compose makes it together with another one: then one `up` names both.
    #[must_use]
    pub fn is_made_together(&self, name: &str) -> bool {
        let with_parent = self.depends_on.get(name).into_iter().flat_map(BTreeMap::values);
        let with_others = self.depends_on.values().filter_map(|on| on.get(name));
        with_parent.chain(with_others).any(|how| *how == Condition::Together)
    }

    /// Whether a container of another stack that it shares something with was to change and did not,
    /// or is not good.
    #[must_use]
    pub fn waits_elsewhere(&self, name: &str, verdicts: &Verdicts) -> bool {
        let parents = self.ties.get(&self.key(name)).into_iter().flatten();
        parents.filter(|(_, parent)| !self.services.contains_key(&parent.service)).any(
            |(_, parent)| {
                let acts = |a: &&Action| {
                    a.belongs_to(parent) && matches!(a.step, Step::Recreate | Step::Start)
                };
                match verdicts.get(parent) {
                    Some(verdict) => matches!(verdict, Verdict::Bad(_)),
                    None => self.actions.iter().any(|action| acts(&action)),
                }
            },
        )
    }
}
