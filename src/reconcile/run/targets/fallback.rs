//! Plans healing and rollbacks from the current release while changes wait. Changes nothing.

use std::sync::Arc;

use crate::decide::plan::{
    Action, DangerKind, Definition, Desired, HealingPlan, Memory, Observed, Wait, Waits, dangers,
    plan, put_off, resting,
};
use crate::reconcile::observe::Observation;
use crate::reconcile::observe::builds::HeldImages;
use crate::reconcile::stack::Stacks;
use crate::state::Record;

/// The target, with the current release in place of each compose service that waits.
pub struct Fallback {
    /// The stacks, in which waiting compose services have their recorded definitions.
    pub stacks: Stacks,
    /// The same in the planner's terms.
    pub desired: Desired,
    /// The compose services that wait, with their reasons.
    pub waits: Waits,
    /// The images that keep their public names, or get them back.
    pub held: HeldImages,
}

impl Fallback {
    /// Replaces the `actions` of waiting compose services by actions that heal or restore the
    /// current release.
    pub fn put_off(
        &self,
        actions: Vec<Action>,
        declared: &Desired,
        memory: &Memory,
        observation: &Observation,
    ) -> Vec<Action> {
        let mut remembered = self.stacks.memory(&observation.record);
        let mut desired = resting(&self.desired, &self.waits);
        // The current release is healed in whichever directory it was found.
        let places = observation.record.services().filter_map(|(_, past)| past.elsewhere.clone());
        for place in places {
            Arc::make_mut(&mut desired.directories).insert(place);
        }
        let observed = self.mark_foreign(&observation.observed, &observation.record, &mut desired);
        if self.waits.by_service.values().any(Wait::restores) {
            // Data that the failed target wrote elsewhere stays there, so going back loses nothing.
            let found = dangers(&desired, &remembered, &observed).into_iter();
            let moved = found.filter(|danger| {
                matches!(danger.kind, DangerKind::MountMoved | DangerKind::VolumeMoved)
            });
            remembered.accepted.extend(moved.map(|danger| danger.fingerprint));
        }
        let healed = plan(&desired, &remembered, &observed);
        let healed = HealingPlan { actions: &healed, current: &self.desired };
        put_off(actions, &healed, declared, memory, &observation.observed, &self.waits)
    }

    /// Returns `observed` with every unrecorded container of a restored compose service marked as
    /// foreign, whatever its labels say. Gives `desired` the recorded files, and turns its image
    /// check off if all containers run the recorded image, which may be gone by now.
    fn mark_foreign(
        &self,
        observed: &Observed,
        record: &Record,
        desired: &mut Desired,
    ) -> Observed {
        let mut observed = observed.clone();
        for key in self.waits.by_service.iter().filter(|(_, w)| w.restores()).map(|(k, _)| k) {
            let recorded = record.service(key);
            let mut runs_recorded_image = true;
            for container in observed.containers.iter_mut().filter(|c| c.belongs_to(key)) {
                let known =
                    recorded.is_some_and(|recorded| recorded.containers.contains(&container.id));
                container.definition = if known { Definition::Known } else { Definition::Foreign };
                runs_recorded_image &=
                    recorded.is_some_and(|recorded| recorded.image_id == container.image_id);
            }
            let stacks = desired.stacks.iter_mut().filter(|stack| stack.project == key.project);
            let declared = stacks.filter_map(|stack| stack.services.get_mut(&key.service));
            for declared in declared {
                declared.policy.recreate_on.image &= !runs_recorded_image;
                if let Some(recorded) = recorded {
                    declared.files.clone_from(&recorded.files);
                }
            }
        }
        observed
    }
}
