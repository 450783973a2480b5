//! Signed commits: finding the signature, and checking it against the allowed signers.

pub(super) mod signature;
pub(super) mod temp_dir;
pub(super) mod trust;
