//! The examples of each parser, one per file in `tests/fuzz/corpus`: output of the real tools, or
//! failures found by fuzzing.

use std::fs;
use std::path::{Path, PathBuf};

/// An input that every fuzz run includes.
pub(super) struct Example {
    /// Its file.
    pub path: PathBuf,
    /// Its content, expanded if the file ends in `.grown`.
    pub input: Vec<u8>,
}

/// Where the examples of a parser are.
pub(super) fn folder(parser: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fuzz/corpus").join(parser)
}

/// All examples of a parser, in the order of their names.
pub(super) fn examples(parser: &str) -> Vec<Example> {
    let folder = folder(parser);
    let files = fs::read_dir(&folder).unwrap_or_else(|cause| panic!("{folder:?}: {cause}"));
    let mut paths: Vec<PathBuf> = files.map(|file| file.unwrap().path()).collect();
    paths.sort();
    let example = |path: PathBuf| {
        let content = fs::read(&path).unwrap();
        let input = match path.extension().is_some_and(|ext| ext == "grown") {
            true => grown(&String::from_utf8(content).unwrap()),
            false => content,
        };
        Example { path, input }
    };
    paths.into_iter().map(example).collect()
}

/// Expands the compact form of a long example: a count on the first line, then a text. The part
/// between ⟦ and ⟧ is repeated that often, with its index in place of №.
fn grown(text: &str) -> Vec<u8> {
    let parts = || {
        let (count, text) = text.split_once('\n')?;
        let (before, rest) = text.split_once('⟦')?;
        let (piece, after) = rest.split_once('⟧')?;
        Some((count.parse::<usize>().ok()?, before, piece, after))
    };
    let (count, before, piece, after) = parts().expect("a number, and a text with ⟦ and ⟧");
    let pieces = (0..count).map(|number| piece.replace('№', &number.to_string()));
    [before, &pieces.collect::<String>(), after].concat().into_bytes()
}

#[test]
fn a_compact_example_is_expanded() {
    assert_eq!(grown("3\n[⟦\"a№\",⟧0]\n"), b"[\"a0\",\"a1\",\"a2\",0]\n");
}
