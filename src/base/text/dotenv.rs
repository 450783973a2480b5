//! Parses env files as compose does (compose-go `dotenv/parser.go`). Expands only `COMPOSE_FILE`,
//! and stops where compose would refuse the file.

use crate::maps::IntoMap;

/// The length at which expansion stops, so that values cannot multiply each other.
const EXPANDED_BYTES_MAX: usize = 1_000;

/// One name that an env file sets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assignment {
    /// The name.
    pub key: String,
    /// The line number, from 1.
    pub line: usize,
    /// The value, unquoted and unexpanded; empty for a bare name.
    pub value: String,
}

/// Everything that an env file sets, in its order.
pub fn assignments(text: &str) -> Vec<Assignment> {
    let text = text.replace("\r\n", "\n");
    let mut reader = Reader { rest: &text, line: 1 };
    std::iter::from_fn(|| reader.next()).collect()
}

/// The last value that an env file gives a name, unless that is empty.
pub fn value_of(text: &str, name: &str) -> Option<String> {
    let last = assignments(text).into_iter().rfind(|variable| variable.key == name)?;
    Some(last.value).filter(|value| !value.is_empty())
}

/// The files in the `COMPOSE_FILE` of an env file, with the variables of the lines above it expanded.
pub fn compose_files(text: &str) -> Vec<String> {
    if !text.contains("COMPOSE_FILE") {
        return Vec::new();
    }
    let mut values = [("PWD".to_owned(), ".".to_owned())].into_map();
    for Assignment { key, value, .. } in assignments(text) {
        let known =
            |name: &str| values.get(name).filter(|it| it.len() <= EXPANDED_BYTES_MAX).cloned();
        let value = expanded(&value, &known);
        values.insert(key, value);
    }
    values.retain(|_, value| !value.is_empty());
    let separator = values.get("COMPOSE_PATH_SEPARATOR").map_or(":", String::as_str);
    let list = values.get("COMPOSE_FILE").map_or("", String::as_str);
    list.split(separator).filter(|name| !name.is_empty()).map(str::to_owned).collect()
}

/// Expands the variables in `value` from the `known` ones, or from their defaults. A variable with
/// neither is kept.
pub fn expanded(value: &str, known: &dyn Fn(&str) -> Option<String>) -> String {
    let mut whole = String::new();
    let mut rest = value;
    while value.len() + whole.len() <= EXPANDED_BYTES_MAX
        && let Some((before, variable)) = rest.split_once('$')
    {
        whole.push_str(before);
        let braced = variable.strip_prefix('{').and_then(|inner| inner.split_once('}'));
        let (inner, behind) = braced.unwrap_or_else(|| variable.split_at(name_length(variable)));
        let (name, operator) = inner.split_at(name_length(inner));
        // With a colon, an empty variable counts as unset.
        let set = known(name).filter(|it| !it.is_empty() || !operator.starts_with(':'));
        match (set, operator.trim_start_matches(':').split_at_checked(1)) {
            (Some(_), Some(("+", text))) | (None, Some(("-", text))) => whole.push_str(text),
            (None, Some(("+", _))) => {}
            (Some(set), _) => whole.push_str(&set),
            (None, _) => whole.push_str(&format!("${{{inner}}}")),
        }
        rest = behind;
    }
    whole + rest
}

/// Returns the length of the variable name at the start of `text`.
fn name_length(text: &str) -> usize {
    text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(text.len())
}

/// The unread rest of a file, and its line number.
struct Reader<'t> {
    rest: &'t str,
    line: usize,
}

impl<'t> Reader<'t> {
    fn next(&mut self) -> Option<Assignment> {
        self.skip_to_statement()?;
        let line = self.line;
        let end = self.rest.find(['=', ':', '\n']).unwrap_or(self.rest.len());
        let (key, alone) = (self.rest[..end].trim(), !self.rest[end..].starts_with(['=', ':']));
        if !key.chars().all(|c: char| c.is_alphanumeric() || "_.-[]".contains(c)) {
            return None;
        }
        self.advance((end + 1).min(self.rest.len()));
        let quote = if alone { None } else { self.quote() };
        let value = match quote {
            _ if alone => String::new(),
            None => self.unquoted().to_owned(),
            Some(quote) => self.quoted(quote)?,
        };
        Some(Assignment { key: key.to_owned(), line, value })
    }

