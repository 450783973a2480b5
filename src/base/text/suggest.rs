//! Suggestions for mistyped words ("did you mean").

/// The known word nearest to `word`, if one is near enough to have been meant.
pub fn nearest<'a>(word: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    const SIMILARITY_MIN: f64 = 0.6;
    let (mut best, mut best_score) = (None, SIMILARITY_MIN);
    // A much longer word is never similar, and the comparison takes memory per pair of letters.
    for candidate in known.into_iter().filter(|candidate| word.len() <= 8 * candidate.len()) {
        let score = strsim::normalized_damerau_levenshtein(word, candidate);
        if score >= best_score {
            (best, best_score) = (Some(candidate), score);
        }
    }
    best
}

#[cfg(test)]
mod tests {
    use super::nearest;

    #[test]
    fn the_nearest_word_is_found_or_nothing() {
        let known = ["schedule", "services", "state_dir", "retention"];
        assert_eq!(nearest("shedule", known), Some("schedule"));
        assert_eq!(nearest("service", known), Some("services"));
        assert_eq!(nearest("statedir", known), Some("state_dir"));
        assert_eq!(nearest("frobnicate", known), None);
    }
}
