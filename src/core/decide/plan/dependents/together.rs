//! Keeps parents and dependents consistent when part of a plan is impossible: the gate refused it,
//! its image is not available, or its files did not move.

use super::super::action::{Action, Reason, Step};
use super::super::types::{ContainerState, Desired, Observed};
use super::{Propagation, by_key, cut_off};
use crate::decide::plan::ties::ties;

/// The actions that remain when only some are `possible`. A dependent stays if its parent stays,
/// and a running parent stays if a dependent cannot follow.
pub fn together(
    planned: &[Action],
    desired: &Desired,
    observed: &Observed,
    possible: impl Fn(&Action) -> bool,
) -> Vec<Action> {
    let ties = ties(desired);
    let propagation = Propagation { desired, ties: &ties, observed };
    let mut going: Vec<Action> = planned.iter().filter(|a| possible(a)).cloned().collect();
    loop {
        let before = going.len();
        let all = going.clone();
        going.retain(|action| propagation.has_cause(action, &all) || !action.containers.is_empty());
        for action in going.iter_mut().filter(|action| !propagation.has_cause(action, &all)) {
            // The dependent is stopped and its parent stays, so a start is enough.
            (action.step, action.reason, action.pull) = (Step::Start, Reason::Stopped, false);
        }
        let all = going.clone();
        going.retain(|action| !propagation.leaves_behind(action, planned, &all));
        if going.len() == before {
            return going;
        }
    }
}

/// The plan as the gate left it, with [`together`] applied to it.
pub fn settle(mut planned: Vec<Action>, desired: &Desired, observed: &Observed) -> Vec<Action> {
    let going = together(&planned, desired, observed, |action| action.step != Step::Nothing);
    for action in planned.iter_mut().filter(|action| action.step != Step::Nothing) {
        let key = action.key();
        if let Some(remaining) = going.iter().find(|other| other.belongs_to(&key)) {
            action.clone_from(remaining);
        } else {
            action.detail =
                format!("waits for a service that it has to change with; {}", action.wanted());
            (action.step, action.reason, action.pull) = (Step::Nothing, Reason::Refused, false);
        }
    }
    planned
}

impl Propagation<'_> {
    /// Returns false for a recreate that would only follow a parent which is not in `going`.
    fn has_cause(&self, action: &Action, going: &[Action]) -> bool {
        if (action.reason, action.step) != (Reason::Dependent, Step::Recreate) {
            return true;
        }
        let containers = self.observed.present(&action.key());
        let running = containers.iter().any(|c| c.state == ContainerState::Running);
        let all = by_key(going);
        self.cause(action, &all, running).is_some()
            || self.outlived(action, &containers, &all).is_some()
            || cut_off(action, &containers).is_some()
    }

    /// Returns true if replacing a running parent would cut off a running dependent that is not
    /// replaced with it.
    fn leaves_behind(&self, parent: &Action, planned: &[Action], going: &[Action]) -> bool {
        if parent.step != Step::Recreate || !self.observed.is_up(&parent.key()) {
            return false;
        }
        planned.iter().any(|dependent| {
            let key = dependent.key();
            self.observed.is_up(&key)
                && !going.iter().any(|a| a.belongs_to(&key) && a.step == Step::Recreate)
                && self.namespace(dependent, parent).is_some()
        })
    }
}
