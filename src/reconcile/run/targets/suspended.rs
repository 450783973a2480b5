//! The changes that wait because a tool has stopped a container. Changes nothing.

use std::collections::BTreeMap;

use super::Target;
use super::wait_list::WaitFor;
use crate::decide::plan::{ServiceKey, Shared, StopTool, is_change, plan, ties};
use crate::reconcile::observe::Observation;

impl Target {
    /// The compose services that stay on the current release, each with the event that it waits for.
    ///
    /// The tool starts the old container again, so that one keeps its files. During a backup its
    /// dependents wait too, since they would fail without it, and so do the containers whose namespace
    /// or volumes it needs to start. A sleep has no foreseeable end, and holds up nothing else.
    pub fn waits_for_tools(&self, observation: &Observation) -> BTreeMap<ServiceKey, WaitFor> {
        let Observation { observed, record, .. } = observation;
        let mut waiting = BTreeMap::new();
        for fact in &observed.containers {
            let Some(tool) = fact.suspended_by() else { continue };
            let key = fact.key();
            let event = WaitFor::Tool(tool, fact.compose_service.clone());
            if tool == StopTool::Backup {
                let changing = self.changing_around(observation, &key);
                waiting.extend(changing.into_iter().map(|other| (other, event.clone())));
            }
            let files = self.desired.service(&key).zip(record.service(&key));
            if files.is_some_and(|(declared, past)| declared.files != past.files) {
                waiting.insert(key, event);
            }
        }
        waiting
    }

    /// The dependents and parents of a compose service that would get new containers from git.
    fn changing_around(&self, observation: &Observation, key: &ServiceKey) -> Vec<ServiceKey> {
        let (desired, memory) = (&self.desired, self.stacks.memory(&observation.record));
        let mut parents = ties(desired).remove(key).unwrap_or_default();
        parents.retain(|(shared, _)| *shared != Shared::Restarts);
        let mut changing = Vec::new();
        for action in plan(desired, &memory, &observation.observed) {
            let other = action.key();
            let is_parent = parents.iter().any(|(_, parent)| *parent == other);
            // A missing container comes back as recorded.
            let is_missing = action.makes() && memory.service(&other).is_some();
            if (is_missing || is_change(&action, desired, &memory))
                && (is_parent || self.dependencies_of(&other).contains(key))
            {
                changing.push(other);
            }
        }
        changing
    }
}
