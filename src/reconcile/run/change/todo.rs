//! Selects the actions of a plan that can be carried out now, and explains the others. Changes no
//! container.
//!
//! This happens between the move of the files and the apply. By then the checks have vetoed some
//! actions, as for a taken port, and it is known which files could not be updated. A container that
//! needs such a file has to wait.

use crate::preflight::handover_sequence::InnerHandover;
use crate::preflight::obstacles::possible;
use crate::preflight::overlap::Overlaps;
use crate::preflight::quorum_gate::stops;
use crate::preflight::vetoes::Extent;
use crate::run::admit::blocked;
use crate::run::applied::Applied;
use crate::run::plan::Plan;
use crate::run::snapshots::snapshot_need;
use renew_core::decide::plan::{Action, Step};
use renew_core::state::record::extra_network::ExtraNetwork;
use renew_stacks::source::unmoved::Unmoved;

/// Actions that are ready to be applied.
#[derive(Default)]
pub struct Todo {
    pub actions: Vec<Action>,
    pub unmoved: Unmoved,
    /// The handovers, in which one action takes a port, a name, an address or data from another.
    pub handovers: Vec<InnerHandover>,
    /// Whether each `start_first` change starts first or has to stop first. Empty until the apply
    /// begins.
    pub orders: Overlaps,
    /// The networks that were joined by hand; none until the apply begins.
    pub extra_networks: Vec<ExtraNetwork>,
}

impl Todo {
    /// Selects the actions that have no obstacle now that the files have moved. Enters the others
    /// into `applied` and the notes.
    pub fn select(plan: &Plan, applied: &mut Applied, notes: &mut Vec<String>) -> Todo {
        let (Plan { vetoes, observation, .. }, unmoved) = (plan, applied.unmoved.clone());
        let (obstacles, observed) = (blocked::obstacles(plan, &unmoved), &observation.observed);
        // A veto on the whole service forbids either every stop of a running container, or every
        // action but a start.
        let is_vetoed = |action: &Action| {
            vetoes.cover(&Extent::Stops) && stops(action, observation)
                || vetoes.cover(&Extent::Changes) && action.step != Step::Start
        };
        let mut actions =
            possible(&plan.actions, &obstacles, &applied.tried, observed, |it| !is_vetoed(it));
        // The containers that the snapshot has stopped start again, unless they are replaced or
        // removed.
        snapshot_need::restarts(&mut actions, &applied.stopped_early);
        applied.blocked = blocked::to_report(plan, &unmoved, &applied.tried);
        for action in &plan.actions {
            if (action.makes() || action.step == Step::Signal) && obstacles.waits_for_files(action)
            {
                let name = &action.compose_service;
                notes.push(format!("{name} waits for files that cannot be updated yet"));
            }
        }
        Todo { actions, unmoved, handovers: plan.handovers.clone(), ..Todo::default() }
    }
}
