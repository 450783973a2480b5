//! What of a plan cannot be made now, and why, for whoever reads the plan or the report. A plan and a sync
//! ask here, so that both say the same. Changes nothing, and nothing is decided by it.

use std::collections::BTreeSet;

use super::{Purpose, Run};
use crate::decide::plan::{Action, ServiceKey, Step, blocked};
use crate::docker::engine::ContainerId;
use crate::problem::{Cause, Problem};
use crate::reconcile::apply::order::in_need;
use crate::reconcile::observe::Observation;
use crate::reconcile::preflight::obstacles::{Obstacles, possible};
use crate::reconcile::preflight::{Doomed, Preflight};

impl Run<'_> {
    /// Of what is planned and was not tried yet: who cannot be made, with what keeps it from that.
    pub(super) fn blocked(
        &self,
        planned: &[Action],
        tried: &[Action],
        obstacles: &Obstacles<'_>,
        sight: &Observation,
    ) -> Doomed {
        let able = possible(planned, obstacles, tried, &sight.observed, |_| true);
        let able: BTreeSet<ServiceKey> = able.iter().chain(tried).map(Action::key).collect();
        let stays = planned.iter().filter(|action| action.step != Step::Nothing);
        let stays = stays.filter(|action| !able.contains(&action.key()));
        stays.map(|action| (action.key(), why(action, obstacles))).collect()
    }
}

/// What keeps an action from being carried out: its own obstacle, or else that of another one.
fn why(action: &Action, obstacles: &Obstacles<'_>) -> Problem {
    let key = action.key();
    let image = action.image.declared.as_ref().filter(|_| action.pull);
    let unset = obstacles.unset.filter(|unset| unset.refused.contains(&key));
    let own = image.and_then(|image| obstacles.failed.get(image));
    let own = own.or_else(|| obstacles.doomed.get(&key)).or_else(|| obstacles.delayed.get(&key));
    if let Some(problem) = own.or(unset.map(|unset| &unset.problem)) {
        return problem.clone();
    }
    let waits = match obstacles.waits_for_files(action) {
        true => "files that cannot move yet",
        false => "what cannot be made now",
    };
    let message = format!("{} waits for {waits}", key.service);
    Problem::engine(Cause::NotReached, message, "the next run looks again")
}

/// Says of actions that they cannot be made.
pub(super) fn tell(actions: &mut [Action], doomed: &Doomed) {
    for action in actions {
        if let Some(problem) = doomed.get(&action.key()) {
            blocked(action, &format!("{}: {}", problem.cause, problem.message));
        }
    }
}

impl Run<'_> {
    /// What cannot be made now, of what is to be made.
    pub(super) fn doomed(
        &self,
        sight: &Observation,
        actions: &[Action],
    ) -> Result<Doomed, Problem> {
        self.doomed_with(sight, actions, &[])
    }

    /// The same where containers of other services give way.
    pub(super) fn doomed_with(
        &self,
        sight: &Observation,
        actions: &[Action],
        given: &[ContainerId],
    ) -> Result<Doomed, Problem> {
        let (stacks, top) = (self.effective().0, self.cx.git.top());
        let check = Preflight::new(self.host, stacks, sight, actions, top);
        let mut doomed = check.among(self.cx, self.service.name.as_str()).given(given).doomed()?;
        if self.purpose == Purpose::Follow {
            let following: Vec<&Action> =
                actions.iter().filter(|action| !self.restores(&action.key())).collect();
            doomed.extend(in_need(&following, &self.stacks.depends_on(), sight));
        }
        Ok(doomed)
    }
}
