//! The write-ahead entry of a change: stored before a container stops, kept until it is verified.

use std::collections::BTreeSet;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use super::projects::ServiceRecord;
use crate::state::storage::file::is_zero;
use renew_base::sys::net::ports::InnerPorts;

/// One change of one compose service.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Attempt {
    /// The intended state, without containers: their ids are not known beforehand.
    pub goal: ServiceRecord,
    /// The containers it had when the change began.
    #[serde(default)]
    pub before: BTreeSet<String>,
    /// Number of earlier, interrupted tries of the same change.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub cut_off: u32,
    /// True if the run ended with a failure instead of being interrupted.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub ended: bool,
    /// True if the last interruption does not count: the engine went away, or an operator has
    /// asked for a retry since.
    #[serde(default, skip_serializing_if = "is_zero", rename = "engine_gone")]
    pub excused: bool,
    /// The time at which the change began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub began: Option<DateTime<Utc>>,
    /// The start of the container that ran well until then, if one did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub well_since: Option<DateTime<Utc>>,
    /// The ports on which the old version listened, if `verify.ports` is on.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub ports: InnerPorts,
    /// The reason why the change was left in place without being good.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left_because: Option<String>,
    /// True if somebody has started the version by hand.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub by_hand: bool,
    /// True if the current run began the change, so nobody else created its containers.
    #[serde(skip)]
    pub begun_now: bool,
}

impl Attempt {
    /// Counts the interruptions of this change, assuming that the last try was interrupted too.
    pub fn cuts(&self) -> u32 {
        self.cut_off + u32::from(!self.excused)
    }

    /// Returns true if `renew retry` has made it of a quarantined target, which has no definition.
    pub fn is_reopened(&self) -> bool {
        self.began.is_none() && self.goal.definition.is_null()
    }

    /// Returns true if its goal is this version. A new attempt may lack its image id.
    pub fn has_goal(&self, version: &ServiceRecord) -> bool {
        let mut goal = self.goal.clone();
        if goal.image_id.is_empty() {
            goal.image_id.clone_from(&version.image_id);
        }
        goal.runs_as(version)
    }

    /// Forgets earlier interruptions, because an operator asked for a retry.
    pub fn begin_anew(&mut self) {
        (self.cut_off, self.excused) = (0, true);
    }
}
