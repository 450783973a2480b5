//! What a run did so far, and what is left of its plan. Pure.

use std::collections::BTreeSet;

use crate::decide::plan::Action;
use crate::docker::engine::{ContainerId, State};
use crate::reconcile::images::Failed;
use crate::reconcile::observe::Observation;
use crate::reconcile::preflight::Doomed;
use crate::reconcile::preflight::obstacles::{Obstacles, possible};
use crate::reconcile::preflight::turns::Turn;
use crate::reconcile::verify::Verdicts;
use crate::state::history::ContainerEvidence;

/// What a run did so far.
pub struct Deeds {
    /// The world as it was looked at last.
    pub sight: Observation,
    /// Images that could not be had.
    pub failed: Failed,
    /// Those of them that were not even asked for, since they could not be had before.
    pub unasked: Failed,
    /// Who is not started or made again yet, having gone bad before.
    pub delayed: Doomed,
    /// What is known to fail.
    pub doomed: Doomed,
    /// What changes hands, by the plan that is carried out.
    pub turns: Vec<Turn>,
    /// What was planned and could not be made, and why: for the report.
    pub blocked: Doomed,
    /// Containers that ran before anything was changed.
    pub ran_before: BTreeSet<ContainerId>,
    /// What was carried out or tried.
    pub tried: Vec<Action>,
    /// Removals that were put off, since something went bad.
    pub put_off: Vec<Action>,
    /// What became of it.
    pub verdicts: Verdicts,
    /// What was last heard of what went bad.
    pub heard: Vec<ContainerEvidence>,
}

impl Deeds {
    /// Nothing so far, in a world that looks like this.
    #[must_use]
    pub fn none(sight: Observation) -> Deeds {
        let running = sight.containers.iter().filter(|one| one.state == State::Running);
        Deeds {
            ran_before: running.map(|one| one.id.clone()).collect(),
            sight,
            failed: Failed::new(),
            unasked: Failed::new(),
            delayed: Doomed::new(),
            doomed: Doomed::new(),
            turns: Vec::new(),
            blocked: Doomed::new(),
            tried: Vec::new(),
            put_off: Vec::new(),
            verdicts: Verdicts::new(),
            heard: Vec::new(),
        }
    }

    /// The actions that can be carried out, may be, and were not yet.
    #[must_use]
    pub fn possible(
        &self,
        planned: &[Action],
        obstacles: &Obstacles<'_>,
        may: impl Fn(&Action) -> bool,
    ) -> Vec<Action> {
        possible(planned, obstacles, &self.tried, &self.sight.observed, may)
    }
}
