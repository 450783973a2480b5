//! A set of secret values, and the hiding of them in a text. It has no global state.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;

use super::credentials::credentials_in;
use super::reading::{self, cover};
use super::{address, named, setting};

/// Single letters are not hidden: they occur in every text.
const CHARS_MIN: usize = 2;
/// Shorter lines of a multi-line value, such as brackets, are not hidden on their own.
const LINE_CHARS_MIN: usize = 4;
/// A shorter password of another stack would be found in ordinary output all the time.
const CREDENTIAL_CHARS_MIN: usize = 4;

/// A set of values to hide. It has no `Debug`, which would print them.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Secrets {
    values: BTreeSet<String>,
    /// Names that are public in git. They stay visible even if a password equals one.
    names: BTreeSet<String>,
    /// Those of the values whose variable has the name of a secret. The others only look like one.
    certain: BTreeSet<String>,
    /// Those of the values that are a path, or whose variable has the name of a place.
    locations: BTreeSet<String>,
    /// Paths and names that advice has to show whole, whatever they have in them.
    places: BTreeSet<String>,
    /// Passwords, tokens and keys of any stack. They are hidden only in the output of programs, and only
    /// whole.
    credentials: BTreeSet<String>,
}

impl Secrets {
    /// Adds a secret value, unless it is a switch such as `true`. A value with escapes is also
    /// added in its decoded forms.
    pub fn add(&mut self, value: &str) {
        for read in reading::texts(value) {
            self.enter(read.trim());
            address::secrets_in(&read).for_each(|part| self.enter(part));
        }
    }

    fn enter(&mut self, value: &str) {
        let has_content =
            value.chars().count() >= CHARS_MIN && value.contains(char::is_alphanumeric);
        if !has_content || setting::is_switch(value) || !self.values.insert(value.to_owned()) {
            return;
        }
        // An error message may quote a single line.
        let lines = value.lines().map(str::trim).filter(|line| line.len() < value.len());
        for line in lines.filter(|line| line.chars().count() >= LINE_CHARS_MIN) {
            if !setting::is_setting("", line) {
                self.enter(line);
            }
        }
    }

    /// Adds the value of a variable, unless it is a harmless setting.
    pub fn add_variable(&mut self, name: &str, value: &str) {
        if !setting::is_setting(name, value) {
            self.add(value);
            let is_certain = setting::names_secret(name) && self.has(value.trim());
            self.certain.extend(is_certain.then(|| value.trim().to_owned()));
            let is_location = setting::is_location(name, value.trim());
            self.locations.extend(is_location.then(|| value.trim().to_owned()));
        }
    }

    /// Adds the passwords, tokens and keys in a value, for the output of programs.
    pub fn add_credentials_in(&mut self, name: &str, value: &str) {
        for place in credentials_in(name, value) {
            self.add_credential(&value[place]);
        }
    }

    /// Adds a password, token, key or `user:password`, for the output of programs.
    pub fn add_credential(&mut self, credential: &str) {
        let mut forms = Secrets::default();
        forms.add(credential);
        forms.values.retain(|form| form.chars().count() >= CREDENTIAL_CHARS_MIN);
        self.credentials.extend(forms.values);
        if let Some((_, password)) = credential.split_once(':')
            && !password.contains([':', '\n'])
        {
            self.add_credential(password);
        }
    }

    /// Takes back a credential that turns out to be a public name.
    pub fn remove_credential(&mut self, name: &str) {
        self.credentials.remove(name);
    }

    /// Keeps a path of the host visible, and so the folders above it, or the name of a network or volume.
    pub fn spare_place(&mut self, place: &str) {
        let steps = Path::new(place).ancestors().filter_map(Path::to_str);
        self.places.extend(steps.filter(|it| it.len() > 1).map(str::to_owned));
    }

    /// Returns true if a path or a name gives away none of these values.
    pub fn may_show(&self, place: &str) -> bool {
        may_show_by(&[self], place)
    }

    /// Returns true if a text has the value of a variable with the name of a secret.
    fn has_certain_in(&self, text: &str) -> bool {
        self.certain.iter().any(|value| !self.names.contains(value) && text.contains(value))
    }

    /// Adds the secrets of a URL that renew requests: the credentials, the query values, and path
    /// segments that are not plain words.
    pub fn add_address(&mut self, url: &str) {
        address::secrets_in(url).for_each(|part| self.add(part));
        let path = url.split(['?', '#']).next().unwrap_or_default().split('/').skip(3);
        path.filter(|part| !setting::is_worded(part)).for_each(|part| self.add(part));
    }

