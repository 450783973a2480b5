//! SHA-256 as lower-case hex, the form of every hash that renew stores or compares.

use std::io::{self, Read, Write};

use sha2::{Digest, Sha256};

/// Returns the SHA-256 of `content` as 64 hex digits.
pub fn sha256(content: &(impl AsRef<[u8]> + ?Sized)) -> String {
    hex(&Sha256::digest(content.as_ref()))
}

/// Copies a stream to its end, and returns its [`sha256`].
///
/// # Errors
/// The first failure of either stream.
pub fn copy_hashing(from: &mut dyn Read, to: &mut dyn Write) -> io::Result<String> {
    let (mut hash, mut piece) = (Sha256::new(), [0_u8; 16 << 10]);
    while let count @ 1.. = from.read(&mut piece)? {
        hash.update(&piece[..count]);
        to.write_all(&piece[..count])?;
    }
    Ok(hex(&hash.finalize()))
}

/// Writes bytes as lower-case hex digits.
pub fn hex(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    let mut text = String::with_capacity(2 * bytes.len());
    for byte in bytes {
        text.push(DIGITS[usize::from(byte >> 4)].into());
        text.push(DIGITS[usize::from(byte & 15)].into());
    }
    text
}
