//! Builds the nodes of a YAML text from the events of the parser. An alias stays a reference, so
//! the nodes take no more room than the text.

use std::borrow::Cow;
use std::collections::BTreeMap;

use granit_parser::{Event, Parser, ScalarStyle, Tag, options};

use super::plain::lines;

/// The parser takes the first for the end of the text, and only compose takes the others for line
/// breaks (yaml.org/spec/1.1, b-char).
const MISREAD: [char; 4] = ['\0', '\u{85}', '\u{2028}', '\u{2029}'];
/// The bound on the work after errors. The parser starts again after each, and may then scan the rest
/// of the text.
const RESCANNED_BYTES_MAX: usize = 16 << 20;
/// The spellings of null without quotes (yaml.org/type/null).
const NULLS: [&str; 4] = ["~", "null", "Null", "NULL"];

/// The position of a node in its tree.
pub(super) type NodeId = usize;

/// The nodes of a text, as far as it can be parsed.
#[derive(Default)]
pub(super) struct Tree<'t> {
    pub nodes: Vec<Node<'t>>,
    /// The top node of each document.
    pub documents: Vec<NodeId>,
    /// True if the parser has read all of the text as compose would.
    pub is_whole: bool,
}

pub(super) struct Node<'t> {
    pub content: Content<'t>,
    pub effect: Effect,
    /// The number of its first line, from 1.
    pub line: usize,
    column: usize,
}

pub(super) enum Content<'t> {
    Text(Cow<'t, str>),
    /// Null, in the spelling that it keeps as a key.
    Null(Cow<'t, str>),
    List(Vec<NodeId>),
    /// Keys and values in turn.
    Mapping(Vec<NodeId>),
    /// `None` if no anchor has the name.
    Alias(Option<NodeId>),
}

/// The effect of a node on the value of an earlier document, which compose's tags choose.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Effect {
    Merge,
    Override,
    Reset,
}

impl<'t> Tree<'t> {
    /// Parses a text. After an error it goes on at the next key of an open mapping, so that one
    /// typing error does not hide the rest of a stack.
    pub fn parse(text: &'t str) -> Tree<'t> {
        let mut builder = Builder::default();
        if builder.read(text, 1).is_some() {
            return Tree { is_whole: !text.contains(MISREAD), ..builder.tree };
        }
        let (mut first_line, mut n_rescanned) = (1, 0);
        for (number, line) in (1..).zip(lines(text)) {
            let last_read = builder.tree.nodes.last().map_or(0, |node| node.line);
            if number <= last_read.max(first_line) || !builder.close_down_to(line) {
                continue;
            }
            let rest = &text[line.as_ptr().addr() - text.as_ptr().addr()..];
            (first_line, n_rescanned) = (number, n_rescanned + rest.len());
            if builder.read(rest, number).is_some() || n_rescanned >= RESCANNED_BYTES_MAX {
                break;
            }
        }
        builder.tree
    }

    /// The node itself, or the one that an alias stands for.
    pub fn target(&self, id: NodeId) -> &Node<'t> {
        match self.nodes[id].content {
            Content::Alias(Some(anchor)) => &self.nodes[anchor],
            _ => &self.nodes[id],
        }
    }
}

#[derive(Default)]
struct Builder<'t> {
    tree: Tree<'t>,
    /// The collections that have not ended, from the outermost.
    open: Vec<NodeId>,
    anchors: BTreeMap<Cow<'t, str>, NodeId>,
}

