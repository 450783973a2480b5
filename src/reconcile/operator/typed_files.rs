//! Makes `renew compose` see the files of a stack as a person has them in the working tree.
//!
//! renew resolves stacks in an *export*, a private copy of a commit. That lacks a hotfix which was
//! typed on the host, and may have files of a change that still waits. So the files of the working
//! tree are written into the export. If another service has moved a shared file ahead, such as a
//! `common.yml` that both include, the export gets back the version that fits this service.

use std::collections::BTreeSet;
use std::path::Path;

use super::held_back::HeldBack;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::fs::{read_bounded, real};
use renew_base::sys::disk::path::is_yaml;
use renew_clients::git::Git;
use renew_clients::git::fast_forward::is_ancestor;
use renew_core::config::{Config, Service, tree_top};
use renew_core::state::{Record, STACKS_MAX, StateDir};
use renew_stacks::resolve::Resolver;
use renew_stacks::resolve::env_file::BYTES_MAX;

/// Brings the compose files, env files and encrypted files of the working tree into the export, so
/// that a hotfix counts and a waiting commit does not. Scripts stay as they were committed.
pub fn copy_local_edits(
    resolver: &Resolver<'_>,
    state: &StateDir,
    service: &Service,
) -> Result<(), Problem> {
    let export = resolver.whole_export("")?;
    // Collect the files that compose may read: those that look like compose or env files, and those
    // that it read or that were decrypted when the stacks were last resolved.
    let mut inputs = BTreeSet::from_iter(export.possible_inputs().tracked);
    inputs.retain(|path| {
        let name = path.rsplit('/').next().unwrap_or_default();
        is_yaml(name) || name.contains(".env")
    });
    let name = service.name.as_str();
    for last in (0..STACKS_MAX).map_while(|index| state.cached(name, index)) {
        inputs.extend(
            last.tracked.into_keys().chain(last.plain_places.into_keys()).chain(last.decrypted),
        );
    }
    // Add the files that stay at an older commit while a change waits.
    let held_paths = state.record(name).unwrap_or_default().pending.files;
    let held_paths: BTreeSet<String> =
        held_paths.into_values().flat_map(|files| files.paths).collect();
    for path in &inputs | &held_paths {
        let in_tree = resolver.git().top().join(&path);
        let content = match read_bounded(&in_tree, BYTES_MAX) {
            Ok(content) => content,
            // The waiting commit adds this env file, so the working tree lacks it. It is emptied,
            // because the export would write a removed file again.
            Err(_) if held_paths.contains(&path) && path.ends_with(".env") && !in_tree.exists() => {
                Vec::new()
            }
            Err(_) => continue,
        };
        write_into(export.root(), &path, &content)?;
    }
    Ok(())
}

/// The files that compose reads for a release: all paths that it uses, except the mounted ones.
fn defining_paths(record: &Record) -> BTreeSet<String> {
    &record.paths - &record.services().flat_map(|(_, past)| past.files.keys().cloned()).collect()
}

/// The files that compose reads for a release, and that the runs of other services may update.
pub struct SharedFiles {
    pub paths: BTreeSet<String>,
    /// The commits at which their other users may keep them.
    commits: BTreeSet<String>,
}

impl SharedFiles {
    /// Returns true if another service has moved a file from an `older` commit to this `content`.
    fn is_moved_to(
        &self,
        git: &Git<'_>,
        older: &str,
        path: &str,
        content: &[u8],
    ) -> Result<bool, Problem> {
        for commit in self.commits.iter().filter(|_| self.paths.contains(path)) {
            if is_ancestor(git, older, commit)?
                && git.content_at(commit, path)?.as_deref() == Some(content)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Finds the defining files that another service uses too, or has removed.
pub fn shared_files(
    config: &Config,
    state: &StateDir,
    service: &Service,
    record: &Record,
) -> SharedFiles {
    let mut commits = BTreeSet::new();
    let mut paths = if service.is_observed() { BTreeSet::new() } else { defining_paths(record) };
    if !paths.is_empty() {
        let others = config.here().filter(|other| other.name != service.name);
        let records = others.filter_map(|other| state.record(other.name.as_str()).ok());
        let mut used = BTreeSet::new();
        for theirs in records.filter(|theirs| !theirs.paths.is_disjoint(&paths)) {
            used.extend(theirs.paths);
            commits.insert(theirs.commit);
            commits.extend(theirs.pending.files.into_values().map(|files| files.commit));
        }
        let top = tree_top(&config.repo.dir);
        paths.retain(|path| used.contains(path) || !top.join(path).exists());
    }
    SharedFiles { paths, commits }
}

/// Puts the older versions of the `shared` files into the export, and returns true if it wrote any.
///
/// Another service may have moved them towards `head` while this service had no run, as in a pause.
/// Nothing is written if this service has followed the move and none of its files is still an older
/// one. It has followed if a file that only it uses is at `head`, or if its containers have left
/// the release.
pub fn complete_older_files(
    resolver: &Resolver<'_>,
    head: &str,
    record: &Record,
    held_back: &HeldBack<'_>,
    shared: &SharedFiles,
) -> Result<bool, Problem> {
    let git = resolver.git();
    // The files of this service belong to the commit at which a waiting change keeps them, or else
    // to that of its release.
    let held_files = record.pending.files.values().find(|files| files.release <= record.release);
    let older = held_files.map_or(&record.commit, |files| &files.commit);
    if shared.paths.is_empty() || older == head || git.commit(older)?.is_none() {
        return Ok(false);
    }
    let mut to_put_back = Vec::new();
    let mut has_older_file = false;
    let mut has_followed = !held_back.is_on_release();
    for path in defining_paths(record) {
        let in_tree = git.top().join(&path);
        if in_tree.is_symlink() || in_tree.is_dir() {
            continue;
        }
        let new = git.content_at(head, &path)?;
        let Some(old) = git.content_at(older, &path)? else { continue };
        let present = read_bounded(&in_tree, BYTES_MAX).ok();
        // The cases, in order: another service has moved the file to a commit other than `head`;
        // the file is the same in both commits; it is not at `head` yet; it is shared and at
        // `head`; only this service uses it and it is at `head`.
        if let Some(content) = present.as_ref().filter(|it| **it != old && present != new)
            && shared.is_moved_to(git, older, &path, content)?
        {
            to_put_back.push((path, old));
        } else if Some(&old) == new.as_ref() {
            continue;
        } else if present != new {
            has_older_file = true;
        } else if shared.paths.contains(&path) {
            to_put_back.push((path, old));
        } else {
            has_followed = true;
        }
    }
    if has_followed && !has_older_file {
        return Ok(false);
    }
    for (path, content) in &to_put_back {
        write_into(resolver.whole_export(path)?.root(), path, content)?;
    }
    Ok(!to_put_back.is_empty())
}

fn write_into(export: &Path, path: &str, content: &[u8]) -> Result<(), Problem> {
    let place = export.join(path);
    // A link of the commit must not lead the write out of the export.
    if !real(&place).starts_with(real(export)) || place.is_symlink() {
        return Ok(());
    }
    let written = Files::OWN
        .create_private_dirs(place.parent().unwrap_or(export))
        .and_then(|()| Files::OWN.write(&place, content));
    written.map_err(|cause| {
        let message = format!("cannot write {}: {cause}", place.display());
        Problem::setup(Cause::Export, message, "free space there, or make it writable")
    })
}
