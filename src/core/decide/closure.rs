//! The transitive closure, for whatever leads from one thing to others.

use std::collections::BTreeSet;

/// Returns the `roots` with all that `next` leads to, at any distance. Asks `next` once for each.
pub fn closure<T: Ord, Next: IntoIterator<Item = T>>(
    roots: impl IntoIterator<Item = T>,
    mut next: impl FnMut(&T) -> Next,
) -> BTreeSet<T> {
    let (mut found, mut open) = (BTreeSet::new(), Vec::from_iter(roots));
    while let Some(one) = open.pop() {
        if !found.contains(&one) {
            open.extend(next(&one));
            found.insert(one);
        }
    }
    found
}
