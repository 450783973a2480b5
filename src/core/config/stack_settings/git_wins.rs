//! The list `git_wins` in `x-renew`.

use serde_json::Value as Json;

use super::Block;
use super::keys::{GIT_WINS, KEY};
use crate::config::diagnostic::Sink;
use crate::config::json::{Node, Value};
use crate::config::unknown_keys::join;
use crate::config::value::ValueError;

/// The files that a block lists, relative to the folder of its stack. One path may stand for a list.
pub fn listed_files(block: &Block) -> Vec<&str> {
    let listed = &block.settings[GIT_WINS];
    let items = listed.as_array().map_or(std::slice::from_ref(listed), Vec::as_slice);
    items.iter().filter_map(Json::as_str).filter_map(|it| read(it).ok()).collect()
}

/// Reports the items of the list that cannot be the path of one file.
pub(super) fn check(block: &Node, sink: &mut Sink) {
    let Some(listed) = block.get(GIT_WINS) else { return };
    let items = match &listed.value {
        Value::Null => return,
        Value::List(items) => items,
        _ => std::slice::from_ref(listed),
    };
    for (index, item) in items.iter().enumerate() {
        if let Err(flaw) = item.text().map_or(Err("is not a text"), read) {
            let hint = "name each file by its path from the stack's folder, like conf/app.yaml";
            let path = format!("{}[{index}]", join(KEY, GIT_WINS));
            sink.error(item.offset, path, ValueError::new(flaw, hint));
        }
    }
}

fn read(text: &str) -> Result<&str, &'static str> {
    let path = text.trim();
    match path.rsplit('/').next().unwrap_or_default() {
        _ if path.is_empty() => Err("is empty"),
        _ if path.starts_with(['/', '~']) => Err("is an absolute path"),
        _ if path.contains(['*', '?', '[', '{']) => Err("is a pattern"),
        "" | "." | ".." => Err("is a folder"),
        _ => Ok(path),
    }
}

#[cfg(test)]
mod tests {
    use super::read;

    #[test]
    fn only_the_path_of_one_file_is_taken() {
        for (typed, expected) in [
            (" ./conf/app.yaml", Ok("./conf/app.yaml")),
            ("../shared/.apprc", Ok("../shared/.apprc")),
            ("conf/", Err("is a folder")),
            (".", Err("is a folder")),
            ("conf/*.yaml", Err("is a pattern")),
            ("/conf/app.yaml", Err("is an absolute path")),
            ("", Err("is empty")),
        ] {
            assert_eq!(read(typed), expected, "{typed}");
        }
    }
}
