//! The last heads of this host, each with the services that it changes. A commit's status in the forge
//! is about those. They are stored in the head's file, and no plan depends on them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// A commit that has been the head.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct SeenCommit {
    pub commit: String,
    pub tree: String,
    /// The tree of the head before it; `None` if that is not known.
    pub base: Option<String>,
    /// The heads that it has taken off the branch, as by a forced push. It answers for their changes.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub rewrites: BTreeSet<String>,
    /// A fault of its own that belongs to no service, such as a renew.json that does not load.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
    /// Its part in each service, until that has run. `None` while the host refuses to read its files.
    pub parts: Option<BTreeMap<String, Part>>,
}

/// What a commit has to do with one service.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Part {
    /// It changes files of the service.
    Changes,
    /// Only a run can tell if it changes the service, as for a new renew.json.
    MayChange,
    /// A later commit has changed the service too, and has kept this change.
    Extended { by: String },
    /// A later commit has replaced this change while a run was deploying it.
    Outrun { by: String },
    /// A later commit has replaced this change before it ran.
    Replaced,
    /// This change had failed, for this reason, when a later commit changed the service.
    Failed(String),
}

/// What a later commit does to an earlier change of a service that it changes too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sequel {
    Keeps,
    Replaces,
}

impl SeenCommit {
    /// Returns true if it is that `commit`, or has taken its place.
    pub fn stands_for(&self, commit: &str) -> bool {
        self.commit == commit || self.rewrites.contains(commit)
    }
}

impl Part {
    /// Returns true if no run can change it.
    pub fn is_decided(&self) -> bool {
        matches!(self, Part::Replaced | Part::Failed(_))
    }

    /// The first later commit that has changed the service too, unless this part is decided.
    pub fn successor(&self) -> Option<&String> {
        match self {
            Part::Extended { by } | Part::Outrun { by } => Some(by),
            Part::Changes | Part::MayChange | Part::Replaced | Part::Failed(_) => None,
        }
    }
}
