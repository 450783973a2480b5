//! Finds the compose services that an earlier renew may have left stale: it built nothing unasked,
//! and recorded no files for a mount of the root. They are *spared*, so a run does not change them
//! before a person or a commit asks for that.

use std::collections::BTreeMap;

use crate::stack::{Stacks, declared};
use renew_base::problem::Problem;
use renew_clients::git::objects::tree;
use renew_clients::git::{EntryKind, Git};
use renew_core::config::Service;
use renew_core::decide::plan::{Desired, DesiredService, ServiceKey};
use renew_core::state::record::upgrade::Spared;
use renew_core::state::{Record, ServiceRecord};

/// Lists the spared compose services in a record that has no such list yet.
///
/// # Errors
/// Fails if git cannot list the commit of the release.
pub(super) fn enter(
    git: &Git<'_>,
    service: &Service,
    stacks: &Stacks,
    desired: &Desired,
    record: &mut Record,
) -> Result<(), Problem> {
    if record.spared_by_upgrade.is_some() {
        return Ok(());
    }
    let (has_run, mut spared) = (!record.projects.is_empty(), Vec::new());
    for (key, wanted) in desired.services().filter(|_| has_run) {
        let Some((stack, definition)) = declared(&stacks.list, &key) else { continue };
        let is_built = stack.resolved.recipes.contains_key(&key.service)
            && service.for_compose_service(&key.service).builder.is_none();
        let has_root = stack.mounts_own_root(definition, git.top());
        if has_root {
            add_root(git, &key, wanted, record)?;
        }
        if is_built || has_root {
            spared.push(Spared { sha256: stack.sha256_with_sources(&key.service, wanted), key });
        }
    }
    record.spared_by_upgrade = Some(spared);
    Ok(())
}

/// Gives each entry of a compose service the files of the root that its commit had.
fn add_root(
    git: &Git<'_>,
    key: &ServiceKey,
    wanted: &DesiredService,
    record: &mut Record,
) -> Result<(), Problem> {
    let of_release = record.commit.clone();
    if let Some(released) = record.service_mut(key) {
        // If that commit is gone, the files are unknown, and so differ.
        let files = root_at(git, released.files_commit(&of_release))?;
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
fn root_at(git: &Git<'_>, commit: &str) -> Result<BTreeMap<String, String>, Problem> {
    let Some(commit) = git.commit(commit)? else { return Ok(BTreeMap::new()) };
    let (listing, mut files) = (tree::list(git, &commit.tree)?, BTreeMap::new());
    for entry in
        listing.entries().filter(|it| !it.path.contains('/') && it.kind != EntryKind::LeftOut)
    {
        let suffix = if entry.kind == EntryKind::Program { ServiceRecord::PROGRAM } else { "" };
        files.insert(entry.path.to_owned(), format!("{}{suffix}", entry.oid));
    }
    Ok(files)
}
