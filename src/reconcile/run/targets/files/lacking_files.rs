//! Names the files that a stack would lose by moving from another directory into renew's working
//! tree. Reads no content and changes nothing.
//!
//! Suppose that another tool started `shop` in `/opt/tool/shop`, where an untracked `.env` and
//! `uploads/` lie. New containers would find neither, so renew refuses the move until a person
//! accepts it. This module adds to that refusal which files to copy first. A stack that uses no
//! such file moves unasked.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::observe::Observation;
use crate::record::elsewhere;
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::folders::has_only;
use renew_base::sys::disk::fs::real;
use renew_base::sys::disk::host_path::is_gone;
use renew_base::sys::disk::path::normal;
use renew_base::text::sanitize::one_line;
use renew_core::decide::plan::{Desired, RefusalKind, ServiceKey, refusals};
use renew_core::state::ServiceRecord;
use renew_stacks::model::inside;
use renew_stacks::model::storage::binds::binds_of;
use renew_stacks::stack::{Stack, Stacks, declared};

/// The most files that a refusal names inside one mounted folder. With more, it names the folder.
const NAMED_IN_FOLDER_MAX: usize = 5;
/// The most entries of one mounted folder that are compared, since it may hold a library of photos.
const COMPARED_MAX: usize = 10_000;

/// For each project that runs from another directory, the description of its refusal and the places
/// to compare. They are compared only when a refusal is shown, so a run without work reads no
/// folder.
#[derive(Default)]
pub struct LackingFiles(Vec<(String, Places)>);

/// The files that one project gets from its folder, each with its old and its new place.
#[derive(Default)]
struct Places {
    /// The other directories.
    folders: BTreeSet<PathBuf>,
    /// The host paths of bind mounts.
    mounts: BTreeSet<(PathBuf, PathBuf)>,
    /// The env files that compose would read if they existed.
    env_files: BTreeSet<(PathBuf, PathBuf)>,
}

impl LackingFiles {
    /// Collects the places to compare for each project whose move is refused. They cover all its
    /// compose services that run from another directory, since one consent lets them all move.
    pub(in crate::run::targets) fn find(
        worktree_root: &Path,
        stacks: &Stacks,
        desired: &Desired,
        observation: &Observation,
    ) -> LackingFiles {
        let versions = from_elsewhere(desired, observation);
        if versions.is_empty() {
            return LackingFiles::default();
        }
        // A refusal is a refusal, and `ProjectMismatch` is the one for another directory.
        let found = refusals(desired, &stacks.memory(&observation.record), &observation.observed);
        let mut all = Vec::new();
        for refusal in found.into_iter().filter(|it| it.kind == RefusalKind::ProjectMismatch) {
            let mut places = Places::default();
            for (key, seen) in versions.iter().filter(|(key, _)| key.project == refusal.project) {
                places.add(worktree_root, stacks, key, seen, observation);
            }
            all.push((refusal.description, places));
        }
        LackingFiles(all)
    }

    /// Appends the lacking files to each description of such a refusal in `text`.
    pub fn add_to(&self, text: &mut String) {
        for (description, places) in &self.0 {
            if text.contains(description) {
                *text = text.replace(description, &format!("{description}{}", places.describe()));
            }
        }
    }
}

/// Finds the projects from another directory that can move without loss: renew has adopted all their
/// containers, and none of them uses a file of that directory.
pub(in crate::run::targets) fn free_to_move(
    worktree_root: &Path,
    stacks: &Stacks,
    desired: &Desired,
    observation: &Observation,
) -> BTreeSet<String> {
    let versions = from_elsewhere(desired, observation);
    let mut projects = BTreeSet::from_iter(versions.iter().map(|(key, _)| key.project.clone()));
    for (key, seen) in &versions {
        let mut places = Places::default();
        places.add(worktree_root, stacks, key, seen, observation);
        // The build of a person may have read any file there.
        let is_bound = observation.record.service(key).is_none_or(|it| it.unlike.is_some())
            || desired.service(key).is_some_and(|it| it.build)
            || seen.uses_other_directory()
            || !places.mounts.is_empty()
            || places.lacking_env_files().next().is_some();
        if is_bound {
            projects.remove(&key.project);
        }
    }
    projects
}

/// Finds the compose services that run from another directory (`elsewhere`), with the host paths that
/// they mount. The record gives a start, and the present containers update it.
fn from_elsewhere(
    desired: &Desired,
    observation: &Observation,
) -> Vec<(ServiceKey, ServiceRecord)> {
    let mut versions = Vec::new();
    for (key, _) in desired.services() {
        let mut seen = ServiceRecord::default();
        if let Some(recorded) = observation.record.service(&key) {
            seen.elsewhere.clone_from(&recorded.elsewhere);
            seen.binds_elsewhere.clone_from(&recorded.binds_elsewhere);
        }
        elsewhere::note(&mut seen, &key, observation, &desired.directories);
        versions.extend(seen.elsewhere.is_some().then_some((key, seen)));
    }
    versions
}

impl Places {
    /// Adds the places of one compose service, whose containers were `seen` in another directory.
    fn add(
        &mut self,
        worktree_root: &Path,
        stacks: &Stacks,
        key: &ServiceKey,
        seen: &ServiceRecord,
        observation: &Observation,
    ) {
        let Some((stack, service)) = declared(&stacks.list, key) else { return };
        let Some(other) = seen.elsewhere.as_deref().map(Path::new) else { return };
        for (target, new) in binds_of(&stack.model().definition(service)) {
            let Some(old) = seen.binds_elsewhere.get(&target) else { continue };
            let new = real(Path::new(&new));
            if new != Path::new(old) && !is_coming(stack, worktree_root, &new) {
                self.mounts.insert((old.into(), new));
            }
        }
        // `untracked` has the files outside git that compose reads, or would read if they existed.
        let folder = stack.folder(worktree_root);
        for (new, _) in &stack.resolved.untracked {
            self.env_files.insert((counterpart(new, &folder, other), new.clone()));
        }
        // Only a label names the files that the old tool passed with `--env-file`.
        let given = observation.containers_of(key).flat_map(|container| container.env_files());
        for old in given.map(|file| real(&file)).filter(|file| file.starts_with(other)) {
            let new = counterpart(&old, other, &folder);
            if !is_coming(stack, worktree_root, &new) {
                self.env_files.insert((old, new));
            }
        }
        self.folders.insert(other.to_path_buf());
    }

