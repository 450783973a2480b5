//! Tells how far an update goes, for `approval: major`.

use super::{Claims, Owner, name_and_tag};

/// The first numbers that are years.
const YEARS: std::ops::Range<u32> = 2000..2100;

/// Words in a tag after which the version is that of the base.
pub const SYSTEMS: &[&str] = &["alpine", "debian", "fedora", "ubi", "ubu", "ubuntu"];

/// The distance between two versions, from the least to the most alarming.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Leap {
    Small,
    /// Neither the tags nor the images tell.
    Unknown,
    /// Another release of a year. Such programs migrate their data with any of them.
    Calendar,
    Major,
}

/// One image in place of another: the reference of each, and what it says of itself.
pub struct Update<'a> {
    pub old: (&'a str, Claims),
    pub new: (&'a str, Claims),
}

/// The numbers of a version that count.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Numbers {
    /// The first, or the first two below 1.0.
    major: (u32, u32),
    /// The number after a year.
    release: Option<u32>,
}

impl Update<'_> {
    /// The tags decide, and else the images. Another major of PostgreSQL counts in either.
    pub fn leap(&self) -> Leap {
        let [(name, from), (new_name, to)] = [self.old.0, self.new.0].map(name_and_tag);
        let differ =
            |one: Option<&str>, other: Option<&str>| one.zip(other).is_some_and(|(a, b)| a != b);
        if differ(postgres_of(from), postgres_of(to))
            || differ(self.old.1.postgres.as_deref(), self.new.1.postgres.as_deref())
        {
            return Leap::Major;
        }
        let leap = self.between(from, to).unwrap_or_else(|| self.by_images(from, to));
        let are_versions = [from, to].iter().all(|tag| numbers(tag).is_some());
        let is_other_variant = are_versions && prefix_of(from) != prefix_of(to);
        if name == new_name && !is_other_variant { leap } else { leap.max(Leap::Unknown) }
    }

    /// An image that tells no version may still have one in its tag.
    fn by_images(&self, from: &str, to: &str) -> Leap {
        let [old, new] = self.new.1.beside(&self.old.1);
        let leap =
            self.between(old.map_or(from, |it| &it.version), new.map_or(to, |it| &it.version));
        let leap = leap.unwrap_or(Leap::Unknown);
        // A small step of the base says nothing about the program on top of it.
        if old.into_iter().chain(new).any(|it| it.owner == Owner::PerhapsBase) {
            leap.max(Leap::Unknown)
        } else {
            leap
        }
    }

    /// A person who writes an older version into git means it. A tag that falls back does not ask anybody.
    fn between(&self, from: &str, to: &str) -> Option<Leap> {
        let (from, to) = (numbers(from)?, numbers(to)?);
        if to < from && !is_same_tag(self.old.0, self.new.0) {
            return Some(Leap::Small);
        }
        Some(match from.release.zip(to.release) {
            _ if from.major != to.major => Leap::Major,
            Some((from, to)) if from != to => Leap::Calendar,
            // A tag such as `2025` moves through all releases of that year.
            None if YEARS.contains(&to.major.0) => return None,
            _ => Leap::Small,
        })
    }
}

/// Returns true if two references differ at most in their digest.
pub fn is_same_tag(old: &str, new: &str) -> bool {
    old.split('@').next() == new.split('@').next()
}

/// The `16` of `pg16` or `pg16.4` in a tag.
fn postgres_of(tag: &str) -> Option<&str> {
    let versions =
        tag.split(['-', '_']).filter_map(|part| part.strip_prefix("pg")?.split('.').next());
    versions.into_iter().find(|it| it.parse::<u32>().is_ok())
}

/// The words of a version before its number, as `postgresql-` in `postgresql-v2.19.0`.
fn prefix_of(version: &str) -> &str {
    let begins_with_number = |text: &str| text.starts_with(|it: char| it.is_ascii_digit());
    // A later number with a `v` is the version, whatever numbers the words have, as in `pg16-v0.2.0`.
    let mut marked = version.match_indices("-v").map(|(at, _)| version.split_at(at + 1));
    if let Some((prefix, _)) =
        marked.find(|(_, rest)| begins_with_number(&rest[1..]) && rest.contains('.'))
        && !begins_with_number(prefix.trim_start_matches(['v', 'V']))
    {
        return prefix;
    }
    let is_word = |part: &&str| {
        let rest = part.trim_start_matches("pg").trim_start_matches(['v', 'V']);
        rest.starts_with(|it: char| it.is_ascii_alphabetic())
            && !rest.contains('.')
            && part.ends_with('-')
    };
    &version[..version.split_inclusive('-').take_while(is_word).map(str::len).sum()]
}

/// The hash of a commit and a date in one piece have none. Neither has a lone number after a word, such
/// as that of a build.
fn numbers(version: &str) -> Option<Numbers> {
    let version = version.rsplit(':').next()?;
    let prefix = prefix_of(version);
    let rest = &version[prefix.len()..];
    let last_word = prefix.trim_end_matches('-').rsplit('-').next()?;
    let is_marked = rest.starts_with(['v', 'p']) || rest.split('-').next()?.contains('.');
    if SYSTEMS.contains(&last_word)
        || !is_marked && !["", "version", "release"].contains(&last_word)
    {
        return None;
    }
    let rest = rest.trim_start_matches("pg").trim_start_matches(['v', 'V']);
    let mut all =
        rest.split(['.', '-', '_', '+']).map(|it| it.parse::<u32>().ok().filter(|_| it.len() < 7));
    let (first, second) = (all.next()??, all.next().flatten());
    let major = if first == 0 { (0, second?) } else { (first, 0) };
    Some(Numbers { major, release: second.filter(|_| YEARS.contains(&first)) })
}

#[cfg(test)]
mod tests;
