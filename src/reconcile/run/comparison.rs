//! Tells a change from healing by comparing the target with the current release, the version that
//! was last deployed and verified. Changes nothing.
//!
//! Both may create a container: a lost `web` that comes back as it was is healed, but one that
//! comes back with a new image is changed. Only a change can be rolled back or make a new release.

use std::collections::BTreeMap;

use super::applied::Applied;
use super::plan::Plan;
use super::targets::Target;
use crate::observe::Observation;
use crate::record::goal;
use renew_core::decide::plan::{Action, ServiceKey, is_change};
use renew_core::state::{Record, ServiceRecord};
use renew_stacks::source::unmoved::Unmoved;

/// The target of a run (the state that git declares) beside the current release, which the record
/// describes.
pub struct Comparison<'a> {
    target: &'a Target,
    observation: &'a Observation,
    record: &'a Record,
}

impl<'a> Comparison<'a> {
    /// Compares the target of a plan with a record.
    pub fn new(plan: &'a Plan, record: &'a Record) -> Self {
        Comparison { target: &plan.target, observation: &plan.observation, record }
    }

    /// Returns true if an action deploys a part of the target, and does not only heal. That
    /// includes creating a missing container differently from how it was.
    pub fn is_change(&self, action: &Action) -> bool {
        let Target { stacks, desired, .. } = self.target;
        // A compose service that is kept on its release, as after a failure, gets nothing new. The
        // free function `is_change` is the planner's own test, and `makes` means that the action
        // creates containers.
        self.target.follows_git(&action.key())
            && (is_change(action, desired, &stacks.memory(self.record))
                || action.makes() && self.repeats_release(action) == Some(false))
    }

    /// The compose services that get another version, in this run or in an interrupted earlier one.
    /// The value is true if that change creates containers, and false for a removal, say.
    pub fn changed(&self, applied: &Applied) -> BTreeMap<ServiceKey, bool> {
        let mut changed = BTreeMap::new();
        for action in applied.tried.iter().chain(&applied.postponed) {
            if self.is_change(action) {
                changed.insert(action.key(), action.makes());
            }
        }
        for key in &self.observation.unverified {
            if self.is_interrupted_change(key) {
                changed.insert(key.clone(), true);
            }
        }
        changed
    }

    /// Returns true if an action leads to the containers of the current release, as after a change
    /// by hand or with more replicas. Returns `None` if either side is unknown.
    pub fn repeats_release(&self, action: &Action) -> Option<bool> {
        let key = action.key();
        let current = self.current(&key)?;
        Some(self.goal(&key, Some(action))?.runs_as(&current))
    }

    /// The version that a compose service was to get, in the form of a record entry, with the image
    /// that it got or would have got. Returns `None` if git does not declare it, or if no run has
    /// tried to change it.
    pub fn goal(
        &self,
        key: &ServiceKey,
        action_of_this_run: Option<&Action>,
    ) -> Option<ServiceRecord> {
        let Target { stacks, desired, .. } = self.target;
        let declared = desired.service(key)?;
        let planned = action_of_this_run.and_then(|action| {
            goal(stacks, desired, &self.observation.record, action, &Unmoved::default())
        });
        // Without an action of this run, use the *attempt*: the note that an earlier run has stored
        // before it began the change.
        let attempt = self.record.attempt(key);
        let mut goal = planned.or_else(|| Some(attempt?.goal.clone()))?;
        // A person may have started the target's image by hand, under another definition. Its
        // failure is to count as that of the target, so describe it as git declares it.
        if attempt.is_some_and(|attempt| attempt.by_hand) {
            goal.image.clone_from(&declared.image);
            goal.definition_sha256.clone_from(&declared.definition);
            goal.env_sha256.clone_from(&declared.env);
        }
        let image = self.observation.observed.image_of(key, &declared.image);
        let image = image.as_deref();
        Some(ServiceRecord {
            image_id: image.and_then(|image| image.local_id.clone()).unwrap_or_default(),
            image_digests: image.map(|image| image.digests.clone()).unwrap_or_default(),
            files: declared.files.clone(),
            ..goal
        })
    }

    /// Returns true if an earlier run changed a compose service and was killed before its verdict.
    fn is_interrupted_change(&self, key: &ServiceKey) -> bool {
        let is_open = self.record.attempt(key).is_some_and(|attempt| !attempt.ended);
        // It is no change if there is no release to differ from, or if the compose service is on
        // its way back to the release.
        if !is_open || self.record.projects.is_empty() || self.target.restores(key) {
            return false;
        }
        // The observation's copy of the record shows the attempt as if it were released. If that
        // equals the release, the killed run was only healing.
        match (self.current(key), self.observation.record.service(key)) {
            (Some(before), Some(now)) => !now.runs_as(&before),
            _ => true,
        }
    }

    /// The current release of a compose service. Its hash is adjusted if only the version of
    /// compose has changed since, so that an upgrade of compose does not look like a change.
    fn current(&self, key: &ServiceKey) -> Option<ServiceRecord> {
        let recorded = self.record.service(key)?;
        let definition_sha256 = self.target.stacks.comparable_hash(key, recorded);
        Some(ServiceRecord { definition_sha256, ..recorded.clone() })
    }
}
