//! An operator's order to go back. The command only stores it; release, hold and data change when a
//! run carries it out.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use super::settings::StackSettings;
use crate::decide::plan::ServiceKey;
use crate::state::snapshots::ChosenSnapshots;
use crate::state::storage::file::is_zero;
use crate::state::{Attempt, Delays, Hold, Probation, Projects, Quarantines};

/// An order of `renew rollback` or `renew restore`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RollbackOrder {
    /// The release to go to.
    pub release: u64,
    /// The time of the command.
    pub since: DateTime<Utc>,
    /// The hold that follows.
    pub hold: Option<Hold>,
    /// The copies to restore.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub copies: ChosenSnapshots,
    pub stage: OrderStage,
}

/// The progress of an order.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OrderStage {
    /// Nothing has changed yet.
    Open,
    /// A run checks the way back, with a record that has the ordered release. It is stored as open,
    /// with this standing.
    #[serde(skip)]
    Rehearsed(Box<Standing>),
    /// Containers or data are changing. The service returns to this standing if they fail.
    Begun(Box<Standing>),
    /// The ordered release has failed, and the one before the command comes back.
    Undoing {
        /// The failure in words.
        failure: String,
        /// The compose services of the ordered release.
        services: BTreeSet<ServiceKey>,
    },
}

/// The parts of a record that an order replaces.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Standing {
    pub release: u64,
    pub commit: String,
    pub at: Option<DateTime<Utc>>,
    pub behind: bool,
    pub projects: Projects,
    pub attempts: BTreeMap<String, BTreeMap<String, Attempt>>,
    pub quarantine: Quarantines,
    pub delays: Delays,
    pub probation: Option<Probation>,
    pub went_back: bool,
    pub hold: Option<Hold>,
    pub previous_images: BTreeMap<String, BTreeMap<String, Vec<String>>>,
    pub due: ChosenSnapshots,
    #[serde(skip_serializing_if = "is_zero")]
    pub settings: StackSettings,
}

impl RollbackOrder {
    /// Says what was ordered.
    pub fn describe(&self) -> String {
        let data = if self.copies.is_empty() { "" } else { " with a restore of its data" };
        format!("the rollback to release {}{data}", self.release)
    }
}
