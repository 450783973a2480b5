//! The settings that `per_service` may override for one compose service. Each needs an
//! `overridable` row in the field table, and here a field and a line in [`read`].

use std::collections::BTreeMap;

use super::unknown_keys;
use crate::config::read::{Found, Reader};
use crate::config::value::choice::{
    FilesAction, Heal, ImageCheck, Mode, OnFailure, Reason, RecreateOn,
};
use crate::config::value::{ValueError, name};

/// The settings that apply to one compose service.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct EffectivePolicy {
    /// The choice between applying and only reporting changes.
    pub mode: Mode,
    /// The kinds of drift that lead to a recreate.
    pub recreate_on: RecreateOn,
    /// The reaction to a changed mounted file.
    pub files_action: FilesAction,
    /// The source for the digest behind a tag.
    pub image_check: ImageCheck,
    /// The reaction to a failed change; `None` if it is not configured.
    pub on_failure: Option<OnFailure>,
    /// The containers that are started again.
    pub heal: Heal,
}

/// Reads the settings of one object. Missing ones come from `base`, else from their defaults.
pub fn read(reader: &mut Reader, base: Option<&EffectivePolicy>) -> EffectivePolicy {
    EffectivePolicy {
        mode: setting(reader, "mode", Mode::parse, base.map(|b| &b.mode)),
        recreate_on: recreate_on(reader, base.map(|b| b.recreate_on)),
        files_action: setting(
            reader,
            "files_action",
            FilesAction::parse,
            base.map(|b| &b.files_action),
        ),
        image_check: setting(
            reader,
            "image_check",
            ImageCheck::parse,
            base.map(|b| &b.image_check),
        ),
        on_failure: reader.optional("on_failure", OnFailure::parse).or_else(|| base?.on_failure),
        heal: setting(reader, "heal", Heal::parse, base.map(|b| &b.heal)),
    }
}

/// Reads `per_service` over the policy of the `service`: first the entries of `defaults`, then the
/// service's own.
pub fn read_per_service(
    reader: &mut Reader,
    service: &EffectivePolicy,
) -> BTreeMap<String, EffectivePolicy> {
    let mut all = BTreeMap::new();
    for map in reader.find_both("per_service").into_iter().rev() {
        for member in map.node.members() {
            if unknown_keys::is_foreign(&member.key) {
                continue;
            }
            let entry =
                Found { node: &member.node, path: unknown_keys::join(&map.path, &member.key) };
            let name = reader.check(&entry, name::compose_service(&member.key));
            let mut inner = Reader::of_entry(entry, None, "services[].per_service.*.", reader.sink);
            let policy = read(&mut inner, all.get(&*member.key).or(Some(service)));
            if let Some(name) = name {
                all.insert(name, policy);
            }
        }
    }
    all
}

fn setting<T: Clone + Default>(
    reader: &mut Reader,
    key: &str,
    parse: fn(&str) -> Result<T, ValueError>,
    inherited: Option<&T>,
) -> T {
    match inherited {
        Some(value) => reader.optional(key, parse).unwrap_or_else(|| value.clone()),
        None => reader.text(key, parse),
    }
}

fn recreate_on(reader: &mut Reader, inherited: Option<RecreateOn>) -> RecreateOn {
    let preset = RecreateOn::from_iter([Reason::Image, Reason::Config, Reason::Files]);
    let own = reader.set("recreate_on", Reason::parse).map(RecreateOn::from_iter);
    own.or(inherited).unwrap_or(preset)
}
