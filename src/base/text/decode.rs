//! Turns the bytes of a file into text without a byte order mark. Bytes that are no text become
//! U+FFFD.

use std::borrow::Cow;

use encoding_rs::UTF_8;

/// Decodes YAML, which is UTF-16 if its byte order mark says so (yaml.org/spec/1.1, 5.2).
pub fn yaml_text(bytes: &[u8]) -> Cow<'_, str> {
    UTF_8.decode(bytes).0
}

/// Like [`yaml_text`], but returns `None` if some bytes are no text.
pub fn valid_yaml_text(bytes: &[u8]) -> Option<Cow<'_, str>> {
    let (text, _, has_errors) = UTF_8.decode(bytes);
    (!has_errors).then_some(text)
}

/// Decodes a file that its program reads only as UTF-8, such as an env file or a Dockerfile.
pub fn utf8_text(bytes: &[u8]) -> Cow<'_, str> {
    UTF_8.decode_with_bom_removal(bytes).0
}

#[cfg(test)]
mod tests {
    use super::{utf8_text, valid_yaml_text, yaml_text};

    #[test]
    fn only_yaml_may_be_utf16() {
        let marked = "\u{feff}a: é";
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            let bytes = Vec::from_iter(marked.encode_utf16().flat_map(order));
            assert_eq!(yaml_text(&bytes), "a: é");
            assert!(utf8_text(&bytes).starts_with('\u{fffd}'));
        }
        assert_eq!([yaml_text(marked.as_bytes()), utf8_text(marked.as_bytes())], ["a: é"; 2]);
        assert_eq!(valid_yaml_text(b"a: \xe9"), None);
    }
}
