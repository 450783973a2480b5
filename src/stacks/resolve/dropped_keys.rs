//! Finds keys that the compose files have, and that some versions of compose leave out of the model.

use crate::model::Model;

/// Returns true if the `text` of compose files has a key outside comments.
pub(super) fn names_key(text: &str, key: &str) -> bool {
    text.lines().filter_map(|line| line.split('#').next()).any(|line| line.contains(key))
}

/// Returns true if the `text` of the compose files has `label_file`, but the model does not.
pub(super) fn hides_label_files(text: &str, model: Model<'_>) -> bool {
    names_key(text, "label_file")
        && model.services().all(|(_, service)| service["label_file"].is_null())
}
