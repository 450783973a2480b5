//! Makes text from git, compose and registries safe to print. Never changes its meaning.

use super::table::{WIDTH, wrap};
use crate::{harmless, secrets};

/// Returns the text as one line, with secrets hidden and control characters escaped.
#[must_use]
pub fn one_line(text: &str) -> String {
    harmless::one_line(&secrets::hide(text))
}

/// The non-blank lines of a text, each safe to print.
pub fn lines(text: &str) -> impl Iterator<Item = String> {
    let filled = text.lines().map(str::trim_end).filter(|line| !line.is_empty());
    filled.map(|line| one_line(&line.replace('\t', " ")))
}

/// Joins lines into a text that is safe to print and fits the output width.
#[must_use]
pub fn fold_lines(lines: &[String]) -> String {
    lines.iter().flat_map(|line| folded(line)).map(|line| line + "\n").collect()
}

/// Wraps a line. It keeps its indent, and continuation lines get two more blanks.
fn folded(line: &str) -> Vec<String> {
    let text = line.trim_start();
    let indent = " ".repeat(line.len() - text.len());
    let mut parts = Vec::new();
    for part in wrap(&one_line(text), WIDTH - indent.len() - 2) {
        let lead = if parts.is_empty() { "" } else { "  " };
        parts.push(format!("{indent}{lead}{part}"));
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::{folded, lines};

    #[test]
    fn a_long_line_is_folded_and_its_indent_kept() {
        let line = format!("  a {}", "word ".repeat(18).trim_end());
        let folded = folded(&line);
        assert_eq!(folded.len(), 2);
        assert!(folded[0].starts_with("  a word") && folded[1].starts_with("    word"));
        assert!(folded.iter().all(|part| part.len() <= 80), "{folded:?}");
    }

    #[test]
    fn a_complaint_of_many_lines_keeps_those_that_say_something() {
        let complaint = "fatal: a\r\n\n\tgit config\nb\u{7}\n";
        assert_eq!(lines(complaint).collect::<Vec<_>>(), ["fatal: a", " git config", "b\\u{7}"]);
    }
}
