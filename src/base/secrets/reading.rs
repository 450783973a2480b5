//! Search and masking of values in a text, however they are quoted: literally, with the escapes of
//! Go, JSON and shells, percent-encoded (RFC 3986), escaped for HTML, or in base64.

use std::collections::BTreeMap;
use std::ops::Range;

use super::entities;

/// The replacement for hidden text.
const HIDDEN: &str = "***";
/// The most decodings of one text. It bounds nested quoting.
const READINGS_MAX: usize = 12;
/// A longer text gets fewer decodings, since each is a copy.
const SHORT_BYTES_MAX: usize = 64 << 10;
const READINGS_OF_LONG_MAX: usize = 4;
/// A shorter fragment reveals nothing about its value.
const PIECE_CHARS_MIN: usize = 4;
/// A shorter value is found only where it stands alone.
const CHARS_MIN: usize = 4;
/// The same limit for a value of only letters or only digits, which may occur inside any word.
const WORD_CHARS_MIN: usize = 8;
/// The length of [`CHARS_MIN`] bytes in base64.
const BASE64_CHARS_MIN: usize = 6;

/// One decoding of a text.
#[derive(Default, PartialEq, Eq)]
struct Reading {
    bytes: Vec<u8>,
    /// The offset of each byte in the original text, followed by the length of that text.
    offsets: Vec<usize>,
}

/// The value of an escape sequence.
enum Meaning {
    Byte(u8),
    Char(char),
}

/// Decodes the escape sequence at the start of the bytes, and returns its value and length.
type Code = fn(&[u8]) -> Option<(Meaning, usize)>;

/// Returns the text itself, followed by its decodings.
pub(super) fn texts(text: &str) -> Vec<String> {
    readings(text)
        .iter()
        .map(|reading| String::from_utf8_lossy(&reading.bytes).into_owned())
        .collect()
}

/// Returns the ranges of the `values` in any encoding, and of the fragments of `splittable` ones that are not
/// ordinary.
pub(super) fn places(
    text: &str,
    values: &[&str],
    splittable: &[&str],
    is_ordinary: &dyn Fn(&str) -> bool,
) -> Vec<Range<usize>> {
    let (mut places, index) = (Vec::new(), Index::of(values));
    for reading in readings(text) {
        reading.find(&index, &mut places);
        reading.find_pieces(splittable, is_ordinary, &mut places);
    }
    find_base64(text, &index, &mut places);
    places
}

/// Values by their first two bytes, so that one pass over a text finds them all.
struct Index<'v>(BTreeMap<u16, Vec<&'v str>>);

