//! Mutates real examples into new inputs, deterministically for a seed.

use std::collections::BTreeSet;
use std::ops::Range;

use renew_test_kit::random::Random;

/// Numbers at the limits of their types, and strings that only look like numbers.
const NUMBERS: &[&str] = &[
    "0",
    "-0",
    "1",
    "-1",
    "+1",
    "007",
    "59",
    "60",
    "127",
    "128",
    "255",
    "256",
    "4095",
    "4096",
    "32768",
    "65535",
    "65536",
    "2147483647",
    "2147483648",
    "-2147483649",
    "4294967295",
    "4294967296",
    "9007199254740993",
    "9223372036854775807",
    "-9223372036854775808",
    "9223372036854775808",
    "18446744073709551615",
    "18446744073709551616",
    "340282366920938463463374607431768211456",
    "0.1",
    "1.",
    "1e9",
    "1e-999",
    "1e999",
    "0x10",
    "NaN",
];

/// Characters and sequences that are special to some parser.
const WORDS: &[&str] = &[
    "\0",
    "\n",
    "\n\n",
    "\r",
    "\r\n",
    "\r\n\r\n",
    "\t",
    " ",
    "\u{b}",
    "\u{1b}[2J",
    "\u{85}",
    "\u{a0}",
    "\u{202e}",
    "\u{2028}",
    "\u{feff}",
    "\u{10ffff}",
    "İ",
    "ß",
    "٣",
    "..",
    "../",
    "/",
    "//",
    "/../",
    "./",
    "~",
    ".git",
    "\\",
    "\\\\",
    "\\u0000",
    "\\ud800",
    "\"",
    "'",
    "`",
    "$",
    "$$",
    "${",
    "}",
    "{",
    "{}",
    "[",
    "]",
    "[]",
    "(",
    ")",
    "<",
    ">",
    ",",
    ";",
    ":",
    "::",
    "://",
    "=",
    "==",
    "#",
    " #",
    "%",
    "%00",
    "%2f",
    "%s",
    "&",
    "|",
    "*",
    "**",
    "?",
    "@",
    "-",
    "--",
    "_",
    "null",
    "true",
    "localhost",
    "127.0.0.1",
    "[::1]",
];

/// Opening and closing delimiters. Some have no closing one.
const PAIRS: &[(&str, &str)] = &[
    ("[", "]"),
    ("{\"a\":", "}"),
    ("{", "}"),
    ("(", ")"),
    ("\"", "\""),
    ("${A:-", "}"),
    ("${A", "}"),
    ("${", ""),
    ("$A", ""),
    ("../", ""),
    ("a/", ""),
    ("-", ""),
];

/// How deep such pairs are nested.
const DEPTHS: &[usize] = &[1, 2, 31, 33, 129, 1_000, 50_000];

/// Limits the tokens that are taken from the examples.
const TOKENS_MAX: usize = 2_000;

/// Longer examples are run but not mutated.
const EXAMPLE_BYTES_MAX: usize = 32 << 10;

/// A kind of mutation.
type Change = fn(&mut Generator, &mut Vec<u8>);

const CHANGES: &[Change] = &[
    Generator::flip,
    Generator::flip,
    Generator::cut,
    Generator::cut,
    Generator::repeat,
    Generator::splice,
    Generator::number,
    Generator::number,
    Generator::word,
    Generator::word,
    Generator::word,
    Generator::swap,
    Generator::nest,
    Generator::grow,
];

/// Makes inputs for one parser.
pub(super) struct Generator {
    random: Random,
    examples: Vec<Vec<u8>>,
    words: Vec<Vec<u8>>,
    bytes_max: usize,
}

impl Generator {
    /// A generator that changes these examples. No input of it is longer than `bytes_max`.
    pub(super) fn new(
        seed: u64,
        examples: impl Iterator<Item = Vec<u8>>,
        words: &[&str],
        bytes_max: usize,
    ) -> Generator {
        let mut examples: Vec<Vec<u8>> =
            examples.filter(|example| example.len() <= EXAMPLE_BYTES_MAX).collect();
        examples.push(Vec::new());
        let of_examples = examples.iter().flat_map(|text| {
            let all = tokens(text).into_iter();
            all.map(|token| text[token].to_vec())
        });
        let distinct: BTreeSet<Vec<u8>> = of_examples.collect();
        let known = WORDS.iter().chain(words).map(|word| word.as_bytes().to_vec());
        let words = known.chain([b"\xff".to_vec()]).chain(distinct.into_iter().take(TOKENS_MAX));
        Generator { random: Random::new(seed), words: words.collect(), examples, bytes_max }
    }

