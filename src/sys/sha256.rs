//! SHA-256 as lower-case hex, the form of every hash that renew stores or compares.

use sha2::{Digest, Sha256};

/// Returns the SHA-256 of `content` as 64 hex digits.
#[must_use]
pub fn sha256(content: &(impl AsRef<[u8]> + ?Sized)) -> String {
    Sha256::digest(content.as_ref()).iter().map(|byte| format!("{byte:02x}")).collect()
}
