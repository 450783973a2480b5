//! `approved` and `accepted`: the IDs of the changes that a commit lets go ahead.

use std::fmt;

use serde_json::{Number, Value as Json};

use super::{Block, IdList, KEY};
use crate::config::diagnostic::Sink;
use crate::config::json::{Node, Value};
use crate::config::unknown_keys::join;
use crate::config::value::ValueError;

/// The number of hex digits of an ID.
pub const ID_CHARS: usize = 10;

/// One item of such a list. Without quotes YAML makes a number of some IDs, such as `0123456701` or `12345e6789`.
#[derive(Debug, PartialEq)]
pub enum ListedId {
    Word(String),
    Number(Number),
}

impl ListedId {
    pub fn is(&self, id: &str) -> bool {
        let in_base = |digits: Option<&str>, base| u64::from_str_radix(digits?, base).ok();
        match self {
            ListedId::Word(word) => word.eq_ignore_ascii_case(id),
            ListedId::Number(number) => {
                let whole = [in_base(id.strip_prefix("0b"), 2), in_base(id.strip_prefix('0'), 8)];
                id.parse().ok() == number.as_f64()
                    || whole.iter().flatten().any(|it| number.as_u64() == Some(*it))
            }
        }
    }
}

impl fmt::Display for ListedId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ListedId::Word(word) => write!(out, "{word:.*}", 2 * ID_CHARS),
            ListedId::Number(number) => number.fmt(out),
        }
    }
}

impl Block {
    /// The items of a list.
    pub fn ids(&self, list: IdList) -> Vec<ListedId> {
        let listed = &self.settings[list.key()];
        let mut ids = Vec::new();
        for item in listed.as_array().map_or(std::slice::from_ref(listed), Vec::as_slice) {
            match item {
                Json::String(text) => {
                    ids.extend(words(text).map(|it| ListedId::Word(it.to_owned())))
                }
                Json::Number(number) => ids.push(ListedId::Number(number.clone())),
                _ => {}
            }
        }
        ids
    }

    /// Returns true if a list has an ID.
    pub fn lists(&self, list: IdList, id: &str) -> bool {
        self.ids(list).iter().any(|listed| listed.is(id))
    }
}

/// Warns of the items that cannot be an ID. They allow nothing, and must not block other changes.
pub(super) fn check(block: &Node, list: IdList, sink: &mut Sink) {
    let Some(listed) = block.get(list.key()) else { return };
    let items =
        if let Value::List(items) = &listed.value { items } else { std::slice::from_ref(listed) };
    let is_id =
        |text: &str| text.len() == ID_CHARS && text.bytes().all(|it| it.is_ascii_hexdigit());
    for item in items {
        if !matches!(item.value, Value::Number(_))
            && !item.text().is_some_and(|it| words(it).all(is_id))
        {
            let problem = ValueError::new(
                format!("has an item that is not an ID of {ID_CHARS} hex digits"),
                "copy it from the notice or from `renew status`",
            );
            sink.warning(item.offset, join(KEY, list.key()), problem);
        }
    }
}

/// A phone may put curly quotes around an ID, and a list may lack its brackets.
fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it: char| !it.is_ascii_alphanumeric()).filter(|it| !it.is_empty())
}
