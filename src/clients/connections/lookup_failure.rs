//! A failed request to a registry, in a form that can be shared and reported.

use crate::docker::registry::RegistryError;

/// The reason why the digest of a tag is unknown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LookupFailure {
    /// The error message.
    pub why: String,
    /// Advice for the operator.
    pub resolution: &'static str,
    /// What it says about the image.
    pub kind: LookupFailureKind,
}

/// The meaning of a failed lookup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LookupFailureKind {
    /// The registry has no such repository, tag or digest, and there is no mirror that might.
    NotFound,
    /// The registry denies access. Many say so of a repository that does not exist.
    Denied,
    /// The registry wants to be asked later.
    RateLimited,
    /// Nothing is known: there was no answer, or none that a pull is certain to get too.
    Unanswered,
}

impl From<RegistryError> for LookupFailure {
    fn from(error: RegistryError) -> LookupFailure {
        let kind = match error {
            RegistryError::NotFound(_) => LookupFailureKind::NotFound,
            RegistryError::Denied { certain: true, .. } => LookupFailureKind::Denied,
            RegistryError::RateLimited { .. } => LookupFailureKind::RateLimited,
            RegistryError::Denied { certain: false, .. }
            | RegistryError::OtherPlatform { .. }
            | RegistryError::Unreachable { .. }
            | RegistryError::Unexpected { .. }
            | RegistryError::Credentials(_) => LookupFailureKind::Unanswered,
        };
        LookupFailure { why: error.to_string(), resolution: error.way_out(), kind }
    }
}
