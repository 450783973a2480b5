//! Escapes and unescapes the strings of a model, the JSON that `docker compose config` prints.
//!
//! Compose doubles every dollar sign there, so that reading the output again interpolates nothing.
//! The path `/data/a$b` is thus `/data/a$$b` in a model, but not on disk or in the engine.

/// Unescapes a string of a model.
pub fn plain(text: &str) -> String {
    text.replace("$$", "$")
}

/// Escapes a text for use in a model.
pub fn escaped(text: &str) -> serde_json::Value {
    text.replace('$', "$$").into()
}
