//! Detects stacks that may have compose services in inactive profiles.
//!
//! The resolved model omits those compose services, but renew needs their names, or it would take
//! their containers for orphans. Listing them costs another compose process, which this search of
//! the text saves for most stacks. In doubt, compose is asked.

use std::path::PathBuf;

use renew_base::sys::disk::fs::read_bounded;

/// A larger file is assumed to have profiles.
const BYTES_MAX: u64 = 1 << 20;

/// A service can be missing from the model only if a compose file contains one of these: a profile,
/// another file that may have one, or a backslash that could disguise either.
const SIGNS: &[&[u8]] = &[b"profiles", b"include", b"extends", b"\\"];

/// Returns true unless all `files` can be read and none shows a sign of profiles.
pub fn may_hide_services(files: &[PathBuf]) -> bool {
    !files.iter().all(|file| read_bounded(file, BYTES_MAX).is_ok_and(|text| shows_all(&text)))
}

/// Returns true if a compose file certainly has no profiles.
pub fn shows_all(text: &[u8]) -> bool {
    // YAML may be UTF-16, whose zero bytes would hide the signs.
    !text.contains(&0)
        && !SIGNS.iter().any(|sign| text.windows(sign.len()).any(|part| part == *sign))
}

#[cfg(test)]
mod tests {
    use super::shows_all;

    #[test]
    fn compose_is_asked_where_a_profile_may_be() {
        let utf16: Vec<u8> = "\u{feff}profiles".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for (text, expected) in [
            ("services: {web: {image: a}}", true),
            ("services: {web: {image: a, profiles: [debug]}}", false),
            ("services:\n  web:\n    ? \"profiles\"\n    : [debug]", false),
            ("services: {web: {\"prof\\u0069les\": [debug]}}", false),
            ("include: [other.yml]", false),
            ("services: {web: {extends: {file: other.yml, service: web}}}", false),
            ("", true),
        ] {
            assert_eq!(shows_all(text.as_bytes()), expected, "{text}");
        }
        assert!(!shows_all(&utf16));
    }
}
