//! The parts of a record about failed or unproven changes: quarantine, probation and hold.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::projects::ServiceRecord;
use crate::decide::plan::ServiceKey;
use renew_base::problem::Cause;

/// Number of failed targets kept per compose service; the oldest is forgotten first.
const REMEMBERED_MAX: usize = 10;

/// A target of one compose service that failed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Quarantine {
    /// The target, with the hash of its definition but not the definition itself.
    pub target: ServiceRecord,
    /// True if the target was the removal of the compose service.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub absent: bool,
    /// The commit it came with.
    pub commit: String,
    /// Time of the failure.
    pub since: DateTime<Utc>,
    /// The key of the cause.
    pub reason: String,
    /// Description of the failure.
    pub message: String,
    /// The compose service that failed, if this one was only rolled back with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub with: Option<ServiceKey>,
    /// Time of the next try, if the cause may be transient.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<DateTime<Utc>>,
    /// Number of tries.
    #[serde(default)]
    pub tries: u32,
    /// True if the cause can be checked on this host. That check then replaces the back-off.
    #[serde(default, skip_serializing_if = "std::ops::Not::not", rename = "told_here")]
    pub checked_locally: bool,
    /// Set if the target may work, and so is better than an old version that does not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forward: Option<Forward>,
}

/// The way back to a target that was rolled back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Forward {
    /// It is taken if the old version fails.
    Possible,
    /// The old version has failed, so the target does not wait any more.
    Taken,
}

/// Failed targets by compose project and service, the oldest first.
pub type Quarantines = BTreeMap<String, BTreeMap<String, Vec<Quarantine>>>;

/// The period in which a later run still rolls a failing change back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probation {
    /// End of the period.
    pub until: DateTime<Utc>,
    /// True if the change was still starting when its run ended. No rollback goes to it then.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unverified: bool,
    /// The changed compose services, by project.
    pub services: BTreeMap<String, BTreeSet<String>>,
}

/// An operator's order to stay on an earlier release.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    /// The release it is held on.
    pub release: u64,
    /// Start of the hold.
    pub since: DateTime<Utc>,
}

impl Probation {
    /// Lists the changed compose services.
    pub fn keys(&self) -> impl Iterator<Item = ServiceKey> {
        let projects = self.services.iter();
        projects
            .flat_map(|(project, names)| names.iter().map(|name| ServiceKey::new(project, name)))
    }
}

impl Quarantine {
    /// The entry of a target that has failed by itself, for the first time and for good.
    pub fn new(
        target: ServiceRecord,
        commit: &str,
        since: DateTime<Utc>,
        cause: &Cause,
        message: &str,
    ) -> Quarantine {
        Quarantine {
            target,
            absent: false,
            commit: commit.to_owned(),
            since,
            reason: cause.to_string(),
            message: message.to_owned(),
            with: None,
            until: None,
            tries: 1,
            checked_locally: false,
            forward: None,
        }
    }

    /// Returns true if this compose service failed itself, and was not only rolled back with another.
    pub fn is_culprit(&self) -> bool {
        self.with.is_none()
    }

    /// Returns false if the target is deployed again, because the old version failed.
    pub fn holds(&self) -> bool {
        self.forward != Some(Forward::Taken)
    }

    /// Returns true if the failed target differs from `good` in the image behind its tag alone.
    pub fn is_moved_tag(&self, good: &ServiceRecord) -> bool {
        let bad = &self.target;
        let with_good_image = ServiceRecord {
            image_id: good.image_id.clone(),
            elsewhere: good.elsewhere.clone(),
            binds_elsewhere: good.binds_elsewhere.clone(),
            ..bad.clone()
        };
        bad.image == good.image
            && !["", &good.image_id].contains(&bad.image_id.as_str())
            && with_good_image.runs_as(good)
    }
}

/// Adds a failed target to those of a compose service, replacing an entry for the same target.
pub fn insert(all: &mut Vec<Quarantine>, failed: Quarantine) {
    let failed =
        Quarantine { target: ServiceRecord { definition: Value::Null, ..failed.target }, ..failed };
    all.retain(|old| old.absent != failed.absent || !old.target.runs_as(&failed.target));
    all.push(failed);
    let excess = all.len().saturating_sub(REMEMBERED_MAX);
    all.drain(..excess);
}
