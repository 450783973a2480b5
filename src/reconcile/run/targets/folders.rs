//! The folders from which the containers of a service may have been made. A container names the
//! directory of its compose file, and one from an unknown directory counts as made elsewhere. When
//! a commit moves a compose file, the record therefore remembers the old folder.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use crate::run::scope::RunScope;
use renew_base::sys::disk::fs::real;
use renew_base::sys::disk::path::is_yaml;
use renew_core::state::Record;
use renew_stacks::stack::Stacks;

/// Returns the folders of the configuration, plus those that the service's compose files have left.
/// Notes a newly left folder in the record, since the containers name it until they change.
pub(super) fn with_former(
    scope: RunScope<'_>,
    stacks: &Stacks,
    record: &mut Record,
) -> Arc<BTreeSet<String>> {
    // `record.paths` has the repository's paths that the deployed version uses. If a stack's first
    // compose file is not among them, it may have moved. The folders of all YAML files that are no
    // longer used then count as former ones.
    let files = stacks.list.iter().filter_map(|stack| stack.spec.files.first()?.to_str());
    if files.into_iter().any(|file| !record.paths.contains(file)) {
        let left = &record.paths - &stacks.paths();
        record.former_folders.extend(
            left.iter()
                .filter(|it| is_yaml(it))
                .filter_map(|it| Some(Path::new(it).parent()?.to_owned())),
        );
    }
    let mut directories = scope.cx.directories();
    for folder in &record.former_folders {
        Arc::make_mut(&mut directories)
            .insert(real(&scope.top().join(folder)).to_string_lossy().into_owned());
    }
    directories
}
