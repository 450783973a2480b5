//! Reads the actions of an old history, which has only their `detail`. The phrases here are frozen.

use crate::state::history::PastAction;

/// The starts of the detail of a container that was recreated from a good release.
const WENT_BACK: &[&str] =
    &["back to a good release", "back to what is in force", "back to the running version"];
/// The text before the list of changed keys, at the end of a detail.
const CHANGED: &str = "; changed: ";

impl PastAction {
    /// Returns true if the container was recreated from a good release.
    pub fn has_gone_back(&self) -> bool {
        self.went_back.unwrap_or_else(|| WENT_BACK.iter().any(|it| self.detail.starts_with(it)))
    }

    /// The keys of the definition that changed together with the image.
    pub fn keys_beside_image(&self) -> Option<&str> {
        match self.went_back {
            Some(_) => self.changed_keys.as_deref(),
            None => self.detail.split_once(CHANGED).map(|(_, keys)| keys),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::PastAction;

    #[test]
    fn an_old_action_is_read_from_its_detail() {
        for (detail, has_gone_back, keys) in [
            ("back to the running version; held", true, None),
            ("back to what is in force; held", true, None),
            ("web:1 -> web:2; changed: ports, user", false, Some("ports, user")),
            ("no container", false, None),
        ] {
            let stored = json!({
                "project": "shop", "compose_service": "web", "action": "recreate", "reason": "image",
                "detail": detail, "image": {},
            });
            let action: PastAction = serde_json::from_value(stored).unwrap();
            assert_eq!((action.has_gone_back(), action.keys_beside_image()), (has_gone_back, keys));
        }
    }
}
