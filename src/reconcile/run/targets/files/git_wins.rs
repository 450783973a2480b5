//! The files that `git_wins` in `x-renew` calls configuration, although a container writes them.
//! Changes nothing.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;

use crate::run::scope::RunScope;
use renew_base::sys::disk::fs::{read_bounded, real};
use renew_base::text::list::join_first;
use renew_base::text::sanitize::shell_word;
use renew_core::config::stack_settings::{Block, listed_files};
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::ServiceKey;
use renew_core::state::host_files::HostFiles;
use renew_core::state::{Record, ServiceRecord, releases};
use renew_stacks::model::storage::mounts::writable_by;
use renew_stacks::model::views::ServiceView;
use renew_stacks::model::{Model, inside};
use renew_stacks::stack::Stacks;

/// The compose services that can write each such file, by its path in the repository.
pub type Writers = BTreeMap<String, Keys>;

/// Finds the listed files that git's version of a compose service, or its release, can write.
pub fn writers(stacks: &Stacks, record: &Record, top: &Path) -> Writers {
    let mut writers = Writers::new();
    for stack in &stacks.list {
        let model = stack.model();
        let is_own = |block: &&Block| {
            block.only_for.as_ref().is_none_or(|own| model.services().any(|it| own.contains(it.0)))
        };
        for listed in record.settings.latest.iter().filter(is_own).flat_map(listed_files) {
            let place = real(&stack.folder(top).join(listed));
            let Some(path) = place.to_str().and_then(|it| inside(it, top)) else { continue };
            let can_write = |model: Model<'_>, definition: ServiceView<'_>| {
                writable_by(model, definition).iter().any(|source| place.starts_with(source))
            };
            let mut keys = Keys::new();
            for model in stacks.list.iter().map(|it| it.model()) {
                let declared = model.services().filter(|(_, it)| can_write(model, *it));
                keys.extend(declared.map(|(name, _)| ServiceKey::new(model.project(), name)));
            }
            for (key, recorded) in record.services() {
                let wrote =
                    can_write(Model::new(&recorded.definition), ServiceView::recorded(recorded));
                keys.extend(wrote.then_some(key));
            }
            writers.extend((!keys.is_empty()).then_some((path, keys)));
        }
    }
    writers
}

/// The advice for a compose service that has failed on an earlier version, as after `git revert`, if a
/// listed file has been rewritten since that version ran. Only a rollback brings the file back too.
pub fn way_back(scope: RunScope<'_>, record: &Record, key: &ServiceKey) -> Option<String> {
    let (state, name) = (&scope.cx.state, scope.name());
    let (failed, present) = (&record.last_quarantine(key)?.target, record.service(key)?);
    let mut known = HostFiles::of(state, name).ok().filter(|it| !it.replaced.is_empty())?;
    for release in releases::load(state, name).iter().rev().filter(|it| it.id < record.release) {
        let has_failed = |it: &&ServiceRecord| {
            it.runs_as(failed) || it.image_id == failed.image_id && it.image_id != present.image_id
        };
        let version = release.service(key).filter(has_failed);
        let Some(entry) = version.and_then(|it| known.find(key, it)) else { continue };
        let is_rewritten = |path: &&String| {
            let old = entry.content(path).unwrap_or_default();
            !read_bounded(&scope.top().join(path), old.len() as u64).is_ok_and(|now| now == old)
        };
        let paths = Vec::from_iter(entry.paths().filter(is_rewritten).cloned());
        let (files, id) = (join_first(&paths, ", "), release.id);
        return (!paths.is_empty()).then(|| {
            format!(
                "that version last ran with an earlier content of {files}, which no commit brings \
                 back: `renew rollback {name} --to {id}` restores both, without the settings made since"
            )
        });
    }
    None
}

/// Offers the line that makes a configuration of the file at `path`.
pub fn offer(stacks: &Stacks, top: &Path, path: &str) -> String {
    format!(
        "if it is mere configuration, {} lets later commits and their rollbacks replace it, but never \
         list keys or a database there",
        line_for(stacks, top, path)
    )
}

/// That line in backquotes, for the stack that mounts the file.
pub fn line_for(stacks: &Stacks, top: &Path, path: &str) -> String {
    let place = top.join(path);
    let mounting = stacks.list.iter().find(|stack| {
        let model = stack.model();
        model.services().flat_map(|(_, it)| writable_by(model, it)).any(|it| place.starts_with(it))
    });
    let folder = mounting.or(stacks.list.first()).map_or(top.to_owned(), |it| it.folder(top));
    let steps = folder.ancestors().enumerate();
    let mut relative = steps.filter_map(|(up, above)| {
        Some(Path::new(&"../".repeat(up)).join(place.strip_prefix(above).ok()?))
    });
    let listed = relative.next().unwrap_or(place.clone()).to_string_lossy().into_owned();
    // A path that a shell takes as one word is plain in YAML too, unless it has a comma.
    let is_plain = shell_word(&listed) == listed && !listed.contains([',', ':']);
    let listed = if is_plain { listed } else { Value::from(listed).to_string() };
    format!("`x-renew: {{git_wins: [{listed}]}}`")
}
