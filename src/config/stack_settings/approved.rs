//! `approved`: the IDs of the changes that a commit lets go ahead.

use serde_json::Value as Json;

use super::{APPROVED, Block, KEY};
use crate::config::diagnostic::Sink;
use crate::config::json::{Node, Value};
use crate::config::unknown_keys::join;
use crate::config::value::ValueError;

/// The number of hex digits of an ID.
pub(crate) const ID_CHARS: usize = 10;

impl Block {
    /// Returns true if it lists an ID. Without quotes YAML makes a number of some, such as `0123456701` or
    /// `12345e6789`.
    pub(crate) fn approves(&self, id: &str) -> bool {
        let listed = &self.settings[APPROVED];
        let items = listed.as_array().map_or(std::slice::from_ref(listed), Vec::as_slice);
        let in_base = |digits: Option<&str>, base| u64::from_str_radix(digits?, base).ok();
        items.iter().any(|item| match item {
            Json::String(text) => words(text).any(|it| it.eq_ignore_ascii_case(id)),
            Json::Number(number) => {
                let whole = [in_base(id.strip_prefix("0b"), 2), in_base(id.strip_prefix('0'), 8)];
                id.parse().ok() == number.as_f64()
                    || whole.iter().flatten().any(|it| number.as_u64() == Some(*it))
            }
            _ => false,
        })
    }
}

/// Warns of the items that cannot be an ID. They approve nothing, and must not block other changes.
pub(super) fn check(block: &Node, sink: &mut Sink) {
    let Some(listed) = block.get(APPROVED) else { return };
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
            sink.warning(item.offset, join(KEY, APPROVED), problem);
        }
    }
}

/// A phone may put curly quotes around an ID, and a list may lack its brackets.
fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it: char| !it.is_ascii_alphanumeric()).filter(|it| !it.is_empty())
}