    /// The next input: an example with a few changes.
    pub(super) fn next(&mut self) -> Vec<u8> {
        let mut input = self.example();
        for _ in 0..=self.below(4) {
            let change = *self.random.pick(CHANGES);
            change(self, &mut input);
            input.truncate(self.bytes_max);
        }
        input
    }

    /// A number below another one; 0 below 0.
    fn below(&mut self, limit: usize) -> usize {
        usize::try_from(self.random.below(limit.max(1) as u64)).unwrap()
    }

    fn example(&mut self) -> Vec<u8> {
        let number = self.below(self.examples.len());
        self.examples[number].clone()
    }

    /// Some part of an input, short ones more often than long ones.
    fn part(&mut self, input: &[u8]) -> Range<usize> {
        let start = self.below(input.len() + 1);
        let longest = (input.len() - start) >> self.below(8);
        start..start + self.below(longest + 1)
    }

    /// The place of some token; an empty one at the end if there is none.
    fn token(&mut self, input: &[u8]) -> Range<usize> {
        let all = tokens(input);
        let number = self.below(all.len());
        all.get(number).cloned().unwrap_or(input.len()..input.len())
    }

    fn flip(&mut self, input: &mut Vec<u8>) {
        let (at, bit) = (self.below(input.len()), self.below(8));
        match input.get_mut(at) {
            Some(byte) => *byte ^= 1 << bit,
            None => input.push(1 << bit),
        }
    }

    fn cut(&mut self, input: &mut Vec<u8>) {
        let part = self.part(input);
        input.drain(part);
    }

    fn repeat(&mut self, input: &mut Vec<u8>) {
        let part = self.part(input);
        let copies = input[part.clone()].repeat(1 + self.below(7));
        input.splice(part.end..part.end, copies);
    }

    /// Puts a part of another example in the place of a part.
    fn splice(&mut self, input: &mut Vec<u8>) {
        let other = self.example();
        let (part, with) = (self.part(input), self.part(&other));
        input.splice(part, other[with].iter().copied());
    }

    fn number(&mut self, input: &mut Vec<u8>) {
        let digits: Vec<Range<usize>> = runs(input, u8::is_ascii_digit);
        let number = self.below(digits.len());
        let place = digits.get(number).cloned().unwrap_or(0..0);
        let other = *self.random.pick(NUMBERS);
        input.splice(place, other.bytes());
    }

    /// Puts a word in the place of a token, or before it.
    fn word(&mut self, input: &mut Vec<u8>) {
        let mut place = self.token(input);
        if self.below(2) == 0 {
            place.end = place.start;
        }
        let number = self.below(self.words.len());
        input.splice(place, self.words[number].iter().copied());
    }

    fn swap(&mut self, input: &mut Vec<u8>) {
        let (one, other) = (self.token(input), self.token(input));
        let (first, last) = if one.start <= other.start { (one, other) } else { (other, one) };
        if first.end <= last.start {
            let texts = (input[first.clone()].to_vec(), input[last.clone()].to_vec());
            input.splice(last, texts.0);
            input.splice(first, texts.1);
        }
    }

    /// Puts a value into many brackets, which may stay open.
    fn nest(&mut self, input: &mut Vec<u8>) {
        let start = self.token(input).start;
        let value = start..value_end(input, start);
        let (open, close) = *self.random.pick(PAIRS);
        let pairs_max = self.bytes_max.saturating_sub(input.len()) / (open.len() + close.len());
        let depth = pairs_max.min(*self.random.pick(DEPTHS));
        let closers = if self.below(4) == 0 { 0 } else { depth };
        input.splice(value.end..value.end, close.repeat(closers).into_bytes());
        input.splice(value.start..value.start, open.repeat(depth).into_bytes());
    }

    /// Makes very many of something, each with a number of its own: a member or an item of a list, a line, a
    /// record, a word.
    fn grow(&mut self, input: &mut Vec<u8>) {
        let token = self.token(input);
        let between = *self.random.pick(&[",", ",", "\n", "\0", " ", ""]);
        let piece = match between {
            "," => token.start..member_end(input, token.start),
            "\n" | "\0" => record(input, &token, between.as_bytes()[0]),
            _ => token,
        };
        let piece_text = input[piece.clone()].to_vec();
        let words = runs(&piece_text, u8::is_ascii_alphanumeric);
        let number = self.below(words.len());
        let place = words.get(number).map_or(piece_text.len(), |word| word.end);
        let length = (self.bytes_max >> self.below(12)).saturating_sub(input.len());
        let mut grown = Vec::new();
        for count in 0.. {
            if grown.len() >= length {
                break;
            }
            grown.extend_from_slice(&piece_text[..place]);
            grown.extend_from_slice(count.to_string().as_bytes());
            grown.extend_from_slice(&piece_text[place..]);
            grown.extend_from_slice(between.as_bytes());
        }
        input.splice(piece.start..piece.start, grown);
    }
}

