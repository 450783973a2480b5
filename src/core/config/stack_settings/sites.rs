//! The list of sites in `x-renew`.

use std::collections::BTreeSet;

use serde_json::Value as Json;

use super::Block;
use super::keys::{KEY, SITES};
use crate::config::diagnostic::Sink;
use crate::config::json::{Node, Value};
use crate::config::unknown_keys::join;
use crate::config::value::ValueError;
use crate::decide::sites::Site;

/// The sites that a block lists; `None` if it has no list. One address may stand for a list.
pub fn listed_sites(block: &Block) -> Option<BTreeSet<Site>> {
    let listed = Some(&block.settings[SITES]).filter(|it| !it.is_null())?;
    let items = listed.as_array().map_or(std::slice::from_ref(listed), Vec::as_slice);
    Some(items.iter().filter_map(Json::as_str).filter_map(|it| Site::parse(it).ok()).collect())
}

/// Reports the items of the list that are no address of a site.
pub(super) fn check(block: &Node, sink: &mut Sink) {
    let Some(listed) = block.get(SITES) else { return };
    let items = match &listed.value {
        Value::Null => return,
        Value::List(items) => items,
        _ => std::slice::from_ref(listed),
    };
    for (index, item) in items.iter().enumerate() {
        if let Err(flaw) = item.text().map_or(Err("is not a text"), Site::parse) {
            let problem = ValueError::new(flaw, "write it like https://shop.example.org/health");
            sink.error(item.offset, format!("{}[{index}]", join(KEY, SITES)), problem);
        }
    }
}
