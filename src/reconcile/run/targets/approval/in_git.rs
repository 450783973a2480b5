//! Approval by a commit, which lists the ID under `approved` in a stack's `x-renew`. Changes nothing.

use std::path::Path;

use crate::config::stack_settings::APPROVED;
use crate::problem::{Cause, Problem};
use crate::reconcile::run::targets::versions::{Change, Versions};
use crate::reconcile::stack::{Stack, declared};
use crate::text::sanitize::short_id;

/// Returns true if a commit may approve these changes. Whoever can push could also drop the `approval` of
/// a stack, but not that of renew.json.
pub fn is_allowed(at: &Versions<'_>, asking: &[Change<'_>]) -> bool {
    let host = at.scope.configured;
    let host_asks = |change: &Change<'_>| {
        at.needs_approval(&Change { approval: change.setting_in(host), ..change.clone() })
    };
    host.host_settings.reads_stacks && (host.approval_by_commit || !asking.iter().any(host_asks))
}

/// The warning for an ID that is listed in vain.
pub fn not_allowed(id: &str) -> Problem {
    Problem::setup(
        Cause::NoEffect,
        format!(
            "x-renew.{APPROVED} has {id}, but the `approval` of renew.json asks for that change"
        ),
        "approve it on the host, or set \"approval_by_commit\": true there",
    )
}

/// The file that is to list the ID. There is none if a container mounts it or an image is built from it,
/// since the new line would make another target.
pub fn file_for(at: &Versions<'_>, first: &Change<'_>) -> Option<String> {
    let of_change = declared(&at.stacks.list, &first.action.key()).map(|(stack, _)| stack);
    let file = file_of(of_change.or(at.stacks.list.first())?, at)?;
    let mounted =
        at.desired.stacks.iter().flat_map(|it| it.services.values()).flat_map(|it| it.files.keys());
    let recipes = at.stacks.list.iter().flat_map(|stack| stack.resolved.recipes.values());
    let mut sources = mounted.chain(recipes.flat_map(|recipe| recipe.paths.values()));
    (!sources.any(|path| Path::new(&file).starts_with(path))).then_some(file)
}

/// The file of a stack that has its `x-renew`, else its first, if git has that.
fn file_of(stack: &Stack, at: &Versions<'_>) -> Option<String> {
    let of_block = stack.resolved.settings.as_ref().and_then(|places| places.blocks.last());
    let first = || {
        Some(
            stack
                .files(at.scope.top())
                .first()?
                .strip_prefix(at.scope.top())
                .ok()?
                .to_str()?
                .to_owned(),
        )
    };
    let file = of_block.map(|(file, _)| file.clone()).or_else(first)?;
    stack.resolved.tracked.contains_key(&file).then_some(file)
}

/// Names the commit that has written the line with an ID, or else the target.
pub fn approver(at: &Versions<'_>, id: &str) -> String {
    let (git, target) = (at.scope.cx.git, &at.scope.cx.target.id);
    let files: Vec<String> = at.stacks.list.iter().filter_map(|stack| file_of(stack, at)).collect();
    let commit =
        git.last_to_write(target, id, &files).ok().flatten().unwrap_or_else(|| target.clone());
    let author = git.author_and_subject(&commit).map(|(author, _)| format!(" of {author}"));
    format!("commit {}{}", short_id(&commit), author.unwrap_or_default())
}
