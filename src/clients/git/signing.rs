//! Signed commits: finding the signature, and checking it against the allowed signers.

pub mod signature;
pub(super) mod temp_dir;
pub mod trust;
