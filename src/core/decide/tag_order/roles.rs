//! Tells what each number of a tag counts, by the word before it.

use crate::decide::version::{PRE_RELEASES, SYSTEMS};

/// Words after which a number counts the builds of one version. So does any single letter. Only in
/// capitals is `CU` a cumulative update, and not CUDA.
const BUILDS: &[&str] = &[
    "CU", "build", "ga", "ce", "ee", "fix", "hotfix", "ls", "lts", "patch", "post", "rev",
    "revision", "update",
];
/// Words that only mark a version.
const MARKS: &[&str] = &["", "release", "v", "ver", "version"];
/// A longer number is a date, or counts builds.
const VARIANT_DIGITS_MAX: usize = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// The program's own version. The first such number is its major.
    Version,
    /// The `320` of `ls320`, or the `4` of `pg16.4`.
    Build,
    /// The `8.2` of `php8.2`. Any word that is not known otherwise begins a variant, which is the safe guess.
    Variant,
    /// The `3.20` of `alpine3.20`. Projects drop an old one without a word, so it may rise.
    Base,
}

/// Reads the roles from a `shape` with `#` for each number, and from the lengths of those numbers.
pub(super) fn of(shape: &str, n_digits: impl Iterator<Item = usize>) -> Vec<Role> {
    let (mut roles, mut word, mut place) = (Vec::new(), String::new(), 0);
    for (before, n_digits) in shape.split('#').zip(n_digits) {
        if before == "." {
            place += 1;
        } else {
            // A word that stands apart before the version, as in `server-2.1`, has no number.
            let may_stand_apart = roles.contains(&Role::Version);
            let letters = before.strip_suffix(['-', '_', '.']).filter(|_| may_stand_apart);
            let mut words = letters.unwrap_or(before).rsplit(|it: char| !it.is_ascii_alphabetic());
            let written = words.next().unwrap_or_default();
            let is_listed = BUILDS.contains(&written);
            (word, place) =
                (if is_listed { written.to_owned() } else { written.to_lowercase() }, 0);
        }
        let word = word.as_str();
        let n_naming = if word == "pg" || word.starts_with("postgres") { 1 } else { 2 };
        let counts_builds =
            word.len() == 1 || BUILDS.contains(&word) || PRE_RELEASES.contains(&word);
        roles.push(match () {
            () if MARKS.contains(&word) => Role::Version,
            () if counts_builds || n_digits > VARIANT_DIGITS_MAX => Role::Build,
            () if SYSTEMS.contains(&word) => Role::Base,
            () if place < n_naming => Role::Variant,
            () => Role::Build,
        });
    }
    roles
}
