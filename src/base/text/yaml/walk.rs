//! Lists the values of a tree of YAML nodes, with aliases and merge keys resolved.

use std::collections::BTreeSet;

use super::tree::{Content, Effect, Node, NodeId, Tree};

/// The most bytes that aliases may copy, since each can double a document.
const COPIED_BYTES_MAX: usize = 1 << 20;
/// The most bytes that all values may take, since each has a copy of its keys.
const LISTED_BYTES_MAX: usize = 32 << 20;
/// Values below longer paths are of no interest.
const PATH_BYTES_MAX: usize = 256;
/// The most collections and aliases within each other. This protects the stack.
const DEPTH_MAX: usize = 64;
/// The key whose value gives a mapping the entries that it lacks (yaml.org/type/merge).
const MERGE_KEY: &str = "<<";

/// One value, which is empty for null and for a key with a collection below it.
#[derive(Debug)]
pub struct Scalar {
    /// The keys that lead to it.
    pub keys: Vec<String>,
    /// Its text, without quotes and escapes.
    pub value: String,
    /// Its place below the last key.
    pub shape: Shape,
    /// The number of its line, from 1. A copy has the line of its alias.
    pub line: usize,
}

/// The relation of a [`Scalar`] to its last key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    /// It is the value of the key.
    Value,
    /// It is an item of the key's list.
    Item,
    /// It stands for the key itself, which has a list.
    List,
    /// It stands for the key itself, which has a mapping.
    Mapping,
}

/// A walk through the documents of one tree.
pub(super) struct Walk<'t> {
    tree: &'t Tree<'t>,
    /// False once something was left out.
    pub is_whole: bool,
    scalars: Vec<Scalar>,
    path: Vec<&'t str>,
    /// The paths that the document has tagged with `!reset` or `!override`.
    tagged: Vec<Vec<&'t str>>,
    /// The paths that are left out, because a later document has tagged them.
    replaced: BTreeSet<Vec<&'t str>>,
    copied_bytes: usize,
    listed_bytes: usize,
}

/// The way by which the walk has come to a node.
#[derive(Clone, Copy, Default)]
struct Way {
    depth: usize,
    /// The line of the first alias on it, at which all that it copies is reported.
    alias_line: Option<usize>,
}

