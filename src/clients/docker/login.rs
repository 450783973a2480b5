//! The advice to log in to a registry.

use super::reference::{HUB, Reference};
use renew_base::sys::container;

/// The command for the registry of an `image`, in backquotes.
pub fn login_for(image: &str) -> String {
    let parsed = Reference::parse(image).ok();
    match parsed.as_ref().and_then(Reference::named).map(|name| name.registry()) {
        None | Some(HUB) => "`docker login`".to_owned(),
        Some(registry) => format!("`docker login {registry}`"),
    }
}

/// The words after that command. In a container the command itself leads to that user.
pub fn as_renews_user() -> &'static str {
    if container::is_inside() { "" } else { " as the user that renew runs as" }
}
