//! Escaping of untrusted text for display, so that it cannot control a terminal, forge a line or
//! disguise itself. The visible content is kept. Ids are shortened here too.

/// Returns true for characters that control a terminal, change the reading direction or are
/// invisible (Unicode `Cc`, `Cf`, and the line and paragraph separators).
fn needs_escape(c: char) -> bool {
    matches!(
        c,
        '\u{ad}'
            | '\u{61c}'
            | '\u{180e}'
            | '\u{200b}'..='\u{200f}'
            | '\u{2028}'..='\u{202e}'
            | '\u{2060}'..='\u{206f}'
            | '\u{feff}'
            | '\u{fff9}'..='\u{fffb}'
            | '\u{e0000}'..='\u{e007f}'
    ) || c.is_control()
}

/// Returns the text as one line, with control and invisible characters escaped.
pub fn one_line(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for c in text.chars() {
        if needs_escape(c) {
            shown.extend(c.escape_default());
        } else {
            shown.push(c);
        }
    }
    shown
}

/// Removes the colours and other terminal sequences that programs write into their logs
/// (ECMA-48: `ESC [`, and `ESC ]` up to its terminator).
pub fn uncoloured(text: &str) -> String {
    let (mut plain, mut chars) = (String::with_capacity(text.len()), text.chars().peekable());
    while let Some(c) = chars.next() {
        match (c, chars.peek()) {
            ('\u{1b}', Some('[')) => {
                chars.next();
                while chars.next_if(|c| ('\u{20}'..='\u{3f}').contains(c)).is_some() {}
                chars.next_if(|c| ('\u{40}'..='\u{7e}').contains(c));
            }
            ('\u{1b}', Some(']')) => {
                // The sequence ends with BEL or `ESC \`, or else with its line.
                while chars.next_if(|c| !matches!(c, '\u{7}' | '\u{1b}' | '\n')).is_some() {}
                if chars.next_if_eq(&'\u{7}').is_none() && chars.next_if_eq(&'\u{1b}').is_some() {
                    chars.next_if_eq(&'\\');
                }
            }
            _ => plain.push(c),
        }
    }
    plain
}

/// Returns a text as one word of a shell command, quoted only if it has to be.
pub fn shell_word(text: impl AsRef<std::ffi::OsStr>) -> String {
    let text = text.as_ref().to_string_lossy();
    if !text.is_empty()
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "/._-:@=+,".contains(c))
    {
        return text.into_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// Shortens the id of an image or a commit, or a digest, as `docker images` does.
pub fn short_id(id: &str) -> &str {
    let hex = id.strip_prefix("sha256:").unwrap_or(id);
    hex.get(..12).unwrap_or(hex)
}

#[cfg(test)]
mod tests {
    use super::{one_line, uncoloured};

    #[test]
    fn control_characters_are_escaped() {
        for (text, shown) in [
            ("a\nb\u{1b}[31mc", "a\\nb\\u{1b}[31mc"),
            ("plain ünïcode ✓ 日本", "plain ünïcode ✓ 日本"),
            ("\u{202e}x\u{2066}y\u{200b}z\u{2028}", "\\u{202e}x\\u{2066}y\\u{200b}z\\u{2028}"),
            ("\u{9b}31m\u{feff}\u{e0041}", "\\u{9b}31m\\u{feff}\\u{e0041}"),
        ] {
            assert_eq!(one_line(text), shown);
        }
    }

    #[test]
    fn colours_are_left_out() {
        for (text, plain) in [
            ("\u{1b}[31;1mred\u{1b}[0m and\u{1b}[K", "red and"),
            ("\u{1b}]0;a title\u{7}x\u{1b}]8;;http://x\u{1b}\\y", "xy"),
            ("\u{1b}]open\nnext", "\nnext"),
            ("\u{1b}", "\u{1b}"),
            ("\u{1b}[", ""),
        ] {
            assert_eq!(uncoloured(text), plain, "{text:?}");
        }
    }
}
