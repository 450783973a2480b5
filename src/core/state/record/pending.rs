//! The changes that the last run left undone, and the files that stay behind for them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::consent::Consent;
use super::extra_network::ExtraNetwork;
use super::move_over::MoveOver;
use super::sites::SitesBefore;
use super::upgrade::Spared;
use crate::decide::plan::{Database, DesiredService, ServiceKey};
use crate::state::containers::health_baseline::HealthBaseline;
use crate::state::storage::file::is_zero;
use renew_base::sys::sha256::sha256;

/// The changes that a run has left undone, and all else that a record has gained since its fields were fixed:
/// how its containers behave, what they depend on, and the consent to refused changes.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Pending {
    /// The compose services whose target waits, is blocked or has failed.
    pub changes: Vec<PendingChange>,
    /// The stacks whose files are not simply those of the record's commit, by their first compose file.
    pub files: BTreeMap<PathBuf, StackFiles>,
    /// The networks that were joined by hand, and that containers to come are to get.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub networks: Vec<ExtraNetwork>,
    /// The networks that a rollback could not take back: the id of each, by its name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub left_networks: BTreeMap<String, String>,
    /// The measure for the versions to come.
    #[serde(rename = "conduct", skip_serializing_if = "is_zero")]
    pub baseline: HealthBaseline,
    /// The `depends_on` of the release, which is no part of a definition, by project and compose service.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub depends_on: BTreeMap<String, BTreeMap<String, BTreeSet<String>>>,
    /// The first few paths that stay behind git for these changes.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub unmoved: BTreeSet<String>,
    /// The tags that this service has moved away from the images of others.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub shared_tags: Vec<SharedTag>,
    #[serde(skip_serializing_if = "is_zero")]
    pub consent: Consent,
    /// The databases in the own layer of the containers that were searched for a change, by container id.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub searched: BTreeMap<String, BTreeSet<Database>>,
    /// The fingerprints of such databases that may be lost at every change.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub disposable: BTreeSet<String>,
    /// What the compose services found that have moved over from another directory.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub moves_over: Vec<MoveOver>,
    /// The sites that answered before the change that is under way.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sites: Option<SitesBefore>,
    /// What the upgrade has left as it was; `None` in the record of a renew that built nothing unasked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spared: Option<Vec<Spared>>,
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

    /// The direct dependencies of a compose service in the release, if it is known to have any.
    pub fn dependencies_of(&self, key: &ServiceKey) -> Option<&BTreeSet<String>> {
        self.depends_on.get(&key.project)?.get(&key.service)
    }

    pub fn of(&self, key: &ServiceKey) -> Option<&PendingChange> {
        self.changes.iter().find(|change| change.key == *key)
    }
}

/// The advice for a service whose files or tags are ahead of its release.
pub fn use_renew_compose(service: &str) -> String {
    format!("use `renew compose {service} -- up -d` meanwhile, which keeps to the release")
}
