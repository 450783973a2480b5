//! The failures of single compose services that people have heard of. A run has only one error, so
//! these tell whether another compose service has begun to fail beside it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::decide::plan::ServiceKey;

/// The identity of one failure of one compose service.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Fault {
    pub key: ServiceKey,
    /// The key of its cause.
    pub reason: String,
    /// A hash of the version that fails.
    pub target: String,
}

/// The faults that are stored with the reported problem of a service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct KnownFaults {
    pub all: BTreeSet<Fault>,
    /// True if the reported problem is one of them, and not one of the service as a whole.
    pub include_error: bool,
}
