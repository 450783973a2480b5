//! Says which tags are newer than the one that git names, without a pattern.
//!
//! The *shape* of a tag is its text with each run of digits as one mark, and a hash as a wildcard. Only
//! tags of one shape are compared, number by number. So `17-alpine` leads to `18-alpine`, and `1.4.2` to
//! neither `1.5.0-rc1` nor `nightly-2027`.
//!
//! A number after a word mostly names a *variant* that is published side by side with others, as in
//! `2.18-pg16` or `6.5-php8.2`. Another variant is never the same major, and an older one is no successor within it.

mod roles;

use std::collections::BTreeSet;

use roles::Role;

/// The length of git's shortest abbreviation of a hash.
const HASH_CHARS_MIN: usize = 7;
/// The newest tags that are kept of each kind. Older ones matter only if all of these are dropped.
const KEPT_MAX: usize = 50;

/// A run of digits of any length, without its leading zeros. The longer one is the greater.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Number {
    n_digits: usize,
    digits: String,
}

impl Number {
    /// Returns true for a date, or a year at the `place` 0, where an `own` tag has a much smaller number.
    fn is_date_beside(&self, own: &Number, place: usize) -> bool {
        let is_of_this_century = self.digits.starts_with("20");
        let is_date = match self.n_digits {
            8..=14 => is_of_this_century || place == 0,
            6 => place == 0,
            4 => is_of_this_century && place == 0,
            _ => false,
        };
        is_date && self.n_digits > own.n_digits + 1
    }
}

/// Orders successors: by their numbers without those of the base, then one on the same base first.
type Rank = (Vec<Number>, bool, Vec<Number>);

/// The shape of a run of letters and digits, with the separator after it.
#[derive(Debug, PartialEq)]
enum Word {
    Hash(Option<char>),
    /// With `#` for each number.
    Marked(String),
}

/// The newest of some tags.
#[derive(Debug, Default)]
pub struct Candidates {
    newest: BTreeSet<(Rank, String)>,
    /// True if there were more than it has kept.
    pub is_cut: bool,
}

impl Candidates {
    fn add(&mut self, rank: Rank, tag: &str) {
        self.newest.insert((rank, tag.to_owned()));
        if self.newest.len() > KEPT_MAX {
            self.newest.pop_first();
            self.is_cut = true;
        }
    }

    pub fn newest_first(&self) -> impl Iterator<Item = &str> {
        self.newest.iter().rev().map(|(_, tag)| tag.as_str())
    }
}

/// Collects the successors of one tag from a list of any length and order.
#[derive(Debug)]
pub struct Successors {
    tag: String,
    shape: Vec<Word>,
    numbers: Vec<Number>,
    /// What each of the numbers counts.
    roles: Vec<Role>,
    /// True if the list has had the tag itself.
    pub is_listed: bool,
    /// The newer tags with the same major and the same variant.
    pub within_major: Candidates,
    /// The other newer tags.
    pub beyond_major: Candidates,
}

impl Successors {
    /// Returns `None` for a `tag` without a number, which is not comparable.
    pub fn of(tag: &str) -> Option<Successors> {
        let (mut shape, mut numbers) = (Vec::new(), Vec::new());
        for word in words(tag) {
            // One short hash in 27 has only digits. A number of that length is rarer in these places.
            let may_be_hash = !numbers.is_empty() || tag.starts_with("sha-");
            let is_all_digits = may_be_hash && bare(word).len() == HASH_CHARS_MIN && is_hex(word);
            shape.push(read(word, is_all_digits || is_hash(word), &mut numbers));
        }
        let (within_major, beyond_major) = Default::default();
        let marked = shape.iter().map(|word| match word {
            Word::Hash(_) => "--",
            Word::Marked(text) => text,
        });
        let n_digits = numbers.iter().map(|it| it.n_digits);
        let (tag, roles) = (tag.to_owned(), roles::of(&String::from_iter(marked), n_digits));
        Some(Successors {
            tag,
            shape,
            numbers,
            roles,
            is_listed: false,
            within_major,
            beyond_major,
        })
        .filter(|it| !it.numbers.is_empty())
    }

    /// Keeps a `tag` of the list if it is newer.
    pub fn consider(&mut self, tag: &str) {
        self.is_listed |= tag == self.tag;
        let Some(numbers) = self.numbers_in(tag).filter(|it| *it > self.numbers) else { return };
        let [variant, own_variant] =
            [&numbers, &self.numbers].map(|it| self.of_role(it, Role::Variant));
        let mut pairs = numbers.iter().zip(&self.numbers).enumerate();
        let major = self.roles.iter().position(|role| *role == Role::Version).unwrap_or(0);
        let has_same_major = numbers[major] == self.numbers[major];
        if has_same_major && variant < own_variant
            || pairs.any(|(place, (new, own))| new.is_date_beside(own, place))
        {
            return;
        }
        let is_within = has_same_major && variant == own_variant;
        let rank = self.rank(numbers);
        if is_within { &mut self.within_major } else { &mut self.beyond_major }.add(rank, tag);
    }

