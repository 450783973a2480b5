//! Compose files and their grouping into stacks. Paths are checked as text only; `folders` finds the
//! files of a folder, and `disk` checks that the files exist.

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};

use crate::config::json::Value;
use crate::config::place::PlaceKind;
use crate::config::read::{Found, Reader};
use crate::config::value::{ValueError, path};

/// A [`Place`](crate::config::Place) whose byte offset is not yet turned into line and column.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mark {
    /// Index of the service.
    pub service: usize,
    /// The meaning of the value.
    pub subject: PlaceKind,
    /// Key path of the value.
    pub path: String,
    /// Byte offset of the value.
    pub offset: usize,
}

/// Groups entries into stacks: entries in the same directory form one, merged in order;
/// directories come in the order of first appearance; an inner list is one stack as it stands.
pub fn group(entries: Vec<Entry>) -> Vec<Vec<PathBuf>> {
    let mut stacks: Vec<Vec<PathBuf>> = Vec::new();
    // The index of the stack of each directory.
    let mut of_dir: HashMap<PathBuf, usize> = HashMap::new();
    for entry in entries {
        match entry {
            Entry::Forced(files) => stacks.push(files),
            Entry::File(file) => {
                let dir = file.parent().map(Path::to_path_buf).unwrap_or_default();
                let stack = *of_dir.entry(dir).or_insert(stacks.len());
                if stack == stacks.len() {
                    stacks.push(Vec::new());
                }
                stacks[stack].push(file);
            }
        }
    }
    stacks
}

/// One entry of `compose_files`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Entry {
    /// A file or a folder, to be merged with its neighbours.
    File(PathBuf),
    /// An inner list.
    Forced(Vec<PathBuf>),
}

impl Entry {
    /// Its paths, in order.
    pub fn paths(&self) -> &[PathBuf] {
        match self {
            Entry::File(path) => std::slice::from_ref(path),
            Entry::Forced(paths) => paths,
        }
    }
}

/// Returns false for a path that is a file by its name.
pub fn may_be_folder(path: &Path) -> bool {
    let extension = path.extension().unwrap_or_default();
    !["yml", "yaml", "json"].iter().any(|known| extension.eq_ignore_ascii_case(known))
}

/// The file that stands for a folder whose files are not known.
pub fn presumed_file(folder: &Path) -> PathBuf {
    folder.join("compose.yaml")
}

/// Reads `compose_files` of one service: its entries, and its stacks as far as the text shows them.
pub fn read(
    reader: &mut Reader,
    service: usize,
    marks: &mut Vec<Mark>,
) -> (Vec<Entry>, Vec<Vec<PathBuf>>) {
    let Some(found) = reader.find("compose_files") else {
        reader.missing("compose_files");
        return Default::default();
    };
    let hint = "write a list, like [\"compose.yml\"]";
    let Value::List(items) = &found.node.value else {
        let message = format!("expected a list, found {}", found.node.noun());
        reader.sink.error(found.node.offset, found.path, ValueError::new(message, hint));
        return Default::default();
    };
    if items.is_empty() {
        reader.sink.error(found.node.offset, found.path, ValueError::new("is empty", hint));
        return Default::default();
    }
    let mut entries = Vec::with_capacity(items.len());
    for item in found.items() {
        match &item.node.value {
            Value::List(_) => entries.push(read_inner(reader, &item, service, marks)),
            _ => entries.extend(read_file(reader, &item, service, marks).map(Entry::File)),
        }
    }
    let stacks = group(entries.clone());
    refuse_repeats(reader, &found, &stacks);
    (entries, stacks)
}

fn read_inner(reader: &mut Reader, list: &Found, service: usize, marks: &mut Vec<Mark>) -> Entry {
    if list.node.items().is_empty() {
        reader.sink.error(list.node.offset, list.path.clone(), "is empty");
    }
    Entry::Forced(
        list.items().filter_map(|item| read_file(reader, &item, service, marks)).collect(),
    )
}

fn read_file(
    reader: &mut Reader,
    item: &Found,
    service: usize,
    marks: &mut Vec<Mark>,
) -> Option<PathBuf> {
    let result = match item.node.text() {
        Some(text) => path::file_or_folder(text),
        None => Err(format!("expected the path of a file, found {}", item.node.noun()).into()),
    };
    let file = reader.check(item, result)?;
    let (path, offset) = (item.path.clone(), item.node.offset);
    marks.push(Mark { service, subject: PlaceKind::ComposeFile(file.clone()), path, offset });
    Some(file)
}

/// Reports a file that is listed twice in one stack, and a stack that is listed twice.
fn refuse_repeats(reader: &mut Reader, found: &Found, stacks: &[Vec<PathBuf>]) {
    let mut known = HashSet::new();
    for files in stacks {
        let mut in_stack = HashSet::new();
        if let Some(file) = files.iter().find(|file| !in_stack.insert(*file)) {
            let message = format!("{:?} is listed twice in one stack", file.display().to_string());
            reader.sink.error(found.node.offset, found.path.clone(), message);
        }
        if !files.is_empty() && !known.insert(files) {
            let message = "lists the same stack twice";
            reader.sink.error(found.node.offset, found.path.clone(), message);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::{Entry, group};

    fn file(path: &str) -> Entry {
        Entry::File(path.into())
    }

    fn forced(paths: &[&str]) -> Entry {
        Entry::Forced(paths.iter().map(PathBuf::from).collect())
    }

    #[test]
    fn entries_group_by_directory() {
        for (entries, expected) in [
            (vec![file("a.yml")], "a.yml"),
            (vec![file("a.yml"), file("b.yml")], "a.yml+b.yml"),
            (vec![file("x/a.yml"), file("y/a.yml")], "x/a.yml y/a.yml"),
            (vec![file("x/a.yml"), file("y/a.yml"), file("x/b.yml")], "x/a.yml+x/b.yml y/a.yml"),
            (vec![forced(&["a.yml", "x/b.yml"])], "a.yml+x/b.yml"),
            (
                vec![file("a.yml"), forced(&["a.yml", "x/b.yml"]), file("c.yml")],
                "a.yml+c.yml a.yml+x/b.yml",
            ),
            (vec![forced(&["a.yml"]), forced(&["b.yml"])], "a.yml b.yml"),
        ] {
            let stacks = group(entries);
            let shown: Vec<String> = stacks
                .iter()
                .map(|files| {
                    files.iter().map(|f| f.display().to_string()).collect::<Vec<_>>().join("+")
                })
                .collect();
            assert_eq!(shown.join(" "), expected);
        }
    }
}
