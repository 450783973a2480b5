//! Makes text from git, compose and registries safe to print. Never changes its meaning.

use renew_base::secrets;
use renew_base::text::sanitize;

/// Returns the text as one line, with secrets hidden and control characters escaped.
pub fn one_line(text: &str) -> String {
    sanitize::one_line(&secrets::hide(text))
}

/// The non-blank lines of a text, each safe to print.
pub fn lines(text: &str) -> impl Iterator<Item = String> {
    let filled = text.lines().map(str::trim_end).filter(|line| !line.is_empty());
    filled.map(|line| one_line(&line.replace('\t', " ")))
}

#[cfg(test)]
mod tests {
    use super::lines;

    #[test]
    fn a_complaint_of_many_lines_keeps_those_that_say_something() {
        let complaint = "fatal: a\r\n\n\tgit config\nb\u{7}\n";
        assert_eq!(lines(complaint).collect::<Vec<_>>(), ["fatal: a", " git config", "b\\u{7}"]);
    }
}
