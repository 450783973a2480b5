//! Comments and trailing commas. They become blanks, byte for byte, so that the rest is JSON and
//! every offset stays what it is in the file.

/// Replaces comments (`//`, `#`, `/* */`) and trailing commas with blanks. Takes any text, and
/// leaves in it whatever is wrong.
pub(super) fn blanked(source: &str) -> String {
    let mut text = String::with_capacity(source.len());
    // The first characters of the last three tokens, and the offset of the very last.
    let (mut before, mut last_at) = (['['; 3], 0);
    let mut rest = source;
    while let Some(first) = rest.chars().next() {
        let comment = comment_length(rest);
        let (token, after) = rest.split_at(comment.unwrap_or_else(|| token_length(first, rest)));
        rest = after;
        if comment.is_some() {
            text.extend(token.bytes().map(|byte| if byte == b'\n' { '\n' } else { ' ' }));
            continue;
        }
        if ends_with_comma(before, first) {
            text.replace_range(last_at..=last_at, " ");
        }
        if !first.is_ascii_whitespace() {
            (before, last_at) = ([before[1], before[2], first], text.len());
        }
        text.push_str(token);
    }
    text
}

/// Returns true if `next` closes a list or an object, after a value and a comma.
fn ends_with_comma(before: [char; 3], next: char) -> bool {
    match (before, next) {
        ([_, '[' | '{' | ',' | ':', _], _) | (['{' | ',', '"', _], '}') => false,
        ([_, _, last], _) => last == ',' && matches!(next, ']' | '}'),
    }
}

/// The length of the comment at the start of `text`, if there is a whole one.
fn comment_length(text: &str) -> Option<usize> {
    match text.strip_prefix("/*") {
        Some(inside) => inside.find("*/").map(|length| length + "/**/".len()),
        None => (text.starts_with("//") || text.starts_with('#')).then(|| line_length(text)),
    }
}

/// The length of the token at the start of `text`, which begins with `first`.
fn token_length(first: char, text: &str) -> usize {
    match first {
        '"' => string_length(text),
        '/' if text.starts_with("/*") => text.len(),
        _ if first.is_ascii_alphanumeric() => {
            let length = text.find(|c: char| !c.is_ascii_alphanumeric()).unwrap_or(text.len());
            let is_value = ["true", "false", "null"].contains(&&text[..length]);
            // After a lost quote, the `//` of an address must not hide the rest of the line.
            if is_value || first.is_ascii_digit() { length } else { line_length(text) }
        }
        _ => first.len_utf8(),
    }
}

/// The length of a string with its quotes. One that is not closed ends with its line.
fn string_length(text: &str) -> usize {
    let mut is_escaped = false;
    for (at, byte) in text.bytes().enumerate().skip(1) {
        match byte {
            b'\n' => return at,
            b'"' if !is_escaped => return at + 1,
            _ => is_escaped = byte == b'\\' && !is_escaped,
        }
    }
    text.len()
}

fn line_length(text: &str) -> usize {
    text.find(['\n', '\r']).unwrap_or(text.len())
}

#[cfg(test)]
mod tests {
    use super::blanked;

    #[test]
    fn comments_and_trailing_commas_become_as_many_blanks() {
        for (source, expected) in [
            ("[1, // \"é\r\n2,]# x", "[1,       \r\n2 ]   "),
            ("{\"a\": [true,], /* b\n, */ }", "{\"a\": [true ]      \n     }"),
            ("{\"a\": \"b\",}", "{\"a\": \"b\" }"),
            ("[\"\\\\\"/*/ */,]", "[\"\\\\\"       ]"),
        ] {
            assert_eq!(blanked(source), expected);
        }
        for unchanged in [
            r#"["http://a/#b", "apps/*", "*/3", "\",]//"]"#,
            "[,]",
            "[1,,]",
            "{\"a\":,}",
            "{\"a\",}",
            "[1 /* open,]",
            "{\"url: \"https://a\", \"b\": 1}",
        ] {
            assert_eq!(blanked(unchanged), unchanged);
        }
    }
}
