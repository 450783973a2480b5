//! Removing containers one by one over the engine: orphans, and those beyond the declared number.
//! Used by `apply` alone. Volumes stay.

use std::time::Duration;

use super::Apply;
use crate::decide::plan::{Action, Reason, Sequence, ServiceKey};
use crate::docker::engine::{Container, ContainerId, EngineError};
use crate::problem::Problem;
use crate::reconcile::model::STOP_GRACE;
use crate::reconcile::preflight::claimed;
use crate::reconcile::report::STEP_LOG;
use crate::reconcile::stack::{Stack, declared};
use crate::reconcile::verify::{Verdict, Verdicts};

impl Apply<'_> {
    /// Removes the containers of some actions. What the engine refuses is a verdict.
    pub fn remove_all(&self, actions: &[&Action], verdicts: &mut Verdicts) {
        for action in actions {
            if let Err(problem) = self.remove(action) {
                verdicts.insert(action.key(), Verdict::Bad(problem));
            }
        }
    }

    /// Whether what leaves has a port, the name or the data of something that is made: then it goes first. So does
    /// what makes room for the same project under another name.
    pub fn is_in_the_way(&self, leaving: &Action, actions: &[Action]) -> bool {
        if self.stacks.had_another_name(&leaving.project) {
            return true;
        }
        let stacks = &self.stacks.list;
        let made = actions.iter().filter(|action| action.makes());
        let leaves = |one: &&Container| leaving.containers.contains(&one.id.0);
        let leaving: Vec<&Container> = self.sight.containers.iter().filter(leaves).collect();
        made.map(Action::key).any(|taker| {
            let Some((stack, declared)) = declared(stacks, &taker) else { return false };
            let own: Vec<&Container> = self.sight.of(&taker).collect();
            let wants = |one: &&Container| {
                !claimed(one, own.iter().copied(), (stack.model(), declared)).is_empty()
            };
            leaving.iter().any(wants)
        })
    }

    /// Whether something of the project went bad: an orphan may be what it was before under another
    /// name, and stays until its successor is good.
    pub fn is_still_needed(&self, leaving: &Action, verdicts: &Verdicts) -> bool {
        let bad = |(key, verdict): (&ServiceKey, &Verdict)| {
            key.project == leaving.project && matches!(verdict, Verdict::Bad(_))
        };
        leaving.reason == Reason::Orphan
            && self.sequence == Sequence::Forward
            && verdicts.iter().any(bad)
    }

    /// Removes orphans, or containers beyond the declared number, one by one. Volumes stay.
    ///
    /// # Errors
    /// When the engine does not do it.
    pub fn remove(&self, action: &Action) -> Result<(), Problem> {
        let name = action.compose_service.as_str();
        let grace = self.grace(&action.key());
        for id in &action.containers {
            log::info!(
                target: STEP_LOG,
                "{}: remove a container of {name} ({})",
                self.service.name.as_str(),
                action.detail
            );
            let engine = self.host.engine()?;
            let id = ContainerId(id.clone());
            gone_is_fine(engine.stop(&id, grace))?;
            gone_is_fine(engine.remove_by_force(&id))?;
        }
        Ok(())
    }

    /// How long a compose service of any stack may take to stop.
    pub fn grace(&self, key: &ServiceKey) -> Duration {
        let of_project = |stack: &&Stack| stack.project() == key.project;
        let all = self.stacks.list.iter().filter(of_project);
        all.map(|stack| stack.model().longest_stop(&[&key.service])).max().unwrap_or(STOP_GRACE)
    }
}

/// What is to be removed may have gone by itself.
fn gone_is_fine(done: Result<(), EngineError>) -> Result<(), EngineError> {
    match done {
        Err(EngineError::Refused { status: 404, .. }) => Ok(()),
        other => other,
    }
}
