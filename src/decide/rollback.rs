//! Decides how much of a failed change goes back. A rollback can ruin data that a new version has
//! migrated, so a good compose service with data goes back only if that can help the failed one.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use crate::decide::plan::ServiceKey;

/// A compose service that was part of the change.
#[derive(Debug, Clone, Default)]
pub(crate) struct ChangedService {
    /// True if it was good and holds writable data, and `on_failure` does not demand a rollback.
    pub is_worth_keeping: bool,
    /// The compose services that it depends on at any distance, or names.
    pub needs: BTreeSet<ServiceKey>,
    /// The compose services that use the same data or the same changed image.
    pub shares_with: BTreeSet<ServiceKey>,
    /// The compose services that cannot be at another version than this one: they share a namespace
    /// or a changed file, or one took a port or a name from the other.
    pub bound_to: BTreeSet<ServiceKey>,
}

/// The compose services of one change. A tie may be listed on either of its sides.
pub(crate) type ChangedServices = BTreeMap<ServiceKey, ChangedService>;

/// Returns `keys` with the compose services that have a tie to one of them.
pub(crate) fn tied_to(keys: &BTreeSet<ServiceKey>, all: &ChangedServices) -> BTreeSet<ServiceKey> {
    let mut tied = keys.clone();
    for (key, service) in all {
        for other in service.needs.iter().chain(&service.shares_with) {
            if keys.contains(key) || keys.contains(other) {
                tied.extend([key.clone(), other.clone()]);
            }
        }
    }
    with_bound(tied, all)
}

/// Returns the compose services that keep their new version when the `failed` go back.
pub(crate) fn kept(failed: &BTreeSet<ServiceKey>, all: &ChangedServices) -> BTreeSet<ServiceKey> {
    let tied = tied_to(failed, all);
    let kept = all.iter().filter(|(key, service)| service.is_worth_keeping && !tied.contains(key));
    with_bound(kept.map(|(key, _)| key.clone()).collect(), all)
}

/// Returns `keys` with all compose services that are bound to them, at any distance.
pub(crate) fn with_bound(
    mut keys: BTreeSet<ServiceKey>,
    all: &ChangedServices,
) -> BTreeSet<ServiceKey> {
    loop {
        let before = keys.len();
        for (key, service) in all {
            for other in &service.bound_to {
                if keys.contains(key) || keys.contains(other) {
                    keys.extend([key.clone(), other.clone()]);
                }
            }
        }
        if keys.len() == before {
            return keys;
        }
    }
}

/// Returns true if `text` has `host` as a name of its own: not as part of a longer word or a path.
pub(crate) fn mentions(text: &str, host: &str) -> bool {
    let is_of_word = |c: char| c.is_alphanumeric() || c == '-' || c == '_';
    !host.is_empty()
        && text.match_indices(host).any(|(at, _)| {
            let (before, after) = (&text[..at], &text[at + host.len()..]);
            let is_in_path = before.ends_with('/') && !before.ends_with("//");
            !is_in_path && !before.ends_with(is_of_word) && !after.starts_with(is_of_word)
        })
}
