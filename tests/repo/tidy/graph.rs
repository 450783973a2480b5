//! The import graph of all crates, read from their text. Follows `crate::`, `super::`, the names of crates,
//! child paths and re-exports to the defining file; does not see method calls, inline modules or test code.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::crates::LIBRARIES;

/// One file's use of an item that another file defines. Files are named like `clients/docker/compose`.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Import {
    pub from: String,
    pub to: String,
    pub item: String,
    /// The file that the path names; differs from `to` if it re-exports the item.
    pub through: String,
}

/// The product files by their path below `src`; that of the root package's `lib.rs` is empty.
pub struct Graph<'a> {
    files: BTreeMap<String, File<'a>>,
}

impl<'a> Graph<'a> {
    /// Parses every text that `mod` lines reach from the root of a crate.
    pub fn new(texts: &'a BTreeMap<String, String>) -> Self {
        let mut files = BTreeMap::new();
        let mut open = Vec::from_iter(LIBRARIES.iter().chain(&[""]).map(|it| it.to_string()));
        while let Some(name) = open.pop() {
            let file = File::parse(texts.get(&name).map_or("", String::as_str));
            open.extend(file.children.iter().map(|below| child(&name, below)));
            files.insert(name, file);
        }
        Self { files }
    }

    pub fn imports(&self) -> BTreeSet<Import> {
        let mut imports = BTreeSet::new();
        for (name, file) in &self.files {
            imports.extend(file.paths.iter().filter_map(|path| self.resolve(name, path)));
        }
        imports.retain(|import| import.from != import.to && !import.item.is_empty());
        imports
    }

    /// The shortest circle through each file that is part of one.
    pub fn circles(&self) -> BTreeSet<String> {
        let mut edges = Edges::new();
        for import in self.imports() {
            let (from, to) = (self.unit(&import.from), self.unit(&import.to));
            if from != to {
                edges.entry(from).or_default().entry(to).or_default().insert(import.item);
            }
        }
        edges.keys().filter_map(|start| circle(&edges, start)).collect()
    }

    /// The file itself, or the ancestor to whose type it adds methods.
    fn unit(&self, name: &str) -> String {
        for extended in &self.files[name].impls {
            if let Some(import) = self.resolve(name, &[extended])
                && name.starts_with(&format!("{}/", import.to))
            {
                return self.unit(&import.to);
            }
        }
        name.to_owned()
    }

    /// Follows `path` from the file `from`. A path to a module gives an empty `item`.
    fn resolve(&self, from: &str, path: &[&str]) -> Option<Import> {
        let mut at = from.to_owned();
        let mut item = String::new();
        for (index, &segment) in path.iter().enumerate() {
            let file = self.files.get(&at)?;
            let is_last = index + 1 == path.len();
            let bound = file.names.get(segment).filter(|target| target.len() > 1);
            let is_from_child = bound.is_some_and(|target| file.children.contains(&target[0]));
            match (segment, bound) {
                ("crate", _) => at = crate_of(from).to_owned(),
                _ if let (0, Some(name)) = (index, segment.strip_prefix("renew_")) => {
                    at = name.to_owned();
                }
                ("self", _) => {}
                ("super", _) => at.truncate(at.rfind('/').unwrap_or(0)),
                // `use plan::plan` gives a function the name of its module.
                _ if file.children.contains(&segment) && !(is_last && is_from_child) => {
                    at = child(&at, segment);
                }
                (_, Some(target)) if target[0] != segment || is_from_child => {
                    let found = self.resolve(&at, target)?;
                    if !found.item.is_empty() {
                        let through = if index == 0 { found.through } else { at };
                        return Some(Import { from: from.to_owned(), through, ..found });
                    }
                    at = found.to;
                }
                _ if index == 0 => return None,
                _ => {
                    item.push_str(segment);
                    break;
                }
            }
        }
        Some(Import { from: from.to_owned(), to: at.clone(), item, through: at })
    }
}

/// The items imported, by importing file and defining file.
type Edges = BTreeMap<String, BTreeMap<String, BTreeSet<String>>>;

fn circle(edges: &Edges, start: &String) -> Option<String> {
    let mut seen = BTreeSet::new();
    let mut open = VecDeque::from([(start, Vec::new())]);
    while let Some((at, steps)) = open.pop_front() {
        for (next, items) in edges.get(at).into_iter().flatten() {
            let mut steps = steps.clone();
            steps.push(format!("{at} uses {next} {items:?}"));
            if next == start {
                steps.sort();
                return Some(steps.join("; "));
            }
            if seen.insert(next) {
                open.push_back((next, steps));
            }
        }
    }
    None
}

/// The path of the root of a file's crate.
fn crate_of(file: &str) -> &str {
    file.split('/').next().filter(|first| LIBRARIES.contains(first)).unwrap_or_default()
}

fn child(parent: &str, name: &str) -> String {
    if parent.is_empty() { name.to_owned() } else { format!("{parent}/{name}") }
}

#[derive(Default)]
struct File<'a> {
    children: Vec<&'a str>,
    /// The path behind each name that a `use` binds.
    names: BTreeMap<&'a str, Vec<&'a str>>,
    /// Paths in code and in private `use` lines.
    paths: BTreeSet<Vec<&'a str>>,
    /// Types with an inherent `impl` here.
    impls: Vec<&'a str>,
}