impl<'t> Walk<'t> {
    pub fn new(tree: &'t Tree<'t>) -> Walk<'t> {
        Walk {
            tree,
            is_whole: tree.is_whole,
            scalars: Vec::new(),
            path: Vec::new(),
            tagged: Vec::new(),
            replaced: BTreeSet::new(),
            copied_bytes: 0,
            listed_bytes: 0,
        }
    }

    /// Lists the values of one document.
    pub fn document(&mut self, top: NodeId) -> Vec<Scalar> {
        self.value(top, Shape::Value, Way::default());
        std::mem::take(&mut self.scalars)
    }

    /// Leaves out from now on what the documents so far reset or override.
    pub fn apply_tags(&mut self) {
        self.replaced.extend(self.tagged.drain(..));
    }

    fn value(&mut self, id: NodeId, shape: Shape, way: Way) {
        let Some((node, way)) = self.enter(id, way) else { return };
        let line = way.alias_line.unwrap_or(node.line);
        match &node.content {
            _ if node.effect == Effect::Reset => {}
            Content::Text(text) => self.add(text, shape, line),
            Content::Null(_) => self.add("", shape, line),
            Content::List(items) => {
                for item in items {
                    self.value(*item, Shape::Item, way);
                }
            }
            Content::Mapping(children) => self.mapping(children, &mut BTreeSet::new(), way),
            Content::Alias(_) => self.is_whole = false,
        }
    }

    /// Lists the entries whose keys are not `taken`. A mapping's own keys win over merged ones.
    fn mapping(&mut self, children: &[NodeId], taken: &mut BTreeSet<&'t str>, way: Way) {
        let (mut entries, mut own) = (Vec::new(), BTreeSet::new());
        for pair in children.chunks(2) {
            let Some((key, _)) = self.enter(pair[0], way) else { return };
            let (Content::Text(name) | Content::Null(name)) = &key.content else {
                self.is_whole = false;
                continue;
            };
            // Compose refuses a key that is written twice.
            let is_repeated = !own.insert(name);
            self.is_whole &= !is_repeated;
            if name == MERGE_KEY || is_repeated || taken.insert(name) {
                let line = way.alias_line.unwrap_or(self.tree.nodes[pair[0]].line);
                entries.push((&**name, line, pair.get(1).copied()));
            }
        }
        for (name, line, value) in entries {
            match value {
                Some(value) if name == MERGE_KEY => self.merge(value, taken, way),
                _ => {
                    self.path.push(name);
                    self.entry(value, line, way);
                    self.path.pop();
                }
            }
        }
    }

    /// Lists the entries of the value of a merge key. In a list, the earlier mapping wins.
    fn merge(&mut self, id: NodeId, taken: &mut BTreeSet<&'t str>, way: Way) {
        let Some((node, way)) = self.enter(id, way) else { return };
        match &node.content {
            Content::Mapping(children) => self.mapping(children, taken, way),
            Content::List(items) => {
                for item in items {
                    self.merge(*item, taken, way);
                }
            }
            Content::Text(_) | Content::Null(_) | Content::Alias(_) => self.is_whole = false,
        }
    }

    /// Lists the last key of the path, which stands at `line`, and its value. An error in the text
    /// may have left it without one.
    fn entry(&mut self, value: Option<NodeId>, line: usize, way: Way) {
        let path_bytes: usize = self.path.iter().map(|key| key.len() + 1).sum();
        if path_bytes >= PATH_BYTES_MAX || self.replaced.contains(&self.path) {
            return;
        }
        let Some(id) = value else { return self.add("", Shape::Value, line) };
        let node = self.tree.target(id);
        if node.effect != Effect::Merge && self.has_room(0) {
            self.tagged.push(self.path.clone());
        }
        match node.content {
            _ if node.effect == Effect::Reset => return,
            Content::List(_) => self.add("", Shape::List, line),
            Content::Mapping(_) => self.add("", Shape::Mapping, line),
            Content::Null(_) => return self.add("", Shape::Value, line),
            Content::Text(_) if self.tree.nodes[id].line == line => {}
            Content::Text(_) if way.alias_line.is_some() => {}
            Content::Text(_) | Content::Alias(_) => self.add("", Shape::Value, line),
        }
        self.value(id, Shape::Value, way);
    }

    /// Steps to a node, or through an alias to its anchor. Returns `None` beyond a bound.
    fn enter(&mut self, id: NodeId, way: Way) -> Option<(&'t Node<'t>, Way)> {
        let (written, node) = (&self.tree.nodes[id], self.tree.target(id));
        let is_alias = matches!(written.content, Content::Alias(_));
        let alias_line = way.alias_line.or(is_alias.then_some(written.line));
        let is_copy = alias_line.is_some();
        if way.depth >= DEPTH_MAX || is_copy && self.copied_bytes > COPIED_BYTES_MAX {
            self.is_whole = false;
            return None;
        }
        if is_copy {
            self.copied_bytes += match &node.content {
                Content::Text(text) => size_of::<Scalar>() + text.len(),
                Content::List(children) | Content::Mapping(children) => size_of_val(&children[..]),
                Content::Null(_) | Content::Alias(_) => size_of::<Scalar>(),
            };
        }
        Some((node, Way { depth: way.depth + 1, alias_line }))
    }

    fn add(&mut self, value: &str, shape: Shape, line: usize) {
        if self.has_room(value.len()) {
            let keys = self.path.iter().map(|key| (*key).to_owned()).collect();
            self.scalars.push(Scalar { keys, value: value.to_owned(), shape, line });
        }
    }

    /// Counts a copy of the path with a value, and returns false beyond the bound.
    fn has_room(&mut self, value_bytes: usize) -> bool {
        let keys: usize = self.path.iter().map(|key| size_of::<String>() + key.len()).sum();
        let bytes = size_of::<Scalar>() + keys + value_bytes;
        self.listed_bytes = self.listed_bytes.saturating_add(bytes);
        self.is_whole &= self.listed_bytes <= LISTED_BYTES_MAX;
        self.listed_bytes <= LISTED_BYTES_MAX
    }
}
