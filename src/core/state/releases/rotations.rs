//! Finds the deployments that have rotated secrets, and repeats them on an earlier release. Reads no file.
//!
//! Suppose that release 2 brings a new image, and release 3 a new password. A rollback to release 1 is
//! about the image, so it repeats the rotation of release 3. Had release 2 brought both, the password would
//! belong to that version, and be rolled back with it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::values::{self, Place, SplitText, Values};
use crate::state::record::projects::{self, Projects};

/// Last words in the name of a variable that is of use only with its password, as `SMTP_USER` is.
const COMPANIONS: &[&str] = &["USER", "USERNAME", "LOGIN", "ID", "HOST"];
/// A shorter secret, or one of only letters, may be part of another value by chance.
const UNIQUE_CHARS_MIN: usize = 8;

/// How far two releases differ.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Extent {
    /// In passwords, tokens and keys at most.
    Secrets,
    /// Also in the values of other variables.
    Variables,
    /// In anything else, such as an image.
    Version,
}

/// A value that has got another secret.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Change {
    pub place: Place,
    pub from: SplitText,
    pub to: SplitText,
}

/// A deployment that has changed secrets, and not the version.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Rotation {
    /// The release that it has made.
    pub release: u64,
    pub extent: Extent,
    pub changes: Vec<Change>,
}

/// Adds to the `known` rotations those between `releases`, which come with their numbers, in the order
/// in which they ran. Drops those that a rollback has undone. Returns the oldest first.
pub(super) fn along(known: Vec<Rotation>, releases: &[(u64, &Projects)]) -> Vec<Rotation> {
    let mut all = BTreeMap::new();
    for rotation in known {
        all.insert(rotation.release, rotation);
    }
    for [(left, before), (release, after)] in releases.array_windows() {
        if release < left {
            let values = values::of(after);
            let mut passed = Vec::from_iter(all.range_mut(release + 1..=*left).map(|(_, it)| it));
            forget_undone(&mut passed, &values);
        } else if release > left && !all.contains_key(release) {
            let (extent, changes) = compare(before, after);
            all.insert(*release, Rotation { release: *release, extent, changes });
        }
    }
    all.into_values().filter(|it| !it.changes.is_empty()).collect()
}

/// Drops the changes that a rollback has `passed`, unless they lead to the `values` that it has left.
fn forget_undone(passed: &mut [&mut Rotation], values: &Values) {
    let mut kept_places = Vec::new();
    for rotation in passed.iter_mut().rev() {
        rotation.changes.retain(|Change { place, to, .. }| {
            let has_it = |now: &SplitText| {
                now.whole() == to.whole() || to.has_secrets() && now.secrets() == to.secrets()
            };
            let is_kept = kept_places.contains(place) || values.get(place).is_none_or(has_it);
            kept_places.extend(is_kept.then(|| place.clone()));
            is_kept
        });
    }
}

/// Compares two releases. Lists the rotated values, unless the version differs too.
pub(super) fn compare(before: &Projects, after: &Projects) -> (Extent, Vec<Change>) {
    if !has_same_images(before, after) {
        return (Extent::Version, Vec::new());
    }
    let (old, new) = (values::of(before), values::of(after));
    if !old.keys().eq(new.keys()) {
        return (Extent::Version, Vec::new());
    }
    let (mut changes, mut others) = (Vec::new(), Vec::new());
    for ((place, from), to) in old.into_iter().zip(new.into_values()) {
        if from.whole() != to.whole() {
            let list = if from.secrets() == to.secrets() { &mut others } else { &mut changes };
            list.push(Change { place, from, to });
        }
    }
    let unlike = changes.iter().filter(|change| !change.from.is_alike(&change.to));
    let mut extent = unlike.map(|it| extent_at(&it.place)).max().unwrap_or(Extent::Secrets);
    // A password may also stand where nothing marks it as one, as in a script.
    let replacements = replacements(&changes);
    for other in others {
        let mut replaced = other.from.whole();
        for (old, new) in &replacements {
            replaced = replaced.replace(old, new);
        }
        if replaced == other.to.whole() || is_companion(&other.place, &changes) {
            changes.push(other);
        } else {
            extent = extent.max(extent_at(&other.place));
        }
    }
    (extent, if extent == Extent::Version { Vec::new() } else { changes })
}

