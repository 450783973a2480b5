//! Tells the planner about the orphans that renew has stopped instead of removing them.
//!
//! An orphan is a container whose compose service git no longer declares. If it has anonymous
//! volumes, renew stops it and keeps it for their sake.
//!
//! Such a container stands in for one that was removed. So once git or a rollback declares its
//! compose service again, it counts as missing. Its start is then an addition: no `heal` setting
//! forbids it, it waits for maintenance windows and for other writers of its data, and it is
//! verified and undone like any other.

use std::collections::BTreeMap;

use renew_clients::docker::engine::{Container, State};
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{ContainerFact, ContainerState};
use renew_core::decide::plan::{ServiceKey, Tenure};
use renew_core::state::containers::stopped_orphans;
use renew_core::state::containers::stopped_orphans::Stage;
use renew_core::state::{Record, StateDir};

/// The containers of a service that renew has begun to stop as orphans, by id.
#[derive(Default)]
pub struct StoppedOrphans(BTreeMap<String, Stage>);

impl StoppedOrphans {
    /// Finds the stopped orphans among some `containers`.
    pub fn among(state: &StateDir, containers: &[Container]) -> StoppedOrphans {
        let mut found = BTreeMap::new();
        for Container { id, .. } in containers {
            found.extend(stopped_orphans::load(state, &id.0).map(|it| (id.0.clone(), it.stage)));
        }
        StoppedOrphans(found)
    }

    /// How far renew has come with stopping a container; `None` if it is no such orphan.
    pub fn stage(&self, container: &Container) -> Option<Stage> {
        self.0.get(&container.id.0).copied()
    }

    /// Returns true if a container is such an orphan, and does not run.
    pub fn is_down(&self, container: &Container) -> bool {
        self.stage(container).is_some() && is_down(container)
    }

    /// Returns true if a container is such an orphan, and runs: before its stop, or since a new
    /// start.
    pub fn is_up(&self, container: &Container) -> bool {
        self.stage(container).is_some() && !is_down(container)
    }

    /// Returns true if nothing is left to do to keep a container down. `Changing` means that renew
    /// has not finished stopping it, or has begun to start it again.
    pub fn is_at_rest(&self, container: &Container) -> bool {
        self.is_down(container) && self.stage(container) != Some(Stage::Changing)
    }

    /// The compose services for which renew has work left, whatever `heal` says: a start if they
    /// are `declared` again, or else a stop if they are to be kept.
    ///
    /// A container that has exited needs that stop too, since the engine may start it when the host
    /// boots. Only a job that has completed is left as it is, so that a revert does not run it
    /// again.
    pub(super) fn unfinished(
        &self,
        containers: &[Container],
        facts: &[ContainerFact],
        record: &Record,
        declared: &Keys,
    ) -> Keys {
        let mut keys = Keys::new();
        for (container, fact) in containers.iter().zip(facts) {
            let key = container.key();
            let past = record.service(&key).or(record.orphan(&key));
            let has_completed = past.is_some_and(|past| past.completed);
            let is_owed = match fact.state {
                _ if declared.contains(&key) => self.is_down(container),
                ContainerState::Exited(_) if has_completed => false,
                // The record does not know it, and it has either succeeded or counts as missing.
                ContainerState::Exited(0) | ContainerState::Absent if past.is_none() => false,
                // The release still lists it, so the run that stopped it was interrupted before it
                // recorded a new release.
                _ if record.service(&key).is_some() => true,
                _ => !self.is_at_rest(container),
            };
            keys.extend(is_owed.then_some(key));
        }
        keys
    }
}

/// Returns true for a container of any service that renew has stopped as an orphan, and that does
/// not run.
pub fn is_stopped_orphan(state: &StateDir, container: &Container) -> bool {
    is_down(container) && stopped_orphans::load(state, &container.id.0).is_some()
}

fn is_down(container: &Container) -> bool {
    !matches!(container.state, State::Running | State::Restarting | State::Paused)
}

/// Finds the compose services whose `containers` renew has deployed or adopted. One that has left the
/// release counts only while nobody has given it another container.
pub(super) fn tenures(record: &Record, containers: &[Container]) -> BTreeMap<ServiceKey, Tenure> {
    let mut found = BTreeMap::new();
    for key in containers.iter().map(Container::key) {
        let mut own = containers.iter().filter(|it| it.belongs_to(&key));
        if record.service(&key).is_some() || record.attempt(&key).is_some() {
            found.insert(key, Tenure::Own);
        } else if let Some(left) = record.orphan(&key)
            && own.all(|it| left.containers.contains(&it.id.0))
        {
            found.insert(key, if left.may_go { Tenure::Own } else { Tenure::Spared });
        }
    }
    found
}
