//! Builds maps without a sort. `collect` into a `BTreeMap` sorts first, and the binary gets a copy of the
//! sort for each place that does so.

use std::collections::BTreeMap;

/// Pairs that can become a map.
pub trait IntoMap<K, V> {
    /// Like `collect`: of two equal keys, the later value stays.
    fn into_map(self) -> BTreeMap<K, V>;
}

impl<K: Ord, V, Pairs: IntoIterator<Item = (K, V)>> IntoMap<K, V> for Pairs {
    fn into_map(self) -> BTreeMap<K, V> {
        let mut map = BTreeMap::new();
        map.extend(self);
        map
    }
}
