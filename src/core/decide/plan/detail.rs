//! Reads the `detail` of an action in an old history, which stored only that text. The phrases here
//! are frozen. Everything else reads [`super::Gist`].

/// A kind of action that only its detail identifies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DetailKind<'d> {
    /// The container is recreated from the current release.
    WentBack,
    /// Somebody else recreated the container with another definition.
    RecreatedOutside,
    /// The container lost networks. The value is the rest of the detail, which names them.
    Disconnected(&'d str),
    /// The image was built again for its base images alone.
    NewBase,
    /// Any other action.
    Other,
}

impl DetailKind<'_> {
    /// Classifies the detail of an action.
    pub fn from_text(detail: &str) -> DetailKind<'_> {
        if detail.starts_with(BACK) || FORMER_BACK.iter().any(|words| detail.starts_with(words)) {
            return DetailKind::WentBack;
        }
        if detail.starts_with(RECREATED_OUTSIDE) {
            return DetailKind::RecreatedOutside;
        }
        // Base images come last in the list.
        if detail.strip_prefix(NEW_SOURCES).is_some_and(|list| list.starts_with(BASE_IMAGE)) {
            return DetailKind::NewBase;
        }
        detail.strip_prefix(CUT_OFF).map_or(DetailKind::Other, DetailKind::Disconnected)
    }
}

/// Returns the changed keys of the definition that a detail lists at its end.
pub fn changed_keys_in(detail: &str) -> Option<&str> {
    detail.split_once(CHANGED).map(|(_, keys)| keys)
}

/// The start of a detail of kind [`DetailKind::WentBack`].
pub const BACK: &str = "back to a good release";
/// The wordings of [`BACK`] in histories that earlier versions of renew stored.
const FORMER_BACK: &[&str] = &["back to what is in force", "back to the running version"];
/// The start of a detail of kind [`DetailKind::RecreatedOutside`].
const RECREATED_OUTSIDE: &str = "recreated outside renew";
/// The start of a detail of kind [`DetailKind::Disconnected`].
const CUT_OFF: &str = "is not in its ";
/// The text before the list of the sources for which an image is built again.
const NEW_SOURCES: &str = "new sources: ";
/// The text before the name of a base image in that list.
const BASE_IMAGE: &str = "the base image ";
/// The text before the list of changed keys.
const CHANGED: &str = "; changed: ";

#[cfg(test)]
mod tests {
    use super::DetailKind;

    #[test]
    fn stored_details_are_classified() {
        for (detail, kind) in [
            ("back to the running version; held", DetailKind::WentBack),
            ("back to what is in force; held", DetailKind::WentBack),
            ("recreated outside renew with another definition", DetailKind::RecreatedOutside),
            ("is not in its network a any more", DetailKind::Disconnected("network a any more")),
            ("no container", DetailKind::Other),
        ] {
            assert_eq!(DetailKind::from_text(detail), kind, "{detail}");
        }
    }
}