impl<'t> Builder<'t> {
    /// Adds the nodes of a text that begins at `first_line`, and continues the innermost open
    /// mapping if there is one. Returns `None` at an error.
    fn read(&mut self, text: &'t str, first_line: usize) -> Option<()> {
        // Compose reads YAML with a port of libyaml, which differs from the standard in these
        // points. It also keeps anchors from one document to the next, so they are looked up here.
        let options = options! {
            bom_inside_document_as_content: true,
            block_scalar_eof_without_line_feed: true,
            emit_anchor_events: true,
            emit_unresolved_aliases: true,
        };
        let (mut anchors_by_id, mut continues) = (BTreeMap::new(), !self.open.is_empty());
        for event in Parser::new_from_str_with_options(text, options) {
            let (event, span) = event.ok()?;
            let (content, tag) =
                match event {
                    Event::MappingStart { .. } if std::mem::take(&mut continues) => continue,
                    Event::Scalar { .. } | Event::SequenceStart { .. } if continues => return None,
                    Event::Scalar {
                        value, style: ScalarStyle::Plain { .. }, tag: None, ..
                    } if NULLS.contains(&&*value) => (Content::Null(value), None),
                    Event::Scalar { value, tag, .. } => (Content::Text(value), tag),
                    Event::SequenceStart { tag, .. } => (Content::List(Vec::new()), tag),
                    Event::MappingStart { tag, .. } => (Content::Mapping(Vec::new()), tag),
                    Event::Alias { anchor_id, .. } => {
                        (Content::Alias(anchors_by_id.get(&anchor_id).copied()), None)
                    }
                    Event::UnresolvedAlias { name, .. } => {
                        (Content::Alias(self.anchors.get(&name).copied()), None)
                    }
                    // An anchor is reported right after the start of its node.
                    Event::Anchor { anchor_id, name, .. } => {
                        let node = self.tree.nodes.len().checked_sub(1)?;
                        anchors_by_id.insert(anchor_id, node);
                        self.anchors.insert(name, node);
                        continue;
                    }
                    Event::SequenceEnd { .. } | Event::MappingEnd { .. } => {
                        self.open.pop();
                        continue;
                    }
                    Event::DocumentStart { explicit: true, .. } => {
                        self.open.clear();
                        continue;
                    }
                    _ => continue,
                };
            let effect = tag.as_deref().map_or(Effect::Merge, Effect::of);
            let (line, column) = (first_line + span.start.line() - 1, span.start.col());
            self.add(Node { content, effect, line, column });
        }
        Some(())
    }

    fn add(&mut self, node: Node<'t>) {
        let Tree { nodes, documents, .. } = &mut self.tree;
        let id = nodes.len();
        match self.open.last().map(|parent| &mut nodes[*parent].content) {
            Some(Content::List(children) | Content::Mapping(children)) => children.push(id),
            _ => documents.push(id),
        }
        if matches!(node.content, Content::List(_) | Content::Mapping(_)) {
            self.open.push(id);
        }
        nodes.push(node);
    }

    /// Ends the collections within the mapping of which a `line` seems to be the next entry.
    /// Returns false if there is no such mapping.
    fn close_down_to(&mut self, line: &str) -> bool {
        let entry = line.trim_start_matches(' ');
        let (column, nodes) = (line.len() - entry.len(), &self.tree.nodes);
        if !entry.starts_with(|c: char| c.is_alphanumeric() || "\"'".contains(c))
            || !entry.contains(':')
        {
            return false;
        }
        for (depth, id) in self.open.iter().enumerate().rev() {
            if let Content::Mapping(children) = &nodes[*id].content
                && let Some(key) = children.first().map(|first| &nodes[*first])
                && key.column == column
            {
                let (lacks_value, line) = (children.len() % 2 == 1, key.line);
                self.open.truncate(depth + 1);
                if lacks_value {
                    let content = Content::Null(Cow::Borrowed(""));
                    self.add(Node { content, effect: Effect::Merge, line, column });
                }
                return true;
            }
        }
        if column == 0 {
            self.open.clear();
        }
        column == 0
    }
}

impl Effect {
    fn of(tag: &Tag) -> Effect {
        match (tag.handle(), tag.suffix()) {
            ("!", "reset") => Effect::Reset,
            ("!", "override") => Effect::Override,
            _ => Effect::Merge,
        }
    }
}
