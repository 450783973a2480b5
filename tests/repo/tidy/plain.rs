//! The rules of docs/style.md that can be counted: names of types, doc comments, named closures, and
//! the files over which the methods of a type are spread.

use std::collections::{BTreeMap, BTreeSet};

use super::{complain, module_of, product, sources};

/// First words of a doc comment that has no subject.
const HEADLESS: &[&str] = &[
    "What", "Whatever", "Who", "Whoever", "Whom", "Whose", "Whether", "Which", "Where", "When",
    "Why", "That", "How",
];

/// Named closures per 1,000 lines of code must stay below this.
const CLOSURES_PER_KLOC: usize = 4;

/// The most files that may add methods to one type.
const IMPL_FILES_MAX: usize = 3;

/// A file of the product, without its tests.
struct Source {
    path: String,
    layer: String,
    text: String,
}

#[test]
fn no_two_public_types_share_a_name() {
    let mut seen = BTreeMap::new();
    let mut problems = Vec::new();
    for Source { path, text, .. } in &product_sources() {
        for name in text.lines().filter_map(public_type) {
            if let Some(other) = seen.insert(name.to_owned(), path.clone()) {
                problems.push(format!("{path}: {name} is also in {other}; name one more exactly"));
            }
        }
    }
    complain(&problems);
}

#[test]
fn the_methods_of_a_type_stay_together() {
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
fn doc_comments_begin_with_a_noun_or_a_verb() {
    let mut problems = Vec::new();
    for Source { path, text, .. } in product_sources() {
        for line in headless_docs(&text) {
            problems.push(format!("{path}:{line}: begin with a noun or a verb"));
        }
    }
    complain(&problems);
}

#[test]
fn named_closures_are_rare() {
    let (mut closures, mut lines, mut problems) = (0, 0, Vec::new());
    for Source { path, text, .. } in product_sources() {
        lines +=
            text.lines().map(str::trim).filter(|l| !l.is_empty() && !l.starts_with("//")).count();
        for (line, count) in closures_by_function(&text) {
            closures += count;
            if count > 1 {
                problems.push(format!(
                    "{path}:{line}: {count} named closures; write a loop or a function"
                ));
            }
        }
    }
    complain(&problems);
    assert!(closures * 1000 < CLOSURES_PER_KLOC * lines, "{closures} closures in {lines} lines");
}

#[test]
fn the_rules_find_their_examples() {
    assert_eq!(public_type("pub(super) struct Plan<'a> {"), Some("Plan"));
    assert_eq!(public_type("struct Private;"), None);
    assert_eq!(implemented_type("impl<'a> Plan<'a> {"), Some("Plan"));
    assert_eq!(implemented_type("impl Deref for Plan<'_> {"), None);
    assert_eq!(headless_docs("/// A name.\n/// When empty, none.\na: A,\n/// What is.\n"), [4]);
    let two = "fn f() {\nlet a = |x| x;\nlet b =\nmove || 1;\nlet c = a || b;\n}\nfn g() {}";
    assert_eq!(closures_by_function(two), [(1, 2), (7, 0)]);
}

fn product_sources() -> Vec<Source> {
    let mut found = Vec::new();
    for (path, text) in sources("src") {
        let relative = path.strip_prefix(env!("CARGO_MANIFEST_DIR")).expect("in the project");
        let of_tests = ["tests", "tests.rs", "fuzz.rs", "fake.rs"];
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

fn public_type(line: &str) -> Option<&str> {
    let mut words = line.strip_prefix("pub")?.split(' ');
    words.find(|word| ["struct", "enum", "trait", "type"].contains(word))?;
    words.next().map(first_word)
}

fn implemented_type(line: &str) -> Option<&str> {
    let rest = line.strip_prefix("impl").filter(|rest| !rest.contains(" for "))?;
    let name = if rest.starts_with('<') { rest.split_once("> ")?.1 } else { rest.trim_start() };
    Some(first_word(name))
}

/// The line numbers of doc comments that begin with a word of [`HEADLESS`].
fn headless_docs(text: &str) -> Vec<usize> {
    let (mut found, mut inside) = (Vec::new(), false);
    for (index, line) in text.lines().map(str::trim).enumerate() {
        let doc = line.strip_prefix("///").or(line.strip_prefix("//!"));
        if !inside && doc.is_some_and(|doc| HEADLESS.contains(&first_word(doc.trim()))) {
            found.push(index + 1);
        }
        inside = doc.is_some();
    }
    found
}

/// The line number of each function, with the number of its named closures.
fn closures_by_function(text: &str) -> Vec<(usize, usize)> {
    let lines: Vec<&str> = text.lines().map(str::trim).collect();
    let mut functions = Vec::new();
    for (index, line) in lines.iter().enumerate() {
        if !line.starts_with("//") && line.split(' ').any(|word| word == "fn") {
            functions.push((index + 1, 0));
        }
        let Some((_, value)) = line.strip_prefix("let ").and_then(|l| l.split_once(" =")) else {
            continue;
        };
        let value = if value.is_empty() { lines[index + 1] } else { value.trim() };
        if value.trim_start_matches("move ").starts_with('|')
            && let Some((_, count)) = functions.last_mut()
        {
            *count += 1;
        }
    }
    functions
}
