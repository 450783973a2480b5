//! Plays everything that reads what a stranger wrote: real examples, changed in ways that nobody expects.
//! The parsers are private, so this is a part of the library's own tests; it never ships.

mod corpus;
mod generator;
mod parsers;
mod player;
#[path = "../local/schedule/random.rs"]
#[allow(dead_code, reason = "shared with the schedule tests, which use all of it")]
mod random;
mod worker;

use std::borrow::Cow;
use std::collections::hash_map::DefaultHasher;
use std::fmt::{Debug, Write};
use std::hash::Hasher;
use std::path::PathBuf;

/// Something that reads what a stranger wrote.
pub(crate) struct Parser {
    /// Its name, and that of its folder in `tests/fuzz/corpus`.
    pub name: &'static str,
    /// The files of `src` that it plays.
    pub sources: &'static [&'static str],
    /// Words that mean something to it, beside those of the examples.
    pub words: &'static [&'static str],
    /// How many microseconds of an unoptimised build a byte may cost: ten times what it does.
    pub pace_us: u32,
    /// Reads an input, and panics if what comes out breaks a promise. Gives what [`seen`] makes of it, or
    /// nothing for an input that is refused.
    pub read: fn(&[u8]) -> Option<u64>,
}

/// A hash of everything in a value: the same input has to give the same one each time.
pub(crate) fn seen(value: &impl Debug) -> Option<u64> {
    struct Hashed(DefaultHasher);
    impl Write for Hashed {
        fn write_str(&mut self, text: &str) -> std::fmt::Result {
            self.0.write(text.as_bytes());
            Ok(())
        }
    }
    let mut hashed = Hashed(DefaultHasher::new());
    write!(hashed, "{value:?}").unwrap();
    Some(hashed.0.finish())
}

/// An input as most parsers get it.
pub(crate) fn text(input: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(input)
}

/// A folder for parsers that read files. Whoever started this process removes it.
pub(crate) fn folder() -> PathBuf {
    worker::folder().join("files")
}
