//! A stack whose folder has left git, and the actions that take it down.

use super::action::{Action, Reason, Step};
use super::key::ServiceKey;
use crate::decide::waves::Dependencies;

/// A stack that is to be taken down.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leaving {
    /// The folder that it was in.
    pub folder: String,
    /// Its recorded compose services, each before those that it depends on. No others are removed.
    pub removed: Vec<ServiceKey>,
    /// Their dependencies, in case they have to run again.
    pub depends_on: Dependencies,
    /// Its named volumes, which stay.
    pub volumes: Vec<String>,
    /// The reason why the removal may be a mistake.
    pub doubt: Option<&'static str>,
}

impl Leaving {
    /// Keeps the `removals` of its own compose services, in their order.
    pub(super) fn select(&self, removals: &[Action]) -> Vec<Action> {
        let own = |key| removals.iter().find(|action| action.belongs_to(key)).cloned();
        let mut actions: Vec<Action> = self.removed.iter().filter_map(own).collect();
        // Unlike an orphan that is kept, these are still to go.
        for action in actions.iter_mut().filter(|action| action.step == Step::Nothing) {
            action.cancel(Reason::Deferred);
        }
        actions
    }

    /// Describes the removal of one of its compose services.
    pub(super) fn detail(&self) -> String {
        let named = if self.volumes.is_empty() {
            String::new()
        } else {
            format!(" ({})", self.volumes.join(", "))
        };
        format!(
            "the stack in {} has left git; volumes and untracked files stay{named}",
            self.folder
        )
    }
}
