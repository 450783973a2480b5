//! The list `outdated.exclude` in `x-renew`.

use serde_json::Value as Json;

use super::keys::{EXCLUDE, KEY, OUTDATED};
use crate::config::diagnostic::Sink;
use crate::config::json::{Node, Value};
use crate::config::value::ValueError;

/// The compose services that the `settings` of a stack leave out of the report of newer tags. One name
/// may stand for a list.
pub fn excluded_from_outdated(settings: &Json) -> Vec<&str> {
    let listed = &settings[OUTDATED][EXCLUDE];
    let items = listed.as_array().map_or(std::slice::from_ref(listed), Vec::as_slice);
    items.iter().filter_map(Json::as_str).collect()
}

/// Reports the items that are no names.
pub(super) fn check(block: &Node, sink: &mut Sink) {
    let Some(listed) = block.get(OUTDATED).and_then(|it| it.get(EXCLUDE)) else { return };
    let items = match &listed.value {
        Value::Null => return,
        Value::List(items) => items,
        _ => std::slice::from_ref(listed),
    };
    for item in items.iter().filter(|item| item.text().is_none()) {
        let problem =
            ValueError::new("has an item that is no name", "list compose services, like [db]");
        sink.error(item.offset, format!("{KEY}.{OUTDATED}.{EXCLUDE}"), problem);
    }
}