    /// Keeps the name of a compose service or an image visible, since it is public in git.
    pub fn spare(&mut self, name: &str) {
        self.names.insert(name.to_owned());
    }

    /// Returns true if exactly this value is in the set.
    pub fn has(&self, value: &str) -> bool {
        self.values.contains(value)
    }

    /// Adds the values and names of another set.
    pub fn join(&mut self, others: Secrets) {
        self.values.extend(others.values);
        self.names.extend(others.names);
        self.certain.extend(others.certain);
        self.locations.extend(others.locations);
        self.places.extend(others.places);
        self.credentials.extend(others.credentials);
    }

    /// Hides the values of this set, and credentials in URLs.
    pub fn hide(&self, text: &str) -> String {
        hide_by(&[self], text)
    }

    /// The same in the output of a program, and what follows the name of a secret there.
    pub fn hide_in_output(&self, output: &str) -> String {
        hide_in_output_by(&[self], output)
    }

    /// Hides every fragment of a value in an error message, even an ordinary word, unless the
    /// fragment occurs in `public`.
    pub fn hide_all_pieces(&self, complaint: &str, public: &str) -> String {
        let values = to_hide(&[self]);
        let places = reading::places(complaint, &values, &values, &|piece| public.contains(piece));
        let places = outside_spared(&[self], complaint, places);
        cover(complaint, places.into_iter().chain(address::places(complaint)).collect())
    }
}

/// Returns the values of all sets, except public names.
pub(super) fn to_hide<'s>(sets: &[&'s Secrets]) -> Vec<&'s str> {
    let values = sets.iter().copied().flat_map(|set| set.values.iter());
    values.filter(|value| !is_name(sets, value)).map(String::as_str).collect()
}

fn is_name(sets: &[&Secrets], word: &str) -> bool {
    sets.iter().any(|set| set.names.contains(word))
}

/// Hides the values of all sets, and credentials in URLs.
pub(super) fn hide_by(sets: &[&Secrets], text: &str) -> String {
    cover(text, places_by(sets, &[], text))
}

/// Also hides the credentials of all stacks, and what follows the name of a secret. All are searched in the
/// same text, since a password may be `password`.
pub(super) fn hide_in_output_by(sets: &[&Secrets], output: &str) -> String {
    let credentials = sets.iter().flat_map(|set| &set.credentials).map(String::as_str);
    let credentials = Vec::from_iter(credentials.filter(|value| !is_name(sets, value)));
    cover(output, [places_by(sets, &credentials, output), named::places(output)].concat())
}

fn places_by(sets: &[&Secrets], credentials: &[&str], text: &str) -> Vec<Range<usize>> {
    let mut places = address::places(text);
    let values = to_hide(sets);
    let all = [values.as_slice(), credentials].concat();
    if !all.is_empty() {
        let is_ordinary = |piece: &str| setting::is_ordinary(piece, |word| is_name(sets, word));
        let found = reading::places(text, &all, &values, &is_ordinary);
        places.extend(outside_spared(sets, text, found));
    }
    places
}

/// A value may be shown if it is the whole of a place, or is known to be a location. Any other value within
/// a path or a name may be a secret under a harmless name.
pub(super) fn may_show_by(sets: &[&Secrets], place: &str) -> bool {
    if sets.iter().any(|set| set.has_certain_in(place)) {
        return false;
    }
    let mut locations = Vec::from_iter(sets.iter().flat_map(|set| &set.locations));
    locations.sort_by_key(|it| Reverse(it.len()));
    let rest = locations.iter().fold(place.to_owned(), |rest, it| rest.replace(*it, " "));
    sets.iter().any(|set| set.values.contains(place)) || hide_by(sets, &rest) == rest
}

/// Drops those ranges of a text that lie within a spared path or name.
fn outside_spared(
    sets: &[&Secrets],
    text: &str,
    mut found: Vec<Range<usize>>,
) -> Vec<Range<usize>> {
    if found.is_empty() {
        return found;
    }
    let mut spared = Vec::new();
    for place in sets.iter().flat_map(|set| &set.places) {
        spared.extend(text.match_indices(place.as_str()).map(|(at, _)| at..at + place.len()));
    }
    found.retain(|range| !spared.iter().any(|it| it.start <= range.start && range.end <= it.end));
    found
}
