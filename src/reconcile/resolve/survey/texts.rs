//! Texts of YAML as they can stand below a key of another one. Reads nothing of what they say.

/// What ends a line in YAML (yaml.org/spec/1.1, b-char).
const BREAKS: [char; 5] = ['\n', '\r', '\u{85}', '\u{2028}', '\u{2029}'];

/// Decodes a file of YAML: UTF-16 if its first bytes say so, else UTF-8 (yaml.org/spec/1.1, 5.2).
pub fn decode(bytes: &[u8]) -> String {
    let unit = match bytes {
        [0xff, 0xfe, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] => u16::from_be_bytes,
        _ => return String::from_utf8_lossy(bytes).into_owned(),
    };
    let units: Vec<u16> = bytes.chunks_exact(2).map(|two| unit([two[0], two[1]])).collect();
    String::from_utf16_lossy(&units)
}

/// A text in which no variable is put in: its dollars are doubled, also those that are written as escapes.
pub fn as_written(text: &str) -> String {
    let dollars = ["$", r"\x24", r"\u0024", r"\U00000024"];
    dollars.iter().fold(text.to_owned(), |text, dollar| text.replace(dollar, &dollar.repeat(2)))
}

/// The documents of a text of YAML, each moved in by two places, so that it can stand below a key.
pub fn documents(text: &str) -> Vec<String> {
    let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n");
    let mut documents = vec![String::new()];
    for line in text.split_inclusive(BREAKS) {
        let marker = |mark: &str| {
            line.strip_prefix(mark).filter(|rest| {
                rest.is_empty() || rest.starts_with([' ', '\t']) || rest.starts_with(BREAKS)
            })
        };
        let (begins, line) = match (marker("---"), marker("...")) {
            (Some(rest), _) | (None, Some(rest)) => (true, rest),
            (None, None) => (false, line),
        };
        if begins {
            documents.push(String::new());
        }
        let Some(document) = documents.last_mut() else { continue };
        // Directives stand before a document and are none of it.
        if line.starts_with('%') && document.trim().is_empty() {
            continue;
        }
        if !line.starts_with(BREAKS) {
            document.push_str("  ");
        }
        document.push_str(line);
    }
    documents.retain(|document| !document.trim().is_empty());
    documents
}

#[cfg(test)]
mod tests {
    use super::{as_written, documents};

    #[test]
    fn a_dollar_is_a_dollar_however_it_is_written() {
        let text = r#"a: $A ${B}, b: "\x24{C} \u0024D \U00000024E \x25""#;
        let written = r#"a: $$A $${B}, b: "\x24\x24{C} \u0024\u0024D \U00000024\U00000024E \x25""#;
        assert_eq!(as_written(text), written);
    }

    #[test]
    fn every_line_of_a_document_is_moved_in() {
        for (text, expected) in [
            ("", &[][..]),
            ("# nothing\n", &["  # nothing\n"]),
            ("a: 1\n\nb: |\n  x\n", &["  a: 1\n\n  b: |\n    x\n"]),
            ("{a: 1,\nb: 2}", &["  {a: 1,\n  b: 2}"]),
            ("\u{feff}a: 1\r\nb: 2", &["  a: 1\n  b: 2"]),
            // Each of these ends a line to YAML: what follows would stand beside the key, not below it.
            (
                "a: 1\rb: 2\u{85}c: 3\u{2028}d: 4\u{2029}e: 5",
                &["  a: 1\r  b: 2\u{85}  c: 3\u{2028}  d: 4\u{2029}  e: 5"],
            ),
            ("%YAML 1.1\n---\na: 1\n", &["\n  a: 1\n"]),
            (
                "---\na: 1\n--- {b: 2}\n...\n---x: 3\n",
                &["\n  a: 1\n", "   {b: 2}\n", "\n  ---x: 3\n"],
            ),
        ] {
            assert_eq!(documents(text), expected, "{text:?}");
        }
    }
}
