//! Splits YAML into lines and words, without parsing it.

/// A word of a text whose structure is unknown.
pub struct Word<'t> {
    /// The key right before it, in the same line.
    pub key: Option<&'t str>,
    /// The word, without quotes and brackets.
    pub text: &'t str,
}

/// Lists the words outside of comments, for a search that must not miss what is in an unknown part.
pub fn words(text: &str) -> Vec<Word<'_>> {
    let mut found = Vec::new();
    for line in lines(text) {
        let mut key = None;
        let parts = line.split(|c: char| c.is_whitespace() || "'\",[]".contains(c));
        for part in parts.take_while(|part| !part.starts_with('#')) {
            let text = if part.contains("${") { part } else { part.trim_matches(['{', '}']) };
            if !text.is_empty() {
                found.push(Word { key, text });
                key = text.strip_suffix(':');
            }
        }
    }
    found
}

/// The lines of a YAML file. A carriage return ends one, also without a line feed.
pub fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().flat_map(|line| line.split('\r'))
}