impl<'v> Index<'v> {
    fn of(values: &[&'v str]) -> Index<'v> {
        let mut index = BTreeMap::<_, Vec<_>>::new();
        for value in values {
            if let Some(start) = value.as_bytes().first_chunk() {
                index.entry(u16::from_be_bytes(*start)).or_default().push(*value);
            }
        }
        Index(index)
    }

    /// Lists the values that occur in the bytes, each with its offset.
    fn matches(&self, bytes: &[u8]) -> Vec<(usize, &'v str)> {
        let mut matches = Vec::new();
        for (at, start) in bytes.array_windows().enumerate() {
            let Some(candidates) = self.0.get(&u16::from_be_bytes(*start)) else { continue };
            let found = candidates.iter().filter(|value| bytes[at..].starts_with(value.as_bytes()));
            matches.extend(found.map(|value| (at, *value)));
        }
        matches
    }
}

/// Replaces the ranges by `***`. Ranges that touch or overlap are replaced together.
pub(super) fn cover(text: &str, mut places: Vec<Range<usize>>) -> String {
    places.sort_by_key(|place| place.start);
    let (mut shown, mut end) = (String::with_capacity(text.len()), None);
    for place in places {
        if end.is_none_or(|end| place.start > end) {
            shown.push_str(text.get(end.unwrap_or(0)..place.start).unwrap_or_default());
            shown.push_str(HIDDEN);
        }
        end = end.max(Some(place.end));
    }
    shown.push_str(text.get(end.unwrap_or(0)..).unwrap_or_default());
    shown
}

fn readings(text: &str) -> Vec<Reading> {
    let mut all =
        vec![Reading { bytes: text.as_bytes().to_vec(), offsets: (0..=text.len()).collect() }];
    let most = if text.len() > SHORT_BYTES_MAX { READINGS_OF_LONG_MAX } else { READINGS_MAX };
    let mut at = 0;
    while at < all.len() && all.len() < most {
        let more = [
            all[at].decoded(b"\\$", escape),
            all[at].decoded(b"%+", percent),
            all[at].decoded(b"&", entity),
        ];
        for next in more.into_iter().flatten() {
            if !all.contains(&next) {
                all.push(next);
            }
        }
        at += 1;
    }
    all
}

impl Reading {
    /// Decodes the sequences that start with a byte of `begins`. Returns `None` if there are none.
    fn decoded(&self, begins: &[u8], code: Code) -> Option<Reading> {
        if !self.bytes.iter().any(|byte| begins.contains(byte)) {
            return None;
        }
        let (mut next, mut at, mut is_other) = (Reading::default(), 0, false);
        while let Some(byte) = self.bytes.get(at) {
            let found = if begins.contains(byte) { code(&self.bytes[at..]) } else { None };
            is_other |= found.is_some();
            let (meaning, length) = found.unwrap_or((Meaning::Byte(*byte), 1));
            match meaning {
                Meaning::Byte(byte) => next.push(&[byte], self.offsets[at]),
                Meaning::Char(c) => {
                    next.push(c.encode_utf8(&mut [0; 4]).as_bytes(), self.offsets[at]);
                }
            }
            at += length;
        }
        next.offsets.extend(self.offsets.last());
        is_other.then_some(next)
    }

    fn push(&mut self, bytes: &[u8], offset: usize) {
        self.bytes.extend_from_slice(bytes);
        self.offsets.extend(bytes.iter().map(|_| offset));
    }

    /// Maps a range of decoded bytes to the original text, extended to whole sequences.
    fn place(&self, bytes: Range<usize>) -> Range<usize> {
        let last = self.offsets[bytes.end - 1];
        let next = self.offsets[bytes.end..].iter().find(|offset| **offset > last);
        self.offsets[bytes.start]..next.copied().unwrap_or(last)
    }

    fn find(&self, index: &Index<'_>, places: &mut Vec<Range<usize>>) {
        for (start, value) in index.matches(&self.bytes) {
            let end = start + value.len();
            if !must_stand_alone(value) || self.stands_alone(start..end) {
                places.push(self.place(start..end));
            }
        }
    }

    /// Returns true if the range has a word boundary at both ends.
    fn stands_alone(&self, bytes: Range<usize>) -> bool {
        let before = bytes.start.checked_sub(1).and_then(|at| self.bytes.get(at));
        !before.copied().is_some_and(is_word_byte)
            && !self.bytes.get(bytes.end).copied().is_some_and(is_word_byte)
    }

    /// Finds fragments of values. Compose and the engine split a value at colons, dashes and the
    /// like, and quote one fragment in their error.
    fn find_pieces(
        &self,
        values: &[&str],
        is_ordinary: &dyn Fn(&str) -> bool,
        places: &mut Vec<Range<usize>>,
    ) {
        let mut next = 0;
        for piece in self.bytes.split(|byte| is_separator(*byte)) {
            let start = next;
            next += piece.len() + 1;
            let Ok(piece) = std::str::from_utf8(piece) else { continue };
            // Surrounding punctuation is not part of the fragment.
            let is_edge = |c: char| !c.is_alphanumeric();
            let rest = piece.trim_start_matches(is_edge);
            let (start, piece) = (start + piece.len() - rest.len(), rest.trim_end_matches(is_edge));
            if piece.chars().count() >= PIECE_CHARS_MIN
                && !is_ordinary(piece)
                && values.iter().any(|value| value.len() > piece.len() && value.contains(piece))
            {
                places.push(self.place(start..start + piece.len()));
            }
        }
    }
}

fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || !byte.is_ascii()
}

fn is_separator(byte: u8) -> bool {
    byte.is_ascii() && !byte.is_ascii_alphanumeric() && !b"-_.+~!*#^".contains(&byte)
}

/// Returns true if a value is so short, or so much like a word, that it would match everywhere.
fn must_stand_alone(value: &str) -> bool {
    let is_word =
        value.chars().all(char::is_alphabetic) || value.bytes().all(|b| b.is_ascii_digit());
    value.chars().count() < if is_word { WORD_CHARS_MIN } else { CHARS_MIN }
}

/// Finds words that contain a value in either base64 alphabet (RFC 4648), such as `Basic` and
/// `X-Registry-Auth` headers. The encoded part may begin at any offset of a word.
fn find_base64(text: &str, index: &Index<'_>, places: &mut Vec<Range<usize>>) {
    let mut next = 0;
    for word in text.as_bytes().split(|byte| !is_base64(*byte)) {
        let start = next;
        next += word.len() + 1;
        // An all-lowercase word is prose.
        let is_mixed = word.iter().any(|byte| !byte.is_ascii_lowercase());
        if word.len() >= BASE64_CHARS_MIN
            && is_mixed
            && (0..4).any(|skipped| contains_any(&from_base64(&word[skipped..]), index))
        {
            let padding =
                text[start + word.len()..].bytes().take_while(|byte| *byte == b'=').count();
            places.push(start..start + word.len() + padding);
        }
    }
}

fn contains_any(bytes: &[u8], index: &Index<'_>) -> bool {
    index.matches(bytes).iter().any(|(_, value)| value.len() >= CHARS_MIN)
}

fn is_base64(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"+/-_".contains(&byte)
}

fn from_base64(word: &[u8]) -> Vec<u8> {
    let (mut bytes, mut bits, mut n_bits) = (Vec::with_capacity(word.len()), 0_u32, 0);
    for letter in word {
        let six = match letter {
            b'A'..=b'Z' => letter - b'A',
            b'a'..=b'z' => letter - b'a' + 26,
            b'0'..=b'9' => letter - b'0' + 52,
            b'+' | b'-' => 62,
            _ => 63,
        };
        (bits, n_bits) = ((bits << 6) | u32::from(six), n_bits + 6);
        if n_bits >= 8 {
            n_bits -= 8;
            bytes.push((bits >> n_bits).to_le_bytes()[0]);
        }
    }
    bytes
}

/// Decodes an escape of Go's `%q`, JSON, env files or shells, or a `$` that compose has doubled.
fn escape(text: &[u8]) -> Option<(Meaning, usize)> {
    let byte = |byte: u8| Some((Meaning::Byte(byte), 2));
    match *text.get(1)? {
        c if text.first() == Some(&b'$') => byte(c).filter(|_| c == b'$'),
        b'a' => byte(7),
        b'b' => byte(8),
        b't' => byte(b'\t'),
        b'n' => byte(b'\n'),
        b'v' => byte(11),
        b'f' => byte(12),
        b'r' => byte(b'\r'),
        c @ (b'\\' | b'"' | b'\'' | b'/' | b'$' | b'`') => byte(c),
        // Go quotes invalid durations byte by byte (`quote` in time/format.go).
        b'x' => Some((Meaning::Byte(u8::try_from(number(text, 2..4, 16)?).ok()?), 4)),
        b'0'..=b'3' => Some((Meaning::Byte(u8::try_from(number(text, 1..4, 8)?).ok()?), 4)),
        b'u' => unicode(text),
        b'U' => Some((Meaning::Char(char::from_u32(number(text, 2..10, 16)?)?), 10)),
        _ => None,
    }
}

/// Decodes `\u00fc`, or a surrogate pair (RFC 8259, section 7).
fn unicode(text: &[u8]) -> Option<(Meaning, usize)> {
    let first = number(text, 2..6, 16)?;
    if let Some(c) = char::from_u32(first) {
        return Some((Meaning::Char(c), 6));
    }
    let second = number(text, 8..12, 16).filter(|_| text.get(6..8) == Some(b"\\u"))?;
    let halves = [first, second].map(|half| u16::try_from(half).unwrap_or_default());
    Some((Meaning::Char(char::decode_utf16(halves).next()?.ok()?), 12))
}

/// Decodes `%2F`, or the `+` that means a space in a query.
fn percent(text: &[u8]) -> Option<(Meaning, usize)> {
    match text.first()? {
        b'+' => Some((Meaning::Byte(b' '), 1)),
        _ => Some((Meaning::Byte(u8::try_from(number(text, 1..3, 16)?).ok()?), 3)),
    }
}

/// Decodes `&amp;` and the like.
fn entity(text: &[u8]) -> Option<(Meaning, usize)> {
    entities::decode(text).map(|(character, length)| (Meaning::Char(character), length))
}

fn number(text: &[u8], digits: Range<usize>, radix: u32) -> Option<u32> {
    let digits = std::str::from_utf8(text.get(digits)?).ok()?;
    // `from_str_radix` would accept a sign.
    let is_number = digits.bytes().all(|digit| digit.is_ascii_alphanumeric());
    u32::from_str_radix(digits, radix).ok().filter(|_| is_number)
}