/// The ranges of all runs of bytes of one kind.
fn runs(input: &[u8], kind: impl Fn(&u8) -> bool) -> Vec<Range<usize>> {
    let mut found: Vec<Range<usize>> = Vec::new();
    for (at, _) in input.iter().enumerate().filter(|(_, byte)| kind(byte)) {
        match found.last_mut() {
            Some(last) if last.end == at => last.end += 1,
            _ => found.push(at..at + 1),
        }
    }
    found
}

/// The ranges of all tokens: words, quoted strings and punctuation, without the blanks.
fn tokens(input: &[u8]) -> Vec<Range<usize>> {
    let mut found = Vec::new();
    let mut at = 0;
    while let Some(byte) = input.get(at) {
        let end = token_end(input, at);
        if !byte.is_ascii_whitespace() {
            found.push(at..end);
        }
        at = end;
    }
    found
}

fn token_end(input: &[u8], at: usize) -> usize {
    let is_of_word = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_' || *byte > 127;
    let rest = &input[at..];
    let length = match rest.first() {
        Some(b'"') => text_length(rest),
        Some(byte) if is_of_word(byte) => rest.iter().take_while(|byte| is_of_word(byte)).count(),
        Some(_) => 1,
        None => 0,
    };
    at + length
}

/// How long a text in quotes is, both quotes included; 1 if it has no end in its line.
fn text_length(rest: &[u8]) -> usize {
    let mut escaped = false;
    for (at, byte) in rest.iter().enumerate().skip(1) {
        match byte {
            b'\n' => return 1,
            b'"' if !escaped => return at + 1,
            _ => escaped = *byte == b'\\' && !escaped,
        }
    }
    1
}

/// The end of the value that starts at an offset: after its closing bracket, or after its token.
fn value_end(input: &[u8], start: usize) -> usize {
    let mut open = 0_usize;
    let mut at = start;
    while let Some(byte) = input.get(at) {
        match byte {
            b'{' | b'[' | b'(' => open += 1,
            b'}' | b']' | b')' => open = open.saturating_sub(1),
            _ => {}
        }
        at = token_end(input, at);
        if open == 0 {
            return at;
        }
    }
    input.len()
}

/// The end of the object member that starts at an offset, if any: key, colon and value.
fn member_end(input: &[u8], start: usize) -> usize {
    let is_blank = |at: &usize| input.get(*at).is_some_and(u8::is_ascii_whitespace);
    let past_blanks = |from: usize| (from..).find(|at| !is_blank(at)).unwrap_or(from);
    let end = value_end(input, start);
    let colon = past_blanks(end);
    match (input.get(start), input.get(colon)) {
        (Some(b'"'), Some(b':')) => value_end(input, past_blanks(colon + 1)),
        _ => end,
    }
}

/// The record around a token, without its end.
fn record(input: &[u8], token: &Range<usize>, end: u8) -> Range<usize> {
    let is_end = |byte: &u8| *byte == end;
    let start = input[..token.start].iter().rposition(is_end).map_or(0, |at| at + 1);
    let length = input[token.start..].iter().position(is_end);
    start..length.map_or(input.len(), |length| token.start + length)
}

#[test]
fn the_same_seed_makes_the_same_inputs() {
    let examples = || [br#"{"a": [1, "b c"]}"#.to_vec()].into_iter();
    let made = |seed| {
        let mut generator = Generator::new(seed, examples(), &["word"], 1 << 12);
        (0..500).map(|_| generator.next()).collect::<Vec<_>>()
    };
    let inputs = made(7);
    assert_eq!(made(7), inputs);
    assert_ne!(made(8), inputs);
    assert!(inputs.iter().all(|input| input.len() <= 1 << 12));
    assert!(inputs.iter().any(|input| input.len() == 1 << 12), "some are as long as may be");
    let is_json = |input: &&Vec<u8>| serde_json::from_slice::<serde_json::Value>(input).is_ok();
    assert!(inputs.iter().filter(is_json).count() > 50, "many are still what they were");
}

#[test]
fn values_are_found_as_a_whole() {
    let text = br#"{"a": [1, "]"], "b": 2}"#;
    assert_eq!(member_end(text, 1), 14);
    assert_eq!(value_end(text, 0), text.len());
    assert_eq!(value_end(text, 7), 8);
    assert_eq!(record(b"a\nbc d\ne", &(5..6), b'\n'), 2..6);
}
