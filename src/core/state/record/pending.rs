//! The changes that the last run left undone, and the files that stay behind for them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::decide::plan::{DesiredService, ServiceKey};
use renew_base::sys::sha256::sha256;

/// The changes that a run has left undone.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Pending {
    /// The compose services whose target waits, is blocked or has failed.
    pub changes: Vec<PendingChange>,
    /// The stacks whose files are not simply those of the record's commit, by their first compose file.
    pub files: BTreeMap<PathBuf, StackFiles>,
    /// The first few paths that stay behind git for these changes.
    pub unmoved: BTreeSet<String>,
}

/// A tag that has left the image of another service's release.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SharedTag {
    /// The reference as that service has it.
    pub reference: String,
    /// The id of its image.
    pub from: String,
    /// The id of the image that has the tag now.
    pub to: String,
}

/// What git declares for a pending change.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PendingTarget {
    /// The image reference; `None` for a removal.
    pub image: Option<String>,
    /// SHA-256 of that, the definition and the files.
    pub sha256: String,
    /// The time since which the compose service has a pending change.
    pub since: DateTime<Utc>,
    /// The time since which it has this one.
    pub changed_at: DateTime<Utc>,
}

/// The change of a compose service whose profile is off.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum InactiveChange {
    /// It only gets this reference.
    Image(String),
    Other,
}

/// One compose service whose target does not run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PendingChange {
    pub key: ServiceKey,
    /// True if the target has another image.
    pub has_new_image: bool,
    /// What the files of the working tree declare, unless that is the release.
    pub in_tree: Option<Declaration>,
    /// The containers that were there after a rollback, which leaves that of a one-shot on the new version.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub left_by_rollback: BTreeSet<String>,
    /// `None` if only a tag has moved, and in the record of an earlier renew.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<PendingTarget>,
}

/// One compose service as the files of some commit declare it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Declaration {
    pub key: ServiceKey,
    /// The image reference.
    pub image: String,
    /// As in a release, secrets included.
    pub definition: Value,
    pub replicas: u32,
}

/// The commit at which the files that define a stack stay.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct StackFiles {
    pub commit: String,
    /// The release that needs them. A return to an earlier one makes this entry void.
    pub release: u64,
    /// The hash of the target's inputs. The following fields spare a call of compose while it is the same.
    pub inputs: String,
    /// The paths in which the stack differs from the target.
    pub paths: BTreeSet<String>,
    /// What the files declare; `None` if compose cannot resolve them.
    pub declares: Option<Vec<Declaration>>,
    /// What the target changes in inactive profiles.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub inactive: BTreeSet<InactiveChange>,
}

impl Pending {
    /// The most paths in `unmoved`.
    pub const UNMOVED_MAX: usize = 10;

    /// The entry for what git has `declared`. As far as that is news, it dates from `now`.
    pub fn target_of(
        &self,
        key: &ServiceKey,
        declared: Option<&DesiredService>,
        now: DateTime<Utc>,
    ) -> PendingTarget {
        let sha256 =
            sha256(&json!(declared.map(|it| (&it.image, &it.definition, &it.files))).to_string());
        let known = self.of(key).and_then(|change| change.target.as_ref());
        PendingTarget {
            image: declared.map(|it| it.image.clone()),
            since: known.map_or(now, |known| known.since),
            changed_at: known.filter(|it| it.sha256 == sha256).map_or(now, |it| it.changed_at),
            sha256,
        }
    }

    pub fn of(&self, key: &ServiceKey) -> Option<&PendingChange> {
        self.changes.iter().find(|change| change.key == *key)
    }
}

/// The advice for a service whose files or tags are ahead of its release.
pub fn use_renew_compose(service: &str) -> String {
    format!("use `renew compose {service} -- up -d` meanwhile, which keeps to the release")
}
