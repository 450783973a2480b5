//! Replaces ranges of a text with the mark for a hidden value.

use std::ops::Range;

/// Stands in the place of what is hidden.
const HIDDEN: &str = "***";

/// The text with `***` in these places; where they meet it stands once.
pub(super) fn cover(text: &str, mut places: Vec<Range<usize>>) -> String {
    places.sort_by_key(|place| place.start);
    let (mut shown, mut end) = (String::with_capacity(text.len()), None);
    for place in places {
        if end.is_none_or(|end| place.start > end) {
            shown.push_str(text.get(end.unwrap_or(0)..place.start).unwrap_or_default());
            shown.push_str(HIDDEN);
        }
        end = end.max(Some(place.end));
    }
    shown.push_str(text.get(end.unwrap_or(0)..).unwrap_or_default());
    shown
}
