//! Limits the number of files over which the methods of a type are spread.

use std::collections::{BTreeMap, BTreeSet};

use super::{module_of, product, sources};

/// The most files that may add methods to one type.
const IMPL_FILES_MAX: usize = 3;

/// A file of the product, without its tests.
struct Source {
    path: String,
    layer: String,
    text: String,
}

#[test]
fn the_methods_of_a_type_are_in_at_most_three_files() {
    let all = product_sources();
    let mut files: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for Source { path, layer, text } in &all {
        for name in text.lines().filter_map(implemented_type) {
            files.entry((layer, name)).or_default().insert(path);
        }
    }
    files.retain(|_, paths| paths.len() > IMPL_FILES_MAX);
    assert!(files.is_empty(), "split these types, or write functions: {files:#?}");
}

#[test]
fn only_inherent_impls_are_counted() {
    assert_eq!(implemented_type("impl<'a> Plan<'a> {"), Some("Plan"));
    assert_eq!(implemented_type("impl Deref for Plan<'_> {"), None);
}

fn product_sources() -> Vec<Source> {
    let mut found = Vec::new();
    for (path, text) in sources("src") {
        let relative = path.strip_prefix(env!("CARGO_MANIFEST_DIR")).expect("in the project");
        let of_tests = ["tests", "tests.rs"];
        if !relative.iter().any(|part| of_tests.iter().any(|name| part == *name)) {
            let (layer, text) = (module_of(&path), product(&text).to_owned());
            found.push(Source { path: relative.display().to_string(), layer, text });
        }
    }
    found
}

fn first_word(text: &str) -> &str {
    text.split(|c: char| !c.is_alphanumeric()).next().unwrap_or_default()
}

fn implemented_type(line: &str) -> Option<&str> {
    let rest = line.strip_prefix("impl").filter(|rest| !rest.contains(" for "))?;
    let name = if rest.starts_with('<') { rest.split_once("> ")?.1 } else { rest.trim_start() };
    Some(first_word(name))
}
