//! The strings of a model, in which compose doubles every dollar sign.

/// Unescapes a string of a model.
pub fn plain(text: &str) -> String {
    text.replace("$$", "$")
}

/// A text as a model has it.
pub fn escaped(text: &str) -> serde_json::Value {
    text.replace('$', "$$").into()
}
