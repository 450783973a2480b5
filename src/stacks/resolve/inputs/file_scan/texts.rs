//! Prepares YAML text for nesting below a key of another document. The file scan nests compose
//! files in this way, so that compose parses them without opening the files that they name. This
//! module does not parse the YAML.

/// The line breaks of YAML (yaml.org/spec/1.1, b-char).
const BREAKS: [char; 5] = ['\n', '\r', '\u{85}', '\u{2028}', '\u{2029}'];

/// Prevents interpolation by doubling every `$`, including those written as escapes.
pub fn escape_dollars(text: &str) -> String {
    let dollars = ["$", r"\x24", r"\u0024", r"\U00000024"];
    dollars.iter().fold(text.to_owned(), |text, dollar| text.replace(dollar, &dollar.repeat(2)))
}

/// Splits YAML into its documents and indents each by two spaces.
pub fn documents(text: &str) -> Vec<String> {
    // Compose skips a second byte order mark too. Indented, it would become a part of the first key.
    let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n");
    let mut documents = vec![String::new()];
    for line in text.split_inclusive(BREAKS) {
        let rest = after_marker(line);
        if rest.is_some() {
            documents.push(String::new());
        }
        let line = rest.unwrap_or(line);
        let Some(document) = documents.last_mut() else { continue };
        // Directives precede a document and are not part of it.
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

/// The rest of a line that begins with a document marker, `---` or `...`.
fn after_marker(line: &str) -> Option<&str> {
    let rest = line.strip_prefix("---").or_else(|| line.strip_prefix("..."))?;
    (rest.is_empty() || rest.starts_with([' ', '\t']) || rest.starts_with(BREAKS)).then_some(rest)
}

#[cfg(test)]
mod tests {
    use super::{documents, escape_dollars};

    #[test]
    fn a_dollar_is_a_dollar_however_it_is_written() {
        let text = r#"a: $A ${B}, b: "\x24{C} \u0024D \U00000024E \x25""#;
        let written = r#"a: $$A $${B}, b: "\x24\x24{C} \u0024\u0024D \U00000024\U00000024E \x25""#;
        assert_eq!(escape_dollars(text), written);
    }

    #[test]
    fn every_line_of_a_document_is_moved_in() {
        for (text, expected) in [
            ("", &[][..]),
            ("# nothing\n", &["  # nothing\n"]),
            ("a: 1\n\nb: |\n  x\n", &["  a: 1\n\n  b: |\n    x\n"]),
            ("{a: 1,\nb: 2}", &["  {a: 1,\n  b: 2}"]),
            ("\u{feff}a: 1\r\nb: 2", &["  a: 1\n  b: 2"]),
            // Each of these ends a YAML line. Unindented, the rest would be a sibling of the key.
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
