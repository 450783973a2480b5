//! Shortens a list for a message.

/// The most items that one message names.
const NAMED_MAX: usize = 3;

/// Joins the first few `items`, and counts the others, as in "a, b, c, and 2 more".
pub fn join_first(items: &[String], separator: &str) -> String {
    let named = &items[..items.len().min(NAMED_MAX)];
    match items.len() - named.len() {
        0 => named.join(separator),
        more => format!("{}{separator}and {more} more", named.join(separator)),
    }
}
