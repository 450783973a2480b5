//! The changes of a service that wait for a person, and those that one has approved.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::decide::next_command::NextCommand;
use crate::decide::plan::ServiceKey;

/// The approvals in a record.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Approvals {
    /// What the last run has asked for.
    pub request: Option<ApprovalRequest>,
    /// At most one for each compose service. It lasts while git and the registry keep that target.
    pub given: Vec<Approved>,
    /// The compose services whose shown reason to wait is the request.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub waiting: BTreeSet<ServiceKey>,
    /// The compose services for which `renew init` has found a change pending. It needs approval whatever
    /// the settings say, since a tag that is a year old may skip major versions.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub inherited: BTreeSet<ServiceKey>,
}

/// The changes of a service that need approval.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ApprovalRequest {
    /// The ID for `renew approve`. Any other target has another.
    pub id: String,
    /// What would change, for people.
    pub changes: Vec<String>,
    /// The compose file in whose `x-renew` a commit can list the ID under `approved`, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
}

/// The exact target of one compose service.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ExactTarget {
    pub key: ServiceKey,
    /// SHA-256 of its definition, image reference, files, env file and number of replicas.
    pub sha256: String,
    /// The digests, the id or the build key of its image; empty while none is known.
    pub image: BTreeSet<String>,
}

/// A target that a person has approved.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Approved {
    pub target: ExactTarget,
    /// The ID of the request.
    pub id: String,
    pub by: String,
    /// True if a commit has approved it. That lasts only while git lists the ID.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_in_git: bool,
}

impl Approvals {
    /// Adds approvals, each in place of an earlier one for its compose service.
    pub fn grant(&mut self, all: impl Iterator<Item = Approved>) {
        for approved in all {
            self.given.retain(|it| it.target.key != approved.target.key);
            self.inherited.remove(&approved.target.key);
            self.given.push(approved);
        }
    }

    /// Returns true if a compose service waits for the request.
    pub fn is_awaited_by(&self, project: &str, compose_service: &str) -> bool {
        self.request.is_some() && self.waiting.contains(&ServiceKey::new(project, compose_service))
    }

    pub fn of(&self, key: &ServiceKey) -> Option<&Approved> {
        self.given.iter().find(|it| it.target.key == *key)
    }
}

impl ApprovalRequest {
    /// The command that grants it, in backquotes.
    pub fn command(&self, service: &str) -> String {
        NextCommand::Approve.command(&format!("{service} {}", self.id))
    }

    /// The ways to grant it.
    pub fn advice(&self, service: &str) -> String {
        let by_commit = self.file.as_ref().map(|file| {
            format!(
                ", and so does a commit with `approved: [{}]` under `x-renew` in {file}",
                self.id
            )
        });
        NextCommand::Approve.advice(&format!("{service} {}", self.id))
            + &by_commit.unwrap_or_default()
    }
}

impl ExactTarget {
    /// Returns true unless anything that is known of both differs.
    pub fn is(&self, other: &ExactTarget) -> bool {
        self.sha256 == other.sha256
            && (self.image.is_empty()
                || other.image.is_empty()
                || !self.image.is_disjoint(&other.image))
    }
}
