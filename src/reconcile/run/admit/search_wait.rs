//! Waits for the searches for databases that a plan still lacks. Changes nothing.
//!
//! The engine may need minutes to list what a container of a large image has written. The run is parked
//! meanwhile, and heals as it does during a build.

use std::collections::BTreeSet;

use crate::report::STEP_LOG;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::verify::{POLL_INTERVAL, poll_again};
use renew_clients::connections::tracker::Doing;
use renew_clients::docker::engine::ContainerId;
use renew_clients::wait::Resumable;
use renew_core::decide::answers::Phase;
use renew_core::state::Record;

/// A wait for the searches of some containers.
pub struct SearchWait {
    containers: BTreeSet<ContainerId>,
    pub place: WaitPlace,
}

/// The point of its run at which a wait begins.
#[derive(Clone, Copy)]
pub enum WaitPlace {
    /// The run has done nothing yet, and begins again afterwards.
    FirstPlan,
    /// The run has its images, and keeps what it knows of them.
    AfterPulls,
}

impl SearchWait {
    /// Returns `None` if no search is under way, or the run must not be delayed because it heals or rolls
    /// back. The changes whose searches are unfinished then stay refused until the next run.
    pub fn begin(
        scope: RunScope<'_>,
        plan: &Plan,
        record: &Record,
        place: WaitPlace,
    ) -> Option<SearchWait> {
        let containers = &plan.target.unmounted.awaited;
        let rolls_back = record.order.is_some()
            || record.awaits_way_back()
            || !record.data.removed.is_empty()
            || plan.actions.iter().any(|action| plan.undoes(action));
        if containers.is_empty() || scope.is_inner() || rolls_back {
            return None;
        }
        for container in plan.observation.containers.iter().filter(|it| containers.contains(&it.id))
        {
            log::info!(target: STEP_LOG, "{}: search {} for databases", scope.name(), container.name);
        }
        Some(SearchWait { containers: containers.clone(), place })
    }

    /// Waits until all searches have ended. Each has a time limit of its own.
    pub fn advance(&self, scope: RunScope<'_>, plan: &Plan) -> Resumable<()> {
        let (clients, mut searches) = (scope.cx.clients, scope.cx.facts.searches());
        if self.containers.iter().any(|id| searches.is_running(id)) {
            clients.show(Doing::new(Phase::Checking, "the containers for databases"));
            return Err(poll_again(clients, POLL_INTERVAL));
        }
        for container in &plan.observation.containers {
            searches.keep_fresh(&container.id, clients.clock.monotonic());
        }
        Ok(())
    }
}