    /// Goes to the next name, past blank lines, comments and `export`.
    fn skip_to_statement(&mut self) -> Option<()> {
        loop {
            self.skip(char::is_whitespace);
            if !self.rest.starts_with('#') {
                break;
            }
            self.skip(|c| c != '\n');
        }
        let exported = self.rest.strip_prefix("export");
        if exported.is_some_and(|rest| rest.starts_with(char::is_whitespace)) {
            self.advance("export".len());
            self.skip(char::is_whitespace);
        }
        (!self.rest.is_empty()).then_some(())
    }

    fn quote(&mut self) -> Option<char> {
        self.skip(|c| c.is_whitespace() && c != '\n');
        self.rest.chars().next().filter(|first| matches!(first, '"' | '\''))
    }

    /// Reads a value up to the end of the line or a comment.
    fn unquoted(&mut self) -> &'t str {
        let line = self.rest.split('\n').next().unwrap_or_default();
        self.advance(line.len());
        line.split(" #").next().unwrap_or_default().trim()
    }

    /// Reads a value up to the next unescaped `quote`, across lines.
    fn quoted(&mut self, quote: char) -> Option<String> {
        let mut value = String::new();
        let mut escaped = false;
        for (at, c) in self.rest.char_indices().skip(1) {
            if c == quote && !escaped {
                self.advance(at + 1);
                return Some(value);
            }
            if c == '\\' && !escaped {
                escaped = true;
                continue;
            }
            if escaped && c != quote {
                value.push('\\');
            }
            escaped = false;
            value.push(c);
        }
        None
    }

    fn skip(&mut self, what: impl Fn(char) -> bool) {
        self.advance(self.rest.find(|c| !what(c)).unwrap_or(self.rest.len()));
    }

    fn advance(&mut self, bytes: usize) {
        let (read, rest) = self.rest.split_at(bytes);
        self.line += read.matches('\n').count();
        self.rest = rest;
    }
}

#[cfg(test)]
mod tests {
    use super::assignments;

    /// `line key=value` of everything a text sets.
    fn read(text: &str) -> Vec<String> {
        let all = assignments(text);
        all.iter().map(|one| format!("{} {}={}", one.line, one.key, one.value)).collect()
    }

    #[test]
    fn names_are_found_as_compose_finds_them() {
        for (text, expected) in [
            ("A=1\n\nB = two words \n", &["1 A=1", "3 B=two words"][..]),
            ("# A=1\n  # B=2\n\tC=3", &["3 C=3"]),
            (
                "export A=1\nexport\tB=2\nexportC=3\nexport\nD=4",
                &["1 A=1", "2 B=2", "3 exportC=3", "5 D=4"],
            ),
            ("A: yaml\nB:2\n", &["1 A=yaml", "2 B=2"]),
            ("A=x # why\nB=x#y\n", &["1 A=x", "2 B=x#y"]),
            ("A=1\r\nB='2'\r\n", &["1 A=1", "2 B=2"]),
            ("A\nB=\nC", &["1 A=", "2 B=", "3 C="]),
            ("A=\"one\nCOMPOSE_FILE=no\"\nB=2", &["1 A=one\nCOMPOSE_FILE=no", "3 B=2"]),
            ("A='one\nB=no'\nC=3", &["1 A=one\nB=no", "3 C=3"]),
            ("A=\"a\\\"b\" B=2\nC='it\\'s' # c\n", &["1 A=a\"b", "1 B=2", "2 C=it's"]),
            ("A=\"a\\nb\\\\\"\nB=2", &["1 A=a\\nb\\\\", "2 B=2"]),
            ("A=it's \"x\"\nB=2", &["1 A=it's \"x\"", "2 B=2"]),
            // What compose refuses ends it.
            ("A=1\nB+C=2\nD=3", &["1 A=1"]),
            ("A=1\ntwo words=2\nD=3", &["1 A=1"]),
            ("A=1\nB=\"open\nC=3", &["1 A=1"]),
            ("", &[]),
            ("\n \n#", &[]),
        ] {
            assert_eq!(read(text), expected, "{text:?}");
        }
    }
}
