//! Keeps an upgrade of renew from restarting anything. Changes no container.
//!
//! Earlier versions built nothing unasked, followed no tag beside a `build:` section, and let a mount
//! of the root follow the branch. So a host may have run stale code for months, and nobody expects
//! that to change with renew's version. The first run *spares* these compose services. Each that turns
//! out to be stale waits for `renew accept`, or until git declares something else for it.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use super::difference;
use super::versions::Versions;
use renew_clients::git::{self, EntryKind};
use renew_core::decide::effective_version::{WaitList, Waiter, Why};
use renew_core::decide::next_command::NextCommand;
use renew_core::decide::plan::{Desired, DesiredService, Registry, ServiceKey};

use crate::run::scope::RunScope;
use renew_base::problem::Problem;
use renew_base::sys::sha256::sha256;
use renew_core::state::record::upgrade::Spared;
use renew_core::state::{Record, ServiceRecord};
use renew_stacks::stack::{Stack, Stacks, declared};

/// Completes a record that an earlier version has written, and lists in it what is spared.
///
/// # Errors
/// Fails if git cannot list the commit of the release.
pub fn enter(
    scope: RunScope<'_>,
    stacks: &Stacks,
    desired: &Desired,
    record: &mut Record,
) -> Result<(), Problem> {
    if record.spared_by_upgrade.is_some() || stacks.resolve_error.is_some() {
        return Ok(());
    }
    let (has_run, mut spared) = (!record.projects.is_empty(), Vec::new());
    for (key, wanted) in desired.services().filter(|_| has_run) {
        let Some((stack, service)) = declared(&stacks.list, &key) else { continue };
        let is_built = stack.resolved.recipes.contains_key(&key.service)
            && scope.service.for_compose_service(&key.service).builder.is_none();
        let has_root = stack.mounts_own_root(service, scope.top());
        if has_root {
            add_root(scope, &key, wanted, record)?;
        }
        if is_built || has_root {
            spared.push(Spared { sha256: hash_of(stack, &key, wanted), key });
        }
    }
    record.spared_by_upgrade = Some(spared);
    Ok(())
}

/// Gives each entry of a compose service the files of the root that its commit had.
fn add_root(
    scope: RunScope<'_>,
    key: &ServiceKey,
    wanted: &DesiredService,
    record: &mut Record,
) -> Result<(), Problem> {
    let of_release = record.commit.clone();
    if let Some(released) = record.service_mut(key) {
        // If that commit is gone, the files are unknown, and so differ.
        let files = root_at(scope, released.files_commit(&of_release))?;
        released.files.extend(files);
    }
    // A change that has begun or has failed is still that of git.
    let begun = record.attempts.get_mut(&key.project).and_then(|it| it.get_mut(&key.service));
    let failed = record.quarantine.get_mut(&key.project).and_then(|it| it.get_mut(&key.service));
    let failed = failed.into_iter().flatten().map(|it| &mut it.target);
    for entry in begun.map(|it| &mut it.goal).into_iter().chain(failed) {
        let root = wanted.files.iter().filter(|(path, _)| !path.contains('/'));
        entry.files.extend(root.map(|(path, id)| (path.clone(), id.clone())));
    }
    Ok(())
}

/// The entries at the top of a commit, as [`ServiceRecord::files`] has them.
fn root_at(scope: RunScope<'_>, commit: &str) -> Result<BTreeMap<String, String>, Problem> {
    let Some(commit) = scope.cx.git.commit(commit)? else { return Ok(BTreeMap::new()) };
    let (listing, mut files) =
        (git::objects::tree::list(scope.cx.git, &commit.tree)?, BTreeMap::new());
    for entry in
        listing.entries().filter(|it| !it.path.contains('/') && it.kind != EntryKind::LeftOut)
    {
        let suffix = if entry.kind == EntryKind::Program { ServiceRecord::PROGRAM } else { "" };
        files.insert(entry.path.to_owned(), format!("{}{suffix}", entry.oid));
    }
    Ok(files)
}

/// A hash of all that git declares for a compose service, and of the sources of its image.
fn hash_of(stack: &Stack, key: &ServiceKey, wanted: &DesiredService) -> String {
    let sources = stack.resolved.recipes.get(&key.service).map(|recipe| &recipe.parts);
    sha256(&json!([wanted.definition, wanted.image, wanted.files, sources]).to_string())
}

/// Lets the spared compose services wait that are stale. Returns those that stay spared.
pub fn review(at: &Versions<'_>, waiting: &mut WaitList) -> Option<Vec<Spared>> {
    let (record, observed) = (&at.observation.record, &at.observation.observed);
    let mut spared = record.spared_by_upgrade.clone()?;
    if spared.is_empty() || at.stacks.resolve_error.is_some() {
        return Some(spared);
    }
    // What git has redeclared since the release is an ordinary change, and would have been made anyway.
    let mut released = BTreeSet::from_iter(spared.iter().map(|it| it.key.clone()));
    released.retain(|key| record.service(key).is_some());
    let redeclared = difference::redeclared(at.stacks, at.desired, record, &released);
    let changes = at.changes(observed);
    let command = NextCommand::Accept.command(at.scope.name());
    spared.retain(|Spared { key, sha256 }| {
        let Some(((stack, _), wanted)) =
            declared(&at.stacks.list, key).zip(at.desired.service(key))
        else {
            return false;
        };
        if hash_of(stack, key, wanted) != *sha256 || redeclared.contains(key) {
            return false;
        }
        let is_stale = changes.iter().any(|it| it.belongs_to(key));
        if is_stale {
            waiting.add(Waiter::ComposeService(key.clone()), Why::Upgrade(command.clone()));
        }
        let image = observed.images.get(&wanted.image);
        is_stale
            || at.exempt.contains(key)
            || image.is_some_and(|it| matches!(it.registry, Registry::Unknown(_)))
    });
    Some(spared)
}
