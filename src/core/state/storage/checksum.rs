//! A checksum in a JSON object: its first key, `seal`, is the SHA-256 of the remaining bytes. It
//! detects damage by bad storage or a power cut, not tampering.

use renew_base::sys::sha256::sha256;

/// The bytes before and after the hash.
const BEFORE: &[u8] = b"{\"seal\":\"";
const AFTER: &[u8] = b"\",";
const HASH_BYTES: usize = 64;

/// Adds the checksum to an object. An empty object, or any other text, is returned unchanged.
pub fn with_checksum(text: Vec<u8>) -> Vec<u8> {
    match text.strip_prefix(b"{") {
        Some(rest) if !rest.trim_ascii_start().starts_with(b"}") => {
            [BEFORE, sha256(rest).as_bytes(), AFTER, rest].concat()
        }
        Some(_) | None => text,
    }
}

/// Returns true if the checksum matches, or is absent as in files of an older renew or a person.
pub fn is_intact(text: &[u8]) -> bool {
    let Some(checksummed) = text.strip_prefix(BEFORE) else { return true };
    let Some((hex, rest)) = checksummed.split_at_checked(HASH_BYTES) else { return false };
    rest.strip_prefix(AFTER).is_some_and(|rest| sha256(rest).as_bytes() == hex)
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::{is_intact, with_checksum};

    const TEXT: &str = "{\n  \"format\": 1,\n  \"commit\": \"9c\"\n}\n";

    #[test]
    fn a_sealed_object_is_an_object_with_one_more_key() {
        let checksummed: Value = serde_json::from_slice(&with_checksum(TEXT.into())).unwrap();
        let plain: Value = serde_json::from_str(TEXT).unwrap();
        assert_eq!(checksummed["commit"], plain["commit"]);
        assert_eq!(checksummed["seal"].as_str().unwrap().len(), 64);
        for text in ["{}", "{ }", "[1]", "", "null"] {
            assert_eq!(with_checksum(text.into()), text.as_bytes(), "there is nothing to seal");
        }
    }

    #[test]
    fn every_byte_that_changes_or_is_lost_is_noticed() {
        let whole = with_checksum(TEXT.into());
        assert!(is_intact(&whole) && is_intact(TEXT.as_bytes()), "as written, and without a seal");
        let plain: Value = serde_json::from_str(TEXT).unwrap();
        // A change before the hash removes the seal; the rest is then intact or not JSON.
        let harmless = |text: &[u8]| match serde_json::from_slice::<Value>(text) {
            Ok(value) => value["commit"] == plain["commit"] && value["format"] == plain["format"],
            Err(_) => true,
        };
        for at in 0..whole.len() {
            for other in [0, b' ', b'"', b'0', b'x', whole[at] ^ 1, whole[at] ^ 0x80] {
                let mut changed = whole.clone();
                changed[at] = other;
                let same = other == whole[at];
                assert!(same || !is_intact(&changed) || at < 9 && harmless(&changed), "byte {at}");
            }
            assert!(!is_intact(&whole[..at]) || at < 9, "cut off at {at}");
        }
    }
}
