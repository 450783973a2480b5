//! The notation in which values enter stored keys and hashes. It is a durable format: it resembles
//! Rust's `Debug`, which earlier versions used, but no rename and no compiler can change it.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// A value that can be part of a stored key. Different values of a type have different texts.
pub trait KeyText {
    /// Returns the value in the notation of keys.
    fn key_text(&self) -> String;
}

impl KeyText for str {
    fn key_text(&self) -> String {
        format!("\"{}\"", escape(self))
    }
}

impl KeyText for String {
    fn key_text(&self) -> String {
        self.as_str().key_text()
    }
}

impl KeyText for Path {
    fn key_text(&self) -> String {
        let mut text = String::new();
        for chunk in self.as_os_str().as_bytes().utf8_chunks() {
            text.push_str(&escape(chunk.valid()));
            text.extend(chunk.invalid().iter().map(|byte| format!("\\x{byte:02X}")));
        }
        format!("\"{text}\"")
    }
}

impl KeyText for PathBuf {
    fn key_text(&self) -> String {
        self.as_path().key_text()
    }
}

impl<T: KeyText + ?Sized> KeyText for &T {
    fn key_text(&self) -> String {
        T::key_text(self)
    }
}

impl<T: KeyText> KeyText for Option<T> {
    fn key_text(&self) -> String {
        match self {
            Some(value) => format!("Some({})", value.key_text()),
            None => "None".to_owned(),
        }
    }
}

impl<A: KeyText, B: KeyText> KeyText for (A, B) {
    fn key_text(&self) -> String {
        format!("({}, {})", self.0.key_text(), self.1.key_text())
    }
}

impl<T: KeyText> KeyText for Vec<T> {
    fn key_text(&self) -> String {
        format!("[{}]", join(self.iter().map(T::key_text)))
    }
}

impl KeyText for BTreeSet<String> {
    fn key_text(&self) -> String {
        format!("{{{}}}", join(self.iter().map(String::key_text)))
    }
}

impl KeyText for BTreeMap<String, String> {
    fn key_text(&self) -> String {
        let entries = self.iter().map(|(k, v)| format!("{}: {}", k.key_text(), v.key_text()));
        format!("{{{}}}", join(entries))
    }
}

fn join(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(", ")
}

/// Escapes a fixed set of characters. `Debug` also escapes other combining marks and invisible
/// characters, but by Unicode tables that change with the compiler.
fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for c in text.chars() {
        match c {
            '"' | '\\' => escaped.extend(['\\', c]),
            '\0' => escaped.push_str("\\0"),
            '\t' => escaped.push_str("\\t"),
            '\n' => escaped.push_str("\\n"),
            '\r' => escaped.push_str("\\r"),
            // Controls, the no-break space, the soft hyphen, and the accents that macOS splits off.
            ..' ' | '\u{7f}'..='\u{a0}' | '\u{ad}' | '\u{300}'..='\u{36f}' => {
                escaped.push_str(&format!("\\u{{{:x}}}", u32::from(c)));
            }
            _ => escaped.push(c),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};
    use std::ffi::OsStr;
    use std::os::unix::ffi::OsStrExt;
    use std::path::Path;

    use super::KeyText;

    #[test]
    fn the_notation_is_pinned() {
        let (a, b) = ("a".to_owned(), "b".to_owned());
        for (text, golden) in [
            ("a\"\\'\n\t\r\0\u{1b}".key_text(), r#""a\"\\'\n\t\r\0\u{1b}""#),
            ("é日e\u{301}".key_text(), r#""é日e\u{301}""#),
            (Path::new(OsStr::from_bytes(b"/it's \xff")).key_text(), r#""/it's \xFF""#),
            (vec![("a", Some("b")), ("c", None)].key_text(), r#"[("a", Some("b")), ("c", None)]"#),
            (BTreeSet::from([a.clone(), b.clone()]).key_text(), r#"{"a", "b"}"#),
            (BTreeMap::from([(a, b)]).key_text(), r#"{"a": "b"}"#),
        ] {
            assert_eq!(text, golden);
        }
    }
}