fn has_same_images(before: &Projects, after: &Projects) -> bool {
    let mut pairs = projects::services(before).zip(projects::services(after));
    projects::services(before).count() == projects::services(after).count()
        && pairs.all(|((_, old), (_, new))| {
            // A change that has only begun does not know the id of its image.
            let has_same_id = old.image_id == new.image_id || new.image_id.is_empty();
            old.image == new.image && old.replicas == new.replicas && has_same_id
        })
}

fn extent_at(place: &Place) -> Extent {
    if place.variable().is_some() { Extent::Variables } else { Extent::Version }
}

/// Returns true for `SMTP_USER` if `SMTP_PASSWORD` is among the `changes`.
fn is_companion(place: &Place, changes: &[Change]) -> bool {
    let Some(name) = place.variable() else { return false };
    let (stem, last_word) = name.split_at(name.rfind('_').map_or(0, |at| at + 1));
    let mut secrets = changes.iter().filter(|change| change.place.key == place.key);
    COMPANIONS.contains(&last_word.to_ascii_uppercase().as_str())
        && secrets.any(|change| change.place.variable().is_some_and(|it| it.starts_with(stem)))
}

/// Maps each old secret to its successor. Of a login, the password counts on its own too.
fn replacements(changes: &[Change]) -> BTreeMap<String, String> {
    let mut all = BTreeMap::new();
    for Change { from, to, .. } in changes {
        for (old, new) in from.secrets().into_iter().zip(to.secrets()) {
            all.insert(old.to_owned(), new.to_owned());
            if let Some(((_, old), (_, new))) = old.split_once(':').zip(new.split_once(':')) {
                all.insert(old.to_owned(), new.to_owned());
            }
        }
    }
    all.retain(|old, new| !old.is_empty() && old != new);
    all
}

/// Makes `changes` to the `values` of another release, as far as these differ from the `goal`.
pub(super) fn repeat(changes: &[Change], values: &mut Values, goal: &Values) {
    let replacements = replacements(changes);
    for (place, text) in values {
        let wanted = goal.get(place);
        if wanted.is_some_and(|wanted| wanted.whole() == text.whole()) {
            continue;
        }
        match changes.iter().find(|change| change.place == *place) {
            Some(Change { from, to, .. }) if from.whole() == text.whole() => text.clone_from(to),
            // The version has changed the value in between, for example the options of a URL.
            Some(Change { to, .. }) if to.has_secrets() && to.0.len() == text.0.len() => {
                let secrets = text.0.iter_mut().zip(&to.0).skip(1).step_by(2);
                secrets.for_each(|(old, new)| old.clone_from(new));
            }
            // It has a secret of its own, which has at most been equal to a rotated one.
            None if wanted.is_some_and(SplitText::has_secrets) && place.variable().is_some() => {}
            // The version has moved the secret, for example to a variable of another name.
            Some(_) | None => replace_secrets(text, &replacements),
        }
    }
}

fn replace_secrets(text: &mut SplitText, replacements: &BTreeMap<String, String>) {
    for (index, piece) in text.0.iter_mut().enumerate() {
        for (old, new) in replacements {
            let is_unique = old.len() >= UNIQUE_CHARS_MIN && !old.chars().all(char::is_alphabetic);
            let user = piece.strip_suffix(old).filter(|it| it.is_empty() || it.ends_with(':'));
            if let Some(user) = user.filter(|_| !index.is_multiple_of(2)) {
                *piece = format!("{user}{new}");
                break;
            }
            if is_unique && piece.contains(old) {
                *piece = piece.replace(old, new);
                break;
            }
        }
    }
}
