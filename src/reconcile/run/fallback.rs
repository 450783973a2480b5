//! Plans repairs against the running version while changes are pending.

use crate::decide::plan::{
    Action, ContainerFact, DangerKind, Definition, Desired, HealingPlan, Memory, Observed, Wait,
    Waits, dangers, plan, put_off, resting,
};
use crate::reconcile::observe::Observation;
use crate::reconcile::stack::Stacks;
use crate::state::Record;

/// What is kept up while changes wait.
pub struct Fallback {
    /// The stacks, with those that wait as they were recorded.
    pub stacks: Stacks,
    /// The same for the planner.
    pub desired: Desired,
    /// Who waits, and why.
    pub waits: Waits,
}

impl Fallback {
    /// The plan for what git declares, with what heals or restores what is in force in the place of
    /// those that wait.
    #[must_use]
    pub fn put_off(
        &self,
        actions: Vec<Action>,
        declared: &Desired,
        memory: &Memory,
        sight: &Observation,
    ) -> Vec<Action> {
        let mut remembered = self.stacks.memory(&sight.record);
        let mut desired = resting(&self.desired, &self.waits);
        let observed = self.told_apart(&sight.observed, &sight.record, &mut desired);
        if self.waits.by_service.values().any(Wait::restores) {
            // What was put elsewhere by the target that failed stays where it is, and is nobody's loss.
            let found = dangers(&desired, &remembered, &observed).into_iter();
            let moved = found.filter(|danger| danger.kind == DangerKind::MountMoved);
            remembered.accepted.extend(moved.map(|danger| danger.fingerprint));
        }
        let healed = plan(&desired, &remembered, &observed);
        let healed = HealingPlan { actions: &healed, current: &self.desired };
        put_off(actions, &healed, declared, memory, &sight.observed, &self.waits)
    }

    /// What was seen, with the containers of those that are restored told apart: only the recorded ones
    /// are of the release in force, whatever their labels say. One that is loses nothing by the loss
    /// of its image.
    fn told_apart(&self, observed: &Observed, record: &Record, desired: &mut Desired) -> Observed {
        let mut observed = observed.clone();
        for key in self.waits.by_service.iter().filter(|(_, w)| w.restores()).map(|(k, _)| k) {
            let past = record.service(key);
            let mut all_in_force = true;
            let mine = |c: &&mut ContainerFact| c.belongs_to(key);
            for container in observed.containers.iter_mut().filter(mine) {
                let known = past.is_some_and(|past| past.containers.contains(&container.id));
                container.definition = if known { Definition::Known } else { Definition::Foreign };
                all_in_force &= past.is_some_and(|past| past.image_id == container.image_id);
            }
            let stacks = desired.stacks.iter_mut().filter(|stack| stack.project == key.project);
            let declared = stacks.filter_map(|stack| stack.services.get_mut(&key.service));
            for declared in declared {
                declared.policy.on_image &= !all_in_force;
                if let Some(past) = past {
                    declared.files.clone_from(&past.files);
                }
            }
        }
        observed
    }
}
