//! What must not be said: values of env files, environments and secrets, tokens, passwords in addresses.
//! Every text that leaves a run, is kept or is logged passes [`hide`]. It never guesses: it hides what it was
//! told, in whatever form that is written.

mod address;
mod known;
mod reading;
mod setting;

mod cover;

use std::collections::BTreeSet;

use cover::cover;

pub use address::hide_credentials;
pub use known::{Scope, hide, hide_in_log, know, known_in};

/// One letter says nothing, and is in every text.
const CHARS_MIN: usize = 2;
/// A shorter line of a longer value is a bracket or the like.
const LINE_CHARS_MIN: usize = 4;

/// Values that must not be said. Has no `Debug`: that would say them.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Secrets {
    values: BTreeSet<String>,
    /// What stands in git as a name: it is said though it be somebody's password as well.
    names: BTreeSet<String>,
}

impl Secrets {
    /// Adds a value that is a secret whatever it looks like, unless it is a mere switch. What is written with
    /// escapes counts as it is read, too.
    pub fn add(&mut self, value: &str) {
        for read in reading::texts(value) {
            self.enter(read.trim());
            address::secrets_in(&read).for_each(|part| self.enter(part));
        }
    }

    fn enter(&mut self, value: &str) {
        let says_something =
            value.chars().count() >= CHARS_MIN && value.contains(char::is_alphanumeric);
        if !says_something || setting::is_switch(value) || !self.values.insert(value.to_owned()) {
            return;
        }
        // Each line for itself, since whoever complains quotes one.
        let lines = value.lines().map(str::trim).filter(|line| line.len() < value.len());
        for line in lines.filter(|line| line.chars().count() >= LINE_CHARS_MIN) {
            if !setting::is_setting("", line) {
                self.enter(line);
            }
        }
    }

    /// Adds what a variable is set to, unless that is a setting that everybody may know.
    pub fn add_variable(&mut self, name: &str, value: &str) {
        if !setting::is_setting(name, value) {
            self.add(value);
        }
    }

    /// Adds what is secret in an address that renew asks itself: who asks, the query, and what in its path is
    /// no word.
    pub fn add_address(&mut self, url: &str) {
        address::secrets_in(url).for_each(|part| self.add(part));
        let path = url.split(['?', '#']).next().unwrap_or_default().split('/').skip(3);
        path.filter(|part| !setting::is_worded(part)).for_each(|part| self.add(part));
    }

    /// Lets a word be said that stands in git as a name, of a compose service or an image.
    pub fn spare(&mut self, name: &str) {
        self.names.insert(name.to_owned());
    }

    /// Whether this very value is one of them.
    #[must_use]
    pub fn has(&self, value: &str) -> bool {
        self.values.contains(value)
    }

    /// Adds what others hide and spare.
    pub fn join(&mut self, others: Secrets) {
        self.values.extend(others.values);
        self.names.extend(others.names);
    }

    /// The text without them, and without credentials in addresses.
    #[must_use]
    pub fn hide(&self, text: &str) -> String {
        hide_by(&[self], text)
    }

    /// A complaint about some value, of which any piece may be named: each that nobody wrote into `public` is
    /// hidden, be it an ordinary word.
    #[must_use]
    pub fn hide_all_pieces(&self, complaint: &str, public: &str) -> String {
        let (values, is_public) = (to_hide(&[self]), |piece: &str| public.contains(piece));
        let places = reading::places(complaint, &values, &is_public);
        cover(complaint, places.into_iter().chain(address::places(complaint)).collect())
    }
}

/// The values of all of them, but for those that are names.
fn to_hide<'s>(sets: &[&'s Secrets]) -> Vec<&'s str> {
    let is_no_name = |value: &&String| !sets.iter().any(|set| set.names.contains(*value));
    let values = sets.iter().copied().flat_map(|set| set.values.iter());
    values.filter(is_no_name).map(String::as_str).collect()
}

/// A text without what any of them has, and without what is secret in addresses.
fn hide_by(sets: &[&Secrets], text: &str) -> String {
    let mut places = address::places(text);
    let values = to_hide(sets);
    if !values.is_empty() {
        let is_name = |word: &str| sets.iter().any(|set| set.names.contains(word));
        let is_ordinary = |piece: &str| setting::is_ordinary(piece, is_name);
        places.extend(reading::places(text, &values, &is_ordinary));
    }
    cover(text, places)
}

#[cfg(test)]
mod tests;
