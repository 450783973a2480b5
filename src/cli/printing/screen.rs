//! Fits text to standard output: its width, its height and its colours.

use super::table::{WIDTH, wrap};
use super::untrusted_text::{lines, one_line};
use crate::status::time;
use renew_base::sys::env;
use renew_core::config::hints;

/// The properties of standard output.
#[derive(Debug, Clone, Copy)]
pub struct Screen {
    /// The number of characters in a line; at least [`WIDTH`].
    pub width: usize,
    /// The number of lines; unlimited in a pipe.
    pub height: usize,
    has_colour: bool,
    /// True if `grep` has to find every name and path.
    keeps_words: bool,
}

/// The meaning of a colour. Its value is the parameter of ECMA-48's `SGR`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tone {
    /// Something failed.
    Bad = 31,
    /// All is well.
    Good = 32,
    /// Something waits.
    Waiting = 33,
}

impl Screen {
    /// The terminal. In a pipe, text gets the width of all other output but is broken only between
    /// words, and a row of a table is not broken at all.
    pub fn of_stdout() -> Screen {
        Screen::terminal().unwrap_or(Screen { keeps_words: true, ..Screen::NARROW })
    }

    /// The terminal; in a pipe, lines of any length, so that `grep` finds whole messages.
    pub fn unwrapped_in_pipes() -> Screen {
        Screen::terminal().unwrap_or(Screen::ENDLESS)
    }

    /// The narrowest terminal, without colours.
    pub const NARROW: Screen = Screen { width: WIDTH, ..Screen::ENDLESS };

    const ENDLESS: Screen =
        Screen { width: usize::MAX, height: usize::MAX, has_colour: false, keeps_words: false };

    fn terminal() -> Option<Screen> {
        let (columns, rows) = env::terminal_size()?;
        Some(Screen {
            width: columns.max(WIDTH),
            height: if rows == 0 { usize::MAX } else { rows },
            has_colour: env::text("NO_COLOR").is_none()
                && env::text("TERM").as_deref() != Some("dumb"),
            keeps_words: false,
        })
    }

    /// The width into which a table has to fit.
    pub fn table_width(self) -> usize {
        if self.keeps_words { usize::MAX } else { self.width }
    }

    /// Colours each line of a text.
    pub fn paint(self, text: &str, tone: Tone) -> String {
        if !self.has_colour {
            return text.to_owned();
        }
        let code = tone as u8;
        text.lines()
            .fold(String::new(), |all, line| all + &format!("\u{1b}[{code}m{line}\u{1b}[0m\n"))
    }

    /// As [`Screen::quote`], for renew's own messages: their times are in the zone of this host,
    /// and their commands have the `--config` that was given.
    pub fn say(self, lines: &[String]) -> String {
        lines.iter().map(|line| self.fold(&hints::with_config(&time::localize(line)))).collect()
    }

    /// Joins lines into a text that is safe to print and fits the width.
    pub fn quote(self, lines: &[String]) -> String {
        lines.iter().map(|line| self.fold(line)).collect()
    }

    /// Wraps a line. It keeps its indent, and continuation lines get two more blanks.
    fn fold(self, line: &str) -> String {
        let text = line.trim_start();
        let indent = " ".repeat((line.len() - text.len()).min(WIDTH / 2));
        self.fold_behind(&indent, indent.len() + 2, text)
    }

    /// Wraps a message of renew behind `lead`, and indents its other lines as far.
    pub fn item(self, lead: &str, text: &str) -> String {
        let text = lines(text).collect::<Vec<_>>().join(" ");
        self.fold_behind(lead, lead.len(), &hints::with_config(&text))
    }

    fn fold_behind(self, lead: &str, indent: usize, text: &str) -> String {
        let room = self.width - indent;
        let mut parts: Vec<String> = Vec::new();
        for word in words(&one_line(text)) {
            match parts.last_mut() {
                Some(last) if last.chars().count() + word.chars().count() < room => {
                    last.push_str(&format!(" {word}"));
                }
                // A command is never broken, so that it can be copied.
                _ if self.keeps_words || word.contains('`') => parts.push(word.to_owned()),
                _ => parts.extend(wrap(word, room)),
            }
        }
        format!("{lead}{}\n", parts.join(&format!("\n{:indent$}", "")))
    }
}

/// Splits a text at its blanks, except for those in backquotes and those within a time.
fn words(text: &str) -> Vec<&str> {
    let is_balanced = text.matches('`').count().is_multiple_of(2);
    let (mut words, mut start, mut is_quoted) = (Vec::new(), 0, false);
    for (at, mark) in text.match_indices([' ', '`']) {
        is_quoted ^= is_balanced && mark == "`";
        let next = text[at + 1..].trim_start_matches(['+', '-']).as_bytes();
        let is_time = matches!(next, [b'0'..=b'2', b'0'..=b'9', b':', ..]);
        if mark == " " && !is_quoted && !is_time {
            words.push(&text[start..at]);
            start = at + 1;
        }
    }
    words.push(&text[start..]);
    words
}

#[cfg(test)]
mod tests {
    use super::Screen;

    #[test]
    fn a_line_is_folded_between_words_and_never_inside_a_command() {
        let narrow = Screen { width: 16, ..Screen::ENDLESS };
        for (line, expected) in [
            ("  one two three four", "  one two\n    three four\n"),
            ("run `renew retry a-long-name` now", "run\n  `renew retry a-long-name`\n  now\n"),
            ("a ` alone is no command", "a ` alone is\n  no command\n"),
            ("since 3 10:32 +01:00", "since\n  3 10:32 +01:00\n"),
            ("0123456789abcdefgh", "0123456789abcd\n  efgh\n"),
        ] {
            assert_eq!(narrow.fold(line), expected);
            assert_eq!(Screen::ENDLESS.fold(line), format!("{line}\n"));
        }
        let pipe = Screen { keeps_words: true, ..narrow };
        assert_eq!(
            pipe.fold("in apps/a-long-name/.env now"),
            "in\n  apps/a-long-name/.env\n  now\n"
        );
    }
}
