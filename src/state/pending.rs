//! The changes that the last run left undone, and the files that stay behind for them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::conduct::Conduct;
use super::extra_network::ExtraNetwork;
use super::file::is_zero;
use crate::decide::plan::ServiceKey;

/// The part of a record that is about versions which do not run.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Pending {
    /// The compose services whose target waits, is blocked or has failed.
    pub(crate) changes: Vec<PendingChange>,
    /// The stacks whose files are not simply those of the record's commit, by their first compose file.
    pub(crate) files: BTreeMap<PathBuf, StackFiles>,
    /// The networks that were joined by hand, and that containers to come are to get.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) networks: Vec<ExtraNetwork>,
    /// The measure for the versions to come.
    #[serde(skip_serializing_if = "is_zero")]
    pub(crate) conduct: Conduct,
}

/// One compose service whose target does not run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct PendingChange {
    pub key: ServiceKey,
    /// True if the target has another image.
    pub has_new_image: bool,
    /// What the files of the working tree declare, unless that is the release.
    pub in_tree: Option<Declaration>,
    /// The containers that were there after a rollback, which leaves that of a one-shot on the new version.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub left_by_rollback: BTreeSet<String>,
}

/// One compose service as the files of some commit declare it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Declaration {
    pub key: ServiceKey,
    /// The image reference.
    pub image: String,
    /// As in a release, secrets included.
    pub definition: Value,
    pub replicas: u32,
}

/// The commit at which the files that define a stack stay.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct StackFiles {
    pub commit: String,
    /// The release that needs them. A return to an earlier one makes this entry void.
    pub release: u64,
    /// The hash of the target's inputs. The following fields spare a call of compose while it is the same.
    pub inputs: String,
    /// The paths in which the stack differs from the target.
    pub paths: BTreeSet<String>,
    /// What the files declare; `None` if compose cannot resolve them.
    pub declares: Option<Vec<Declaration>>,
}

impl Pending {
    pub(crate) fn of(&self, key: &ServiceKey) -> Option<&PendingChange> {
        self.changes.iter().find(|change| change.key == *key)
    }
}
