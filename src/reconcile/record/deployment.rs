//! The facts of a run from which its record is built, and the attempts that this record keeps.
//!
//! An attempt is the entry that a run writes before it changes a container. It is dropped once the
//! change is recorded as deployed. If the new `web` has failed and stays in place, or has no
//! verdict yet, its attempt is carried over, so that the next run checks `web` again.

use std::collections::{BTreeMap, BTreeSet};

use crate::observe::Observation;
use crate::verify::{Verdict, Verdicts};
use renew_base::problem::Cause;
use renew_core::decide::plan::{Action, Desired, ServiceKey};
use renew_core::state::{Attempt, Record};
use renew_stacks::source::unmoved::Unmoved;
use renew_stacks::stack::Stacks;

/// The inputs and results of a run, from which its record is built.
pub struct Deployment<'a> {
    /// The stacks.
    pub stacks: &'a Stacks,
    /// The state that the stacks declare.
    pub desired: &'a Desired,
    /// The planned actions.
    pub actions: &'a [Action],
    /// The actions that were begun.
    pub tried: &'a [Action],
    /// The verdicts on the actions.
    pub verdicts: &'a Verdicts,
    /// The compose services whose change stays open, so that the next run judges it.
    pub open: &'a BTreeSet<ServiceKey>,
    /// The reasons why changes that are not good stay in place.
    pub skipped_rollbacks: &'a BTreeMap<ServiceKey, String>,
    /// The containers and images after the actions.
    pub observation: &'a Observation,
    /// The target commit.
    pub commit: &'a str,
    /// True if the whole service is at the target and nothing is deferred.
    pub arrived: bool,
    /// Files that did not move to the target.
    pub unmoved: &'a Unmoved,
}

impl Deployment<'_> {
    /// Copies the attempt of a compose service from the `old` record into the new `record`, and
    /// updates it. The next run then verifies that change and does not repeat it.
    pub(super) fn carry_over_attempt(&self, record: &mut Record, old: &Record, key: &ServiceKey) {
        let observation = self.observation;
        if let Some(attempt) = old.attempt(key).cloned().or_else(|| self.failed_start(old, key)) {
            let attempts = record.attempts.entry(key.project.clone()).or_default();
            // An open change has not failed: it is only left for the next run to judge. So it is
            // not marked as `ended`, and it is `excused`, which means not counted as an
            // interruption.
            let is_open = self.open.contains(key);
            let mut attempt = Attempt { ended: attempt.ended || !is_open, ..attempt };
            attempt.excused |= is_open;
            if let Some(why) = self.skipped_rollbacks.get(key) {
                attempt.left_because = Some(why.clone());
            }
            // If this run began the change, note the commit that has the mounted files of the new
            // version.
            if attempt.begun_now && !attempt.goal.files.is_empty() && attempt.goal.commit.is_empty()
            {
                self.commit.clone_into(&mut attempt.goal.commit);
            }
            // The containers of the change exist. Note their config hashes and image,
            // which later tell them from containers that somebody else has made. A "reopened"
            // attempt is only a stand-in that `renew retry` has made, and has no definition.
            if observation.unverified.contains(key) && !attempt.is_reopened() {
                attempt.goal.labels =
                    observation.containers_of(key).filter_map(|c| c.config_hash.clone()).collect();
                let made_from = observation.containers_of(key).next().map(|c| c.image_id.0.clone());
                attempt.goal.image_id = made_from.unwrap_or_default();
            }
            attempts.insert(key.service.clone(), attempt);
        }
    }

    /// Makes an attempt for containers of the release that were started again, and run without
    /// passing their check. Without an attempt the next run would find them running, and call the
    /// failure resolved.
    fn failed_start(&self, old: &Record, key: &ServiceKey) -> Option<Attempt> {
        let Verdict::Bad(problem) = self.verdicts.get(key)? else { return None };
        // No attempt is needed for an unhealthy container that the next run recreates anyway.
        let is_replaced_next = self.desired.service(key)?.policy.recreate_on.unhealthy;
        let keeps_running = problem.cause == Cause::NotListening
            || problem.cause == Cause::Unhealthy && !is_replaced_next;
        let goal = old.service(key).filter(|_| keeps_running)?.clone();
        Some(Attempt { goal, ended: true, ..Attempt::default() })
    }
}