    fn lacking_env_files(&self) -> impl Iterator<Item = &PathBuf> {
        self.env_files
            .iter()
            .filter(|(old, new)| old.is_file() && is_lacking(old, new))
            .map(|(old, _)| old)
    }

    /// The words that continue the description of the refusal; empty if nothing is lacking.
    fn describe(&self) -> String {
        let mut lacking = BTreeSet::new();
        for (old, new) in self.mounts.iter().filter(|(old, _)| !is_gone(old)) {
            lacking.extend(lacking_in(old, new));
        }
        lacking.extend(self.lacking_env_files().cloned());
        let mut text = String::new();
        if !lacking.is_empty() {
            text += &format!("; the new folder lacks {}", listed(&lacking));
        }
        // Also name the places that renew cannot read, but no place inside another such place.
        let mut unread = self.folders.clone();
        unread.extend(self.mounts.iter().map(|(old, _)| old.clone()));
        unread.retain(|path| is_unread(path) && !lacking.contains(path));
        let outermost =
            unread.iter().filter(|it| !it.ancestors().skip(1).any(|up| unread.contains(up)));
        let outermost: BTreeSet<PathBuf> = outermost.cloned().collect();
        if !outermost.is_empty() {
            let places = listed(&outermost);
            text += &format!("; renew cannot read {places}, so look there for other files to copy");
        }
        text
    }
}

/// Returns true for a path that the commit brings, and that the working tree does not have yet.
fn is_coming(stack: &Stack, worktree_root: &Path, path: &Path) -> bool {
    let Some(tracked) = inside(&path.to_string_lossy(), worktree_root) else { return false };
    let is_in_commit = stack.resolved.sources.contains_key(&tracked)
        || stack.resolved.tracked.contains_key(&tracked);
    is_in_commit && !path.exists()
}

/// The path that lies relative to the new folder as this one does to the old folder. From `/a/shop`
/// to `/b/shop`, the counterpart of `/a/common.env` is `/b/common.env`.
fn counterpart(path: &Path, old_folder: &Path, new_folder: &Path) -> PathBuf {
    let mut base = new_folder.to_path_buf();
    for common in old_folder.ancestors() {
        if let Ok(below) = path.strip_prefix(common) {
            return normal(&base.join(below));
        }
        base.push("..");
    }
    path.to_path_buf()
}

/// Lists what the `old` place of a mount has and the `new` one lacks: a few files in it, or the
/// place itself if all of it or too many files are lacking.
fn lacking_in(old: &Path, new: &Path) -> Vec<PathBuf> {
    let (mut found, mut n_compared) = (Vec::new(), 0);
    let mut open = vec![(old.to_path_buf(), new.to_path_buf())];
    while let Some((here, there)) = open.pop().filter(|_| n_compared < COMPARED_MAX) {
        n_compared += 1;
        if is_lacking(&here, &there) {
            found.push(here);
        } else if here.symlink_metadata().is_ok_and(|it| it.is_dir()) {
            for entry in Files::OWN.list(&here).unwrap_or_default() {
                let name = entry.file_name().filter(|name| *name != ".git");
                open.extend(name.map(|name| (entry.clone(), there.join(name))));
            }
        }
        if found.len() > NAMED_IN_FOLDER_MAX {
            return vec![old.to_path_buf()];
        }
    }
    found
}

/// Returns true if the `new` path has nothing of the `old` one: it is missing, is empty while the
/// old one is not, or is a folder in place of a file. Docker makes such a folder when it is asked
/// to mount a missing file.
fn is_lacking(old: &Path, new: &Path) -> bool {
    let Ok(found) = fs::metadata(new) else { return is_gone(new) && !new.is_symlink() };
    let is_empty = |path: &Path| match fs::metadata(path) {
        Ok(file) if file.is_file() => file.len() == 0,
        // No entry passes this test, so only an empty folder does.
        Ok(_) | Err(_) => has_only(path, &|_| false),
    };
    found.is_dir() && old.is_file() || is_empty(new) && !is_empty(old)
}

/// Returns true for a place that the host may have, and into which renew cannot look.
fn is_unread(path: &Path) -> bool {
    match fs::metadata(path) {
        Ok(found) => found.is_dir() && fs::read_dir(path).is_err(),
        Err(_) => !is_gone(path),
    }
}

fn listed(paths: &BTreeSet<PathBuf>) -> String {
    Vec::from_iter(paths.iter().map(|path| one_line(&path.to_string_lossy()))).join(", ")
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::counterpart;

    #[test]
    fn a_path_has_its_counterpart_in_another_folder() {
        for (path, expected) in [
            ("/srv/stacks/shop/.env", "/opt/tool/7/shop/.env"),
            ("/srv/stacks/shop/env/a.env", "/opt/tool/7/shop/env/a.env"),
            ("/srv/stacks/common.env", "/opt/tool/7/common.env"),
        ] {
            let [from, to] = ["/srv/stacks/shop", "/opt/tool/7/shop"].map(Path::new);
            assert_eq!(counterpart(path.as_ref(), from, to), Path::new(expected));
        }
    }
}
