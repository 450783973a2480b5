//! Random bytes for keys, passwords and ids.

use std::io;

use super::net::crypto;

/// Returns bytes from the system's secure generator.
///
/// # Errors
/// Fails if the system has none.
pub fn bytes<const N: usize>() -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    let filled = crypto::provider().secure_random.fill(&mut bytes);
    filled.map(|()| bytes).map_err(|_| io::Error::other("no random numbers"))
}