impl<'a> File<'a> {
    fn parse(text: &'a str) -> Self {
        let mut file = Self::default();
        let tokens = tokens(text);
        let mut rest = tokens.as_slice();
        loop {
            rest = match rest {
                [] => return file,
                ["#", "[", "cfg", "(", "test", ")", "]", tail @ ..] => skip_item(tail),
                ["mod", _, "{", ..] => skip_item(rest),
                ["mod", name, ";", tail @ ..] => {
                    file.children.push(name);
                    tail
                }
                ["pub", "use", tail @ ..] | ["pub", "(", _, ")", "use", tail @ ..] => {
                    use_tree(tail, Vec::new(), &mut file.names)
                }
                ["use", tail @ ..] => {
                    let mut names = BTreeMap::new();
                    let tail = use_tree(tail, Vec::new(), &mut names);
                    file.paths.extend(names.values().cloned());
                    file.names.extend(names);
                    tail
                }
                [";" | "}" | "]", "impl", tail @ ..] => {
                    file.impls.extend(inherent_type(tail));
                    tail
                }
                [".", ".", tail @ ..] | ["." | "fn", _, tail @ ..] => tail,
                [first, tail @ ..] if first.starts_with(is_word) => file.path(first, tail),
                [_, tail @ ..] => tail,
            };
        }
    }

    /// Records the path that begins with `first`, unless it is a variable. Returns the rest.
    fn path<'t>(&mut self, first: &'a str, mut rest: &'t [&'a str]) -> &'t [&'a str] {
        let mut path = vec![first];
        while let ["::", segment, tail @ ..] = rest {
            path.push(segment);
            rest = tail;
        }
        if path.len() > 1 || first.starts_with(char::is_uppercase) || rest.starts_with(&["("]) {
            self.paths.insert(path);
        }
        rest
    }
}

/// Adds the names that one `use` tree binds below `path`. Returns the tokens after the tree.
fn use_tree<'a, 't>(
    mut rest: &'t [&'a str],
    mut path: Vec<&'a str>,
    names: &mut BTreeMap<&'a str, Vec<&'a str>>,
) -> &'t [&'a str] {
    while let [segment, "::", tail @ ..] = rest {
        path.push(segment);
        rest = tail;
    }
    let (last, name, tail) = match rest {
        [] | ["}", ..] => return rest,
        ["{", ..] => {
            while let ["{" | ",", tail @ ..] = rest {
                rest = use_tree(tail, path.clone(), names);
            }
            return &rest[1..];
        }
        [last, "as", alias, tail @ ..] => (*last, *alias, tail),
        ["self", tail @ ..] => ("self", path[path.len() - 1], tail),
        [last, tail @ ..] => (*last, *last, tail),
    };
    path.push(last);
    names.insert(name, path);
    tail
}

/// The type in the header that follows `impl`, unless a trait is implemented.
fn inherent_type<'a>(tokens: &[&'a str]) -> Option<&'a str> {
    let mut depth = 0;
    let mut name = None;
    for &token in tokens {
        match token {
            "{" | "where" => break,
            "for" => return None,
            "<" => depth += 1,
            ">" => depth -= 1,
            _ if depth == 0 => name = Some(token),
            _ => {}
        }
    }
    name
}

fn skip_item<'a, 't>(tokens: &'t [&'a str]) -> &'t [&'a str] {
    let mut depth = 0;
    for (index, &token) in tokens.iter().enumerate() {
        match token {
            "{" | "[" => depth += 1,
            "}" | "]" => depth -= 1,
            _ => {}
        }
        if depth <= 0 && [";", "}"].contains(&token) {
            return &tokens[index..];
        }
    }
    &[]
}

/// Splits Rust code into words, literals, `::` and single characters, without comments.
fn tokens(text: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let (token, tail) = rest.split_at(token_len(rest).unwrap_or(rest.len()));
        if !token.starts_with("//") {
            tokens.push(token);
        }
        rest = tail.trim_start();
    }
    tokens
}

fn token_len(text: &str) -> Option<usize> {
    if let Some(raw) = text.strip_prefix("br").or(text.strip_prefix('r'))
        && let Some(body) = raw.trim_start_matches('#').strip_prefix('"')
    {
        let end = format!("\"{}", &raw[..raw.len() - body.len() - 1]);
        return Some(text.len() - body.len() + body.find(&end)? + end.len());
    }
    let bytes = text.as_bytes();
    match bytes {
        [b'/', b'/', ..] => text.find('\n'),
        [b':', b':', ..] => Some(2),
        [b'"', ..] | [b'\'', b'\\', ..] | [b'\'', _, b'\'', ..] | [b'\'', 0x80..=0xff, ..] => {
            let mut at = 1;
            while *bytes.get(at)? != bytes[0] {
                at += if bytes[at] == b'\\' { 2 } else { 1 };
            }
            Some(at + 1)
        }
        _ if text.starts_with(is_word) => text.find(|c| !is_word(c)),
        _ => text.chars().next().map(char::len_utf8),
    }
}

fn is_word(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}
