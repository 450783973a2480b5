//! A mutation fuzzer for every parser of untrusted input, seeded with real examples.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::print_stdout,
    clippy::disallowed_methods,
    reason = "tests use files, processes and clocks directly, and fail by panicking"
)]

mod corpus;
mod generator;
mod parsers;
mod runner;
mod worker;

use std::borrow::Cow;
use std::collections::hash_map::DefaultHasher;
use std::fmt::{Debug, Write};
use std::hash::Hasher;
use std::path::PathBuf;

/// A fuzz target: a parser of untrusted input.
pub(crate) struct Parser {
    /// Its name, and that of its folder in `tests/fuzz/corpus`.
    pub name: &'static str,
    /// The files below `src` that it covers.
    pub sources: &'static [&'static str],
    /// Its dictionary of tokens, in addition to those in the examples.
    pub words: &'static [&'static str],
    /// The time limit per byte in an unoptimised build, in microseconds: ten times the measured
    /// cost.
    pub pace_us: u32,
    /// Parses an input, and panics if the result violates an invariant. Returns [`seen`] of the
    /// result, or `None` if the input is rejected.
    pub read: fn(&[u8]) -> Option<u64>,
}

/// Hashes a parsed value, to check that the same input always gives the same result.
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

/// Converts an input to text, lossily.
pub(crate) fn text(input: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(input)
}

/// A folder for parsers that read files. The parent process removes it.
pub(crate) fn folder() -> PathBuf {
    worker::folder().join("files")
}
