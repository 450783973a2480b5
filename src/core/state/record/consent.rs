//! The refused changes that a commit can accept, and those that one has accepted.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use crate::decide::next_command::NextCommand;
use crate::decide::plan::{Action, Reason, ServiceKey};

/// The part of a record about `accepted` in `x-renew`, and about consents that were used.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Consent {
    pub request: Option<ConsentRequest>,
    /// A hash of each refusal that the request is for, with what it says about the data.
    pub stakes: BTreeSet<String>,
    pub given: Option<GivenConsent>,
    /// The number of consents that were used or have lapsed. It is part of each ID.
    pub n_ended: u64,
    /// The fingerprints of the moved mounts on which a change has begun, however they were accepted.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub used: BTreeSet<String>,
    /// The refusals that git's changes run into, and that nobody has accepted.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub open: Vec<OpenRefusal>,
    /// For each accepted move of data, by its fingerprint, the containers on the old place.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub old_containers: BTreeMap<String, OldContainers>,
}

/// The containers whose data was to be moved, as they were at the consent. Another start ends it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct OldContainers {
    /// Their compose services.
    pub services: BTreeSet<ServiceKey>,
    /// The times at which they had last started, by the engine's clock.
    pub starts: BTreeSet<DateTime<Utc>>,
}

/// A refusal as a page shows it beside its button.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct OpenRefusal {
    /// A hash of it, with what it says about the data.
    pub stake: String,
    /// What is refused, for people.
    pub description: String,
    /// True if only somebody with a shell on the host may accept it.
    pub needs_shell: bool,
}

/// A refused change of a kind that a commit can accept.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ConsentRequest {
    /// The ID to list under `accepted`. Any other host, release or change has another.
    pub id: String,
    /// What would be left behind or stopped, for people.
    pub changes: Vec<String>,
    /// The compose file whose `x-renew` is to list it; `None` if `approval_by_commit` is false.
    pub file: Option<String>,
}

/// What a commit has accepted. It lasts until the change is made, or git no longer lists the ID.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct GivenConsent {
    pub id: String,
    pub by: String,
    /// Those of its request.
    pub stakes: BTreeSet<String>,
    /// Its share of the record's accepted fingerprints.
    #[serde(rename = "dangers")]
    pub refusals: BTreeSet<String>,
}

impl Consent {
    /// Ends the given consent for good.
    pub fn end(&mut self) {
        self.n_ended += u64::from(self.given.take().is_some());
    }
}

impl ConsentRequest {
    pub fn describe(&self) -> String {
        format!("a change is refused: {}", self.changes.join("; "))
    }

    /// The ways to grant it.
    pub fn advice(&self, service: &str) -> String {
        format!("{}; {}", NextCommand::Accept.advice(service), self.other_way())
    }

    /// The same below a table of `actions`, in which a refusal names the command already.
    pub fn advice_below(&self, service: &str, actions: &[Action]) -> String {
        match actions.iter().any(|action| action.reason == Reason::Refused) {
            true => self.other_way(),
            false => self.advice(service),
        }
    }

    /// The way to grant it by a commit.
    pub fn other_way(&self) -> String {
        let by_commit = match &self.file {
            Some(file) => {
                format!(
                    "with `accepted: [{}]` under `x-renew` in {file} can accept the change too",
                    self.id
                )
            }
            None => "could accept the change too if renew.json did not have \"approval_by_commit\": false"
                .to_owned(),
        };
        format!("a commit {by_commit}; accepting does not carry the data over")
    }
}
