//! Compares containers that renew is taking over with a version of their stack (an `Origin`) by
//! their variables, ports and other settings, and puts the difference into words.
//!
//! The hash in compose's label is the better evidence, but it is useless if the containers were
//! created in another directory or by another version of compose. Nor does it say what differs.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;

use super::origin::{Origin, Unrecorded};
use renew_base::problem::foreign::decrypt::{ciphertexts, is_metadata};
use renew_clients::docker::engine::Inspected;
use renew_stacks::model::network::ports::published;
use renew_stacks::model::storage::decrypted;
use renew_stacks::model::variables::plain;
use renew_stacks::model::views::ServiceView;
use renew_stacks::model::{edit, likeness, values};

/// Returns true if `origin` declares the compose service, and neither the containers' settings nor
/// their list of compose files contradicts it.
pub fn resembles(origin: &Origin, unrecorded: &Unrecorded) -> bool {
    let Some(declared) = origin.stack.model().service(&unrecorded.name) else { return false };
    // Paths differ in a tree that has moved, and a lone file may have been renamed since.
    let file_count = origin.stack.spec.files.len();
    let has_override = unrecorded.containers.iter().any(|c| c.compose_files().len() > file_count);
    let definition = origin.stack.model().definition(declared);
    !has_override && shown_difference(origin, &definition, unrecorded).is_empty()
}

/// The keys in which containers differ from a definition of an `origin`, as far as the engine shows
/// that.
pub fn shown_difference(origin: &Origin, definition: &Value, unrecorded: &Unrecorded) -> String {
    // Compare the variables, ports, configs and secrets first. The full settings are compared only
    // if these agree, and if they were read at all.
    let mut visible = visible_difference(ServiceView::of(definition), &unrecorded.first);
    visible.extend(origin.other_files(unrecorded));
    let Some(full_settings) = unrecorded.full_settings.as_ref().filter(|_| visible.is_empty())
    else {
        return Vec::from_iter(visible).join(", ");
    };
    // Compose by hand mounts the encrypted files instead of their plain text, which does not count
    // as a difference.
    let mut definition = definition.clone();
    decrypted::take_from_mounts(&mut definition, unrecorded.mounts());
    let mut keys = likeness::differences(&definition, full_settings);
    if !decrypted::are_mounted(&definition, unrecorded.mounts()) {
        keys.remove("volumes");
    }
    Vec::from_iter(keys).join(", ")
}

/// Describes the origin of containers from their labels, as a phrase that follows "made", such as
/// "from compose.yml and extra.yml (differs in ports)".
pub fn describe_origin(
    target: &Origin,
    unrecorded: &Unrecorded,
    differing_keys: &str,
    top: &Path,
) -> String {
    let Origin { stack, declared, .. } = target;
    let files = unrecorded.containers.iter().find_map(|c| c.config_files.as_deref());
    let files = files.filter(|files| *files != stack.files_label(top));
    let differs = if differing_keys.is_empty() {
        String::new()
    } else {
        format!(" (differs in {differing_keys})")
    };
    let Some(files) = files else { return format!("from another definition{differs}") };
    let mut names = Vec::new();
    for path in files.split(',').map(Path::new) {
        let relative = path.strip_prefix(&declared.directory).or_else(|_| path.strip_prefix(top));
        names.push(relative.unwrap_or(path).display().to_string());
    }
    format!("from {}{differs}", names.join(" and "))
}

/// The keys of the declared variables and ports in which a container differs. This comparison is
/// valid whichever tool created the container, and in whichever directory.
fn visible_difference(declared: ServiceView<'_>, container: &Inspected) -> BTreeSet<String> {
    let mut keys = BTreeSet::new();
    for (name, value) in declared.variables() {
        let Some(value) = value else { continue };
        if !container.env.0.contains(&format!("{name}={}", plain(value))) {
            keys.insert(format!("environment.{name}"));
        }
    }
    let published: BTreeSet<u16> = published(declared).collect();
    let has: BTreeSet<u16> = container.ports.iter().map(|port| port.number).collect();
    // The engine keeps the ports that compose names, even where it does not publish them.
    if published != has && !declared.is_on_host_network() {
        keys.insert("ports".to_owned());
    }
    keys
}

/// Returns the `declared` definition with the plain values of the container in place of ciphertext,
/// if the container shows no other difference. Another tool has decrypted these values, and without
/// them renew could not recreate the container.
pub fn as_decrypted(declared: &Value, container: &Inspected) -> Option<Value> {
    values::encrypted(declared).first()?;

    // Each encrypted variable, and each in which sops keeps its metadata, gets the container's
    // value. It is dropped if the container lacks it.
    let definition = edit::with_variables_of(declared, &container.env.0, |name, value| {
        is_metadata(name) || value.is_some_and(|it| ciphertexts(it).next().is_some())
    })?;
    visible_difference(ServiceView::of(&definition), container).is_empty().then_some(definition)
}
