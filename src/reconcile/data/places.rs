//! Finds the volumes and folders that `snapshot` names, among the mounts of a service. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::impossible;
use crate::decide::plan::{MountSource, ServiceKey};
use crate::problem::Problem;
use crate::reconcile::model::data::Data;
use crate::reconcile::stack::Stack;
use crate::sys::fs::text_or_empty;
use crate::sys::path::{is_yaml, normal};

/// The most of a compose file that is searched.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// Data with the compose services that declare it. A path is as compose has it, with its links.
pub type Places = BTreeMap<Data, BTreeSet<ServiceKey>>;

/// Resolves the `entries` of `snapshot`.
///
/// # Errors
/// Fails for an entry that no compose service mounts.
pub fn find(entries: &[String], stacks: &[Stack], top: &Path) -> Result<Places, Problem> {
    let mut places = Places::new();
    for entry in entries {
        let mut found: Vec<_> =
            stacks.iter().flat_map(|stack| by_name(entry, stack, top)).collect();
        if found.is_empty() && entry.starts_with(['.', '~', '$']) {
            found.extend(stacks.iter().flat_map(|stack| by_text(entry, stack, top)));
        }
        if found.is_empty() {
            return Err(impossible(
                format!("no compose service mounts {entry}"),
                "in snapshot, name a volume by its key and a folder by its source, like \"./data\"; \
                 a folder's absolute path works too",
            ));
        }
        for (data, key) in found {
            places.entry(data).or_default().insert(key);
        }
    }
    Ok(places)
}

fn by_name(entry: &str, stack: &Stack, top: &Path) -> Vec<(Data, ServiceKey)> {
    let (volume, path) =
        (stack.model().real_name("volumes", entry), normal(&stack.folder(top).join(entry)));
    mounts(stack, |_, source| match source {
        MountSource::Volume(name) => [&*volume, entry].contains(&name.as_str()),
        MountSource::Bind(source) => normal(Path::new(source)) == path,
        _ => false,
    })
}

/// The model has neither variables nor the folders of included files. So such a source is looked up
/// in the text, where it stands before its target. Nothing is found if that is ambiguous.
fn by_text(entry: &str, stack: &Stack, top: &Path) -> Vec<(Data, ServiceKey)> {
    let files = stack.resolved.tracked.keys().filter(|file| is_yaml(file));
    let texts: Vec<String> =
        files.map(|file| text_or_empty(&top.join(file), FILE_BYTES_MAX)).collect();
    let words = texts
        .iter()
        .flat_map(|text| text.split(|c: char| c.is_whitespace() || "'\",[]".contains(c)));
    let targets: BTreeSet<&Path> = words
        .filter_map(|word| word.strip_prefix(entry)?.trim_start_matches('/').strip_prefix(':'))
        .filter_map(|rest| rest.split(':').next().map(Path::new))
        .collect();
    let mut found = mounts(stack, |target, source| {
        matches!(source, MountSource::Bind(_) | MountSource::Volume(_))
            && targets.contains(Path::new(target))
    });
    if found.iter().any(|(data, _)| *data != found[0].0) {
        found.clear();
    }
    found
}

/// Selects mounts of a stack by their target and source.
fn mounts(
    stack: &Stack,
    is_wanted: impl Fn(&str, &MountSource) -> bool,
) -> Vec<(Data, ServiceKey)> {
    let mut found = Vec::new();
    for (name, declared) in stack.model().services() {
        for (target, source) in stack.model().mounts(declared).declared {
            let data = match &source {
                MountSource::Volume(volume) => Data::Volume(volume.clone()),
                MountSource::Bind(path) => Data::Path(normal(Path::new(path))),
                _ => continue,
            };
            found.extend(
                is_wanted(&target, &source).then(|| (data, ServiceKey::new(stack.project(), name))),
            );
        }
    }
    found
}