    /// Returns true if `one` successor is newer than the `other`.
    pub fn is_newer(&self, one: &str, other: &str) -> bool {
        let [one, other] = [one, other].map(|tag| self.numbers_in(tag).map(|it| self.rank(it)));
        one > other
    }

    fn rank(&self, numbers: Vec<Number>) -> Rank {
        let has_same_base =
            self.of_role(&numbers, Role::Base) == self.of_role(&self.numbers, Role::Base);
        let others = numbers.iter().zip(&self.roles).filter(|(_, role)| **role != Role::Base);
        (others.map(|(number, _)| number.clone()).collect(), has_same_base, numbers)
    }

    fn of_role<'n>(&self, numbers: &'n [Number], wanted: Role) -> Vec<&'n Number> {
        let all = numbers.iter().zip(&self.roles);
        all.filter_map(|(number, role)| (*role == wanted).then_some(number)).collect()
    }

    /// The numbers of a `tag`; `None` if it has another shape.
    fn numbers_in(&self, tag: &str) -> Option<Vec<Number>> {
        let (mut words, mut numbers) = (words(tag), Vec::new());
        for expected in &self.shape {
            let word = words.next()?;
            let is_wildcard = matches!(expected, Word::Hash(_)) && is_hex(word) || is_hash(word);
            (read(word, is_wildcard, &mut numbers) == *expected).then_some(())?;
        }
        words.next().is_none().then_some(numbers)
    }
}

fn is_separator(letter: char) -> bool {
    !letter.is_ascii_alphanumeric()
}

fn words(tag: &str) -> impl Iterator<Item = &str> {
    tag.split_inclusive(is_separator)
}

fn bare(word: &str) -> &str {
    word.trim_end_matches(is_separator)
}

/// Returns true if a word could be a hash, also after the `g` of `git describe`.
fn is_hex(word: &str) -> bool {
    let digits = bare(word.strip_prefix('g').unwrap_or(word));
    digits.len() >= HASH_CHARS_MIN && digits.bytes().all(|it| it.is_ascii_hexdigit())
}

fn is_hash(word: &str) -> bool {
    is_hex(word) && word.contains(|it: char| it.is_ascii_alphabetic())
}

/// Returns the shape of a word, and adds its `numbers`.
fn read(word: &str, is_wildcard: bool, numbers: &mut Vec<Number>) -> Word {
    if is_wildcard {
        return Word::Hash(word.chars().last().filter(|it| is_separator(*it)));
    }
    let (mut marked, mut rest) = (String::new(), word);
    while let Some(start) = rest.find(|it: char| it.is_ascii_digit()) {
        let after = rest[start..].trim_start_matches(|it: char| it.is_ascii_digit());
        let digits = rest[start..rest.len() - after.len()].trim_start_matches('0');
        numbers.push(Number { n_digits: digits.len(), digits: digits.to_owned() });
        marked.extend([&rest[..start], "#"]);
        rest = after;
    }
    Word::Marked(marked + rest)
}

#[cfg(test)]
mod tests {
    use super::Successors;

    /// The newest tag with the same first number, and the newest with a greater one.
    fn newest(tag: &str, list: &str) -> [String; 2] {
        let mut found = Successors::of(tag).unwrap();
        list.split(' ').for_each(|it| found.consider(it));
        [found.within_major, found.beyond_major]
            .map(|it| it.newest_first().next().unwrap_or_default().to_owned())
    }

    #[test]
    fn only_tags_of_one_shape_are_compared() {
        for (tag, list, expected) in [
            ("17-alpine", "16-alpine 18 18.1-alpine 18-alpine 19-bookworm", ["", "18-alpine"]),
            ("1.4.2", "1.5.0-rc1 nightly-2027 1.4.10 1.4.9 v2.0.0 1.6 1.4.2.", ["1.4.10", ""]),
            (
                "4.0.17.2952-ls311",
                "4.0.18.3001-ls320 5.14-2.0.0.5344-ls15",
                ["4.0.18.3001-ls320", ""],
            ),
            (
                "2026-03-07",
                "2026-3-7 2026-10-01 2027-01-01 2025-12-31",
                ["2026-10-01", "2027-01-01"],
            ),
            ("1.2-a1b2c3d", "1.2-fffffff 1.3-0123456 1.4 1.5-rc1", ["1.3-0123456", ""]),
            ("1.2-1234567", "1.3-a1b2c3d4", ["1.3-a1b2c3d4", ""]),
            ("v1-3-g0a1b2c3", "v1-12-g1111111", ["v1-12-g1111111", ""]),
            ("bookworm-20260101", "bookworm-20260201 trixie-20260301", ["", "bookworm-20260201"]),
            ("7", "8 1e234567 sha256-0a.sig", ["", "8"]),
            ("1.9", "1.99999999999999999999999 1.010", ["1.99999999999999999999999", ""]),
        ] {
            assert_eq!(newest(tag, list), expected, "{tag}");
        }
    }

