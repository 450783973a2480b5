//! A failed request to a registry, in a form that can be shared and reported.

use crate::docker::registry::RegistryError;

/// The reason why the digest of a tag is unknown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LookupFailure {
    /// The error message.
    pub why: String,
    /// Advice for the operator.
    pub resolution: &'static str,
}

impl From<RegistryError> for LookupFailure {
    fn from(error: RegistryError) -> LookupFailure {
        LookupFailure { why: error.to_string(), resolution: error.way_out() }
    }
}
