//! Carries out the planned actions of one service. This is the only place that changes containers.
//!
//! The stacks change in order, and each changes in waves along `depends_on`: if `web` depends on
//! `db`, then `db` is replaced and verified before `web` is touched. Each compose service ends with
//! a verdict (good, still starting, undecided or bad), from which the run decides on a rollback.
//! Removals come last, unless a container is in the way of a new one.
//!
//! An apply does not sleep while containers come up. `advance` returns `Halt::Wait` instead, and
//! the next call continues from `Remaining`.

mod batch;
pub mod changed_networks;
mod compose_up;
mod drain;
mod extra_networks;
mod from_worktree;
pub mod job;
pub mod launch;
mod leftovers;
pub mod networks;
pub mod orphans;
pub mod outgoing;
mod overlap;
mod remove;
mod replicas;
pub mod restart;
pub mod sequence;
mod signal;
mod stack_waves;
mod start;
pub mod vacate;
mod wave;
pub mod without_plan;
mod work;

use std::collections::BTreeMap;

use crate::preflight::handover_sequence::with_handover_order;
use crate::preflight::quorum_gate::stops;
use crate::verify::{Verdict, Verdicts};
use renew_base::maps::IntoMap;
use renew_clients::docker::compose::Scope;
use renew_clients::wait::{Halt, Resumable};
use renew_core::decide::plan::{
    Action, Sequence, ServiceKey, Step, Ties, needs, stack_order, ties,
};
use stack_waves::StackWaves;
use work::StackWork;

pub use work::{Apply, BeforeStart, Tree};

/// The work that an apply has left to do. It is kept between two calls of `advance`.
pub struct Remaining {
    /// The positions of the unfinished stacks, in order. A stack that has begun has its waves.
    stacks: Vec<(usize, Option<StackWaves>)>,
    /// The removals that come last.
    removals: Vec<Action>,
}

impl Apply<'_> {
    /// Removes the containers that are in the way, and returns the rest of the work.
    pub fn begin(&self, actions: &[Action], verdicts: &mut Verdicts) -> Remaining {
        let removals = actions.iter().filter(|action| action.step == Step::Remove);
        let (first, last): (Vec<&Action>, Vec<&Action>) =
            removals.partition(|action| remove::is_in_the_way(self, action, actions));
        remove::remove_all(self, &first, verdicts);
        networks::remove_after_rename(self, &first);
        let stacks = stack_order(self.desired, self.sequence).into_iter().map(|at| (at, None));
        Remaining { stacks: stacks.collect(), removals: last.into_iter().cloned().collect() }
    }

    /// Carries out the actions stack by stack, and verifies the changes that earlier runs have left
    /// unverified. Skips the dependents of a compose service that is not good. Returns the removals
    /// that are left for a later run.
    ///
    /// # Errors
    /// When renew is asked to stop. Any other failure becomes a verdict on a compose service.
    pub fn advance(
        &self,
        remaining: &mut Remaining,
        actions: &[Action],
        verdicts: &mut Verdicts,
    ) -> Resumable<Vec<ServiceKey>> {
        // A tie is a namespace or volumes that a container shares with another, perhaps across
        // stacks.
        let ties = ties(self.desired);
        let (mut waiting, mut finished) = (BTreeMap::new(), Vec::new());
        for (index, waves) in &mut remaining.stacks {
            // A stack does not begin while an earlier one is unfinished, unless the two may
            // overlap.
            if waves.is_none()
                && !waiting.keys().all(|other| self.may_overlap([*index, *other], actions, &ties))
            {
                break;
            }
            let Some(work) = self.stack_work(*index, actions, &ties) else { continue };
            let waves = waves.get_or_insert_with(|| StackWaves::new(&work, verdicts));
            match waves.advance(work, verdicts) {
                Ok(()) => finished.push(*index),
                Err(Halt::Wait(wakeup)) => waiting.extend([(*index, wakeup)]),
                Err(halt @ (Halt::Failed(_) | Halt::Repeat(_))) => return Err(halt),
            }
        }
        remaining.stacks.retain(|(index, _)| !finished.contains(index));
        if let Some(wakeup) = waiting.into_values().min() {
            return Err(Halt::Wait(wakeup));
        }
        // All stacks are done, so the removals follow. An orphan stays if its successor may have
        // failed.
        let (stay, go): (Vec<&Action>, Vec<&Action>) = remaining
            .removals
            .iter()
            .partition(|action| remove::is_still_needed(action, self.sequence, verdicts));
        remove::remove_all(self, &go, verdicts);
        // Remove the ended `pre_start` hooks. A removed compose service counts as good for this, so
        // that its hooks go too.
        let removed = actions.iter().filter(|action| action.step == Step::Remove);
        let removed = removed.map(|action| (action.key(), Verdict::Good));
        launch::clear_hooks(self.clients, &removed.chain(verdicts.clone()).into_map());
        networks::remove_renamed(self, actions);
        Ok(stay.into_iter().map(Action::key).collect())
    }

    /// Returns true if one of two stacks may begin while the other is being verified: they are
    /// unrelated, and neither stops a running container. That is never so in a rollback, or if the
    /// plan has a handover.
    fn may_overlap(&self, stacks: [usize; 2], actions: &[Action], ties: &Ties) -> bool {
        let [Some(one), Some(other)] = stacks.map(|index| self.desired.stacks.get(index)) else {
            return false;
        };
        let mut own =
            actions.iter().filter(|a| [&one.project, &other.project].contains(&&a.project));
        self.sequence == Sequence::Forward
            && self.handovers.is_empty()
            && one.project != other.project
            && !needs(one, other, ties)
            && !needs(other, one, ties)
            && !own.any(|action| stops(action, self.observation))
    }

    /// Selects and orders the actions of the stack at `index`.
    fn stack_work<'w>(
        &'w self,
        index: usize,
        actions: &'w [Action],
        ties: &'w Ties,
    ) -> Option<StackWork<'w>> {
        let stack = self.stacks.list.get(index)?;
        let services = &self.desired.stacks.get(index)?.services;
        let mut acting = BTreeMap::new();
        for action in actions.iter().filter(|action| action.step != Step::Remove) {
            if action.project == stack.project() && services.contains_key(&action.compose_service) {
                acting.insert(action.compose_service.as_str(), action);
            }
        }
        let depends_on = sequence::dependencies(stack.model(), services, &acting);
        let change_order = with_handover_order(&depends_on, self.handovers, stack.project());
        let scope = Scope::default();
        Some(StackWork {
            apply: self,
            stack,
            index,
            scope,
            services,
            acting,
            depends_on,
            change_order,
            ties,
            actions,
        })
    }
}
