//! The IDs with which a commit approves a waiting change or accepts a refused one. renew shows an
//! ID, and a person lists it under `approved` or `accepted` in a stack's `x-renew`. This module
//! makes the IDs, looks them up, and finds the commit that has listed one.

use std::path::Path;

use serde_json::json;

use crate::run::scope::RunScope;
use renew_base::secrets::hide;
use renew_base::sys::disk::fs::text_or_empty;
use renew_base::sys::sha256::sha256;
use renew_base::text::sanitize::short_id;
use renew_core::config::stack_settings::{ID_CHARS, IdList};
use renew_stacks::stack::{Stack, Stacks};

/// Makes the ID for a `subject`. The hash is keyed with what only this host knows, because the
/// subject may contain passwords and the ID appears in notices.
pub fn id_for(scope: RunScope<'_>, subject: &str) -> String {
    // The key is the creation time of the git directory, together with the machine id.
    let created = scope.cx.git.git_dir().metadata().and_then(|it| it.created()).ok();
    let machine = text_or_empty(Path::new("/etc/machine-id"), 64);
    format!("{:.ID_CHARS$}", sha256(&format!("{machine} {}{subject}", json!(created))))
}

/// Returns true if any of the stacks has an ID in this list.
pub fn is_listed(stacks: &Stacks, list: IdList, id: &str) -> bool {
    stacks.settings.iter().flat_map(|it| &it.blocks).any(|block| block.lists(list, id))
}

/// The file in which to list an ID: the one with the stack's `x-renew`, else its first compose
/// file. Returns `None` if git does not track that file.
pub fn file_of(stack: &Stack, scope: RunScope<'_>) -> Option<String> {
    let of_block = stack.resolved.settings.as_ref().and_then(|places| places.blocks.last());
    let first = || {
        Some(stack.files(scope.top()).first()?.strip_prefix(scope.top()).ok()?.to_str()?.to_owned())
    };
    let file = of_block.map(|(file, _)| file.clone()).or_else(first)?;
    stack.resolved.tracked.contains_key(&file).then_some(file)
}

/// Names the commit that has written the line with an ID, as in "commit 1a2b3c4 of Ann". If git
/// cannot tell, it names the commit that is being deployed.
pub fn writer_of(scope: RunScope<'_>, stacks: &Stacks, id: &str) -> String {
    let (git, target) = (scope.cx.git, &scope.cx.target.id);
    let files: Vec<String> = stacks.list.iter().filter_map(|stack| file_of(stack, scope)).collect();
    let commit =
        git.last_to_write(target, id, &files).ok().flatten().unwrap_or_else(|| target.clone());
    let author = git.author_and_subject(&commit).map(|(author, _)| format!(" of {author}"));
    hide(&format!("commit {}{}", short_id(&commit), author.unwrap_or_default()))
}
