//! Decides how much of a failed change goes back. A rollback can ruin data that a new version has
//! migrated, so a good compose service with data goes back only if that can help the failed one.

#[cfg(test)]
mod tests;

use super::closure::closure;
use super::needs::{Edge, Graph, Keys};

/// The edges across which a failure takes another change back, in either direction and one step far.
pub const TIES: &[Edge] = &[Edge::DependsOn, Edge::Names, Edge::Shares];

/// The compose services of one change.
#[derive(Debug, Clone, Default)]
pub struct ChangedServices {
    pub all: Keys,
    /// Those that were good and hold writable data, unless `on_failure` demands a rollback.
    pub worth_keeping: Keys,
    /// The edges from them. A dependency at any distance has an edge of its own, since the compose services
    /// in between need not change.
    pub ties: Graph,
}

/// Returns `keys` with the compose services that have a tie to one of them.
pub fn tied_to(keys: &Keys, change: &ChangedServices) -> Keys {
    let mut tied = keys.clone();
    tied.extend(keys.iter().flat_map(|key| change.ties.adjacent(key, TIES)));
    with_bound(tied, change)
}

/// Returns the compose services that keep their new version when the `failed` go back.
pub fn kept(failed: &Keys, change: &ChangedServices) -> Keys {
    with_bound(&change.worth_keeping - &tied_to(failed, change), change)
}

/// Returns `keys` with all compose services that are bound to them, at any distance.
pub fn with_bound(keys: Keys, change: &ChangedServices) -> Keys {
    closure(keys, |key| change.ties.adjacent(key, &[Edge::Bound]))
}

/// Returns true if `text` has `host` as a name of its own: not as part of a longer word or a path.
pub fn mentions(text: &str, host: &str) -> bool {
    let is_of_word = |c: char| c.is_alphanumeric() || c == '-' || c == '_';
    !host.is_empty()
        && text.match_indices(host).any(|(at, _)| {
            let (before, after) = (&text[..at], &text[at + host.len()..]);
            let is_in_path = before.ends_with('/') && !before.ends_with("//");
            !is_in_path && !before.ends_with(is_of_word) && !after.starts_with(is_of_word)
        })
}