    #[test]
    fn the_same_major_keeps_the_variant() {
        let timescale = "2.18.2-pg16 2.18.2-pg17 2.19.0-pg15 2.19.0-pg16 2.19.0-pg17";
        for (tag, list, expected) in [
            ("2.18.2-pg16", timescale, ["2.19.0-pg16", "2.19.0-pg17"]),
            ("2.19.0-pg16", timescale, ["", "2.19.0-pg17"]),
            ("2.18.2-pg16", "2.19.0-pg15", ["", ""]),
            ("v2.1.0-cuda11", "v2.1.0-cuda12", ["", "v2.1.0-cuda12"]),
            (
                "6.5-php8.2-fpm",
                "6.6-php8.2-fpm 6.7-php8.3-fpm",
                ["6.6-php8.2-fpm", "6.7-php8.3-fpm"],
            ),
            ("php8.2-apache", "php8.3-apache", ["", "php8.3-apache"]),
            (
                "3.8-temurin-17",
                "3.9-temurin-17 3.9-temurin-21",
                ["3.9-temurin-17", "3.9-temurin-21"],
            ),
            ("pg16.4-ts2.17", "pg16.6-ts2.17 pg17.2-ts2.17", ["pg16.6-ts2.17", "pg17.2-ts2.17"]),
            ("pg16-v1.2", "pg16-v1.3 pg16-v2.0", ["pg16-v1.3", "pg16-v2.0"]),
            ("server-2.1", "server-2.5 server-3.0", ["server-2.5", "server-3.0"]),
            ("4.0-ls311", "4.0-ls312 4.0-ls320", ["4.0-ls320", ""]),
            ("17.2-debian-12-r5", "17.2-debian-12-r9", ["17.2-debian-12-r9", ""]),
            ("2022-CU12", "2022-CU16 2025-CU1", ["2022-CU16", "2025-CU1"]),
            ("2.1-cu121", "2.2-cu124 3.0-cu118", ["", "3.0-cu118"]),
            ("10.9.1ubu2204-ls31", "10.10.3ubu2404-ls45", ["10.10.3ubu2404-ls45", ""]),
            ("17.1-ce.0", "17.1-ce.1", ["17.1-ce.1", ""]),
            ("1.2-slim-20260101", "1.2-slim-20260202", ["1.2-slim-20260202", ""]),
            ("1.2-alpine3.20", "1.3-alpine3.20 1.3-alpine3.21", ["1.3-alpine3.20", ""]),
            ("1.2-alpine3.20", "1.3-alpine3.20 1.4-alpine3.21", ["1.4-alpine3.21", ""]),
        ] {
            assert_eq!(newest(tag, list), expected, "{tag}");
        }
    }

    #[test]
    fn a_date_is_no_successor_of_a_version() {
        for (tag, list, expected) in [
            ("3", "4 20261224 261224", ["", "4"]),
            ("10", "2026122805 2026", ["", ""]),
            ("0.23.0", "20260224.0.42919 2026.12.16 0.23.20261224 0.23.1", ["0.23.1", ""]),
            ("2025.11.1", "2026.02.0 20261224.0.1", ["", "2026.02.0"]),
            ("20260101", "20260202", ["", "20260202"]),
            ("1999", "2026", ["", "2026"]),
        ] {
            assert_eq!(newest(tag, list), expected, "{tag}");
        }
    }

    #[test]
    fn a_tag_without_a_number_is_not_comparable() {
        for tag in
            ["latest", "stable-alpine", "a1b2c3d", "sha-1a2b3c4", "sha-1234567", "main-0a1b2c3d"]
        {
            assert!(Successors::of(tag).is_none(), "{tag}");
        }
    }

    #[test]
    fn a_long_list_leaves_only_its_newest_tags() {
        let mut found = Successors::of("1.0").unwrap();
        (0..1000).for_each(|n| found.consider(&format!("1.{}", n * 7 % 1000)));
        assert!(found.is_listed && found.within_major.is_cut);
        assert!(found.within_major.newest_first().eq((950..1000).rev().map(|n| format!("1.{n}"))));
    }

    #[test]
    fn real_bumps_are_offered_and_their_reverses_are_not() {
        let all = include_str!("../../../tests/golden/tag-bumps.tsv").lines().skip(1);
        let bumps = Vec::from_iter(all.filter_map(|it| it.split_once('\t')?.1.split_once('\t')));
        let offers = |from, to| Successors::of(from).is_some() && newest(from, to) != ["", ""];
        let offered = Vec::from_iter(bumps.iter().filter(|(from, to)| offers(from, to)));
        assert!(offered.len() * 100 >= bumps.len() * 94, "{} of {}", offered.len(), bumps.len());
        assert!(offered.iter().all(|(from, to)| !offers(to, from)));
        assert!(!offers("4.0.17.2952-ls311", "5.14-2.0.0.5344-ls15"));
    }
}
