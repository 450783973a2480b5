//! Notices data that a person has moved or copied to the new source of a mount. Moves nothing
//! itself.
//!
//! Suppose that a commit changes the mount of `db` from `./data` to `/mnt/db`, and a person moves
//! the files there. A rollback to the old definition would start `db` on the abandoned `./data`. So
//! `note` records the move before the change, and `follow` points the earlier release at `/mnt/db`
//! when it comes back.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::Path;

use crate::context::Context;
use crate::snapshots::places::folder_of;
use renew_base::problem::Problem;
use renew_base::sys::container;
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::folders::has_only;
use renew_base::sys::disk::host_path::is_gone;
use renew_clients::git::objects::tracked;
use renew_core::decide::plan::{Action, Desired, ServiceKey};
use renew_core::state::{CopyStage, DataRecord, Record, ServiceRecord};
use renew_stacks::model::storage::data::{Data, written_at};
use renew_stacks::model::{edit, inside};

/// Records the moves of data that a person has made in preparation for the `changes`. Call it
/// before their containers exist, since those may fill the new places themselves.
///
/// # Errors
/// Fails if the engine or git does not answer.
pub fn note(
    cx: &Context<'_>,
    desired: &Desired,
    changes: &[&Action],
    record: &mut Record,
) -> Result<(), Problem> {
    if changes.is_empty() {
        return Ok(());
    }
    let (engine, top) = (cx.clients.engine()?, cx.git.top());
    let services = desired.stacks.iter().flat_map(|stack| stack.services.values());
    let in_use: BTreeSet<Data> =
        services.flat_map(|it| it.mounts.declared.values()).filter_map(Data::of).collect();
    let mut candidates = BTreeSet::new();
    // Find the candidates: a compose service gets new containers (`makes`), and one of its writable
    // mounts leaves a source that no compose service declares any more.
    for new_key in changes.iter().filter(|action| action.makes()).map(|action| action.key()) {
        // If the project is being renamed, the record still has the old name.
        let key = desired.former_key(&new_key).unwrap_or(new_key.clone());
        let Some((released, wanted)) = record.service(&key).zip(desired.service(&new_key)) else {
            continue;
        };
        for (target, from) in written(released).filter(|(_, from)| !in_use.contains(from)) {
            // If the mount has tracked files that differ between the versions, it is not treated as
            // a move: a rollback puts those files back in their old place.
            let tracked = |data: &Data| inside(&name_of(data), top).unwrap_or_default();
            let is_alike =
                |to: &Data| released.files.get(&tracked(&from)) == wanted.files.get(&tracked(to));
            let to = wanted.mounts.declared.get(&target).and_then(Data::of).filter(is_alike);
            candidates.extend(to.map(|to| (key.service.clone(), from, to)));
        }
    }
    if candidates.is_empty() {
        return Ok(());
    }
    // What git has checked out is no sign that a person has brought anything.
    let tracked = tracked::list(cx.git)?;
    let is_tracked = |path: &Path| path.strip_prefix(top).is_ok_and(|it| tracked.has(it));
    let is_written = |path: &Path| {
        inside(&path.to_string_lossy(), top).is_some_and(|it| cx.worktree.diff().is_data(&it))
    };
    let is_of_git =
        |path: &Path| is_tracked(path) && has_only(path, &|it| is_tracked(it) && !is_written(it));
    for (service, from, to) in candidates {
        let folders = [folder_of(engine, &from)?, folder_of(engine, &to)?];
        let sources = [&from, &to].map(name_of);
        enter(&mut record.data, service, sources, [&folders[0], &folders[1]], &is_of_git);
    }
    Ok(())
}

/// Records the change of a mount's source as a move if the new folder has the content of the old
/// one, and else as a fresh start. Snapshots of the old folder follow a move.
fn enter(
    data: &mut DataRecord,
    service: String,
    [old_source, new_source]: [String; 2],
    [old_folder, new_folder]: [&Path; 2],
    is_of_git: &impl Fn(&Path) -> bool,
) {
    // The new source is in use again, so an earlier move away from it no longer applies.
    data.moves.get_mut(&service).and_then(|moves| moves.remove(&new_source));
    let Some(old_names) = entries(old_folder, is_of_git) else { return };
    // Half of the old names are enough, because lock files and logs come and go.
    let has_arrived = entries(new_folder, is_of_git).map_or(old_names.is_empty(), |new_names| {
        !new_names.is_empty() && (&old_names & &new_names).len() * 2 >= old_names.len()
    });
    // If the new folder began as a fresh start, its content is no sign of a move: a version that
    // failed there has filled it by itself.
    if !has_arrived || data.fresh_starts.contains(&new_source) && !old_names.is_empty() {
        data.fresh_starts.insert(new_source);
        return;
    }
    for copy in data
        .copies
        .iter_mut()
        .filter(|it| it.place == old_folder && it.stage != CopyStage::Restoring)
    {
        copy.place = new_folder.to_path_buf();
    }
    data.fresh_starts.remove(&new_source);
    // Earlier moves that ended at the old source lead on to the new one.
    let moves = data.moves.entry(service).or_default();
    moves.values_mut().filter(|it| **it == old_source).for_each(|it| it.clone_from(&new_source));
    moves.insert(old_source, new_source);
}

/// The names in a folder, or one empty name for a file, without what `is_of_git`; `None` if renew may
/// not look. A relative path stands for a volume without a folder, and counts as empty.
fn entries(folder: &Path, is_of_git: &impl Fn(&Path) -> bool) -> Option<BTreeSet<OsString>> {
    if folder.is_relative() || is_gone(folder) || is_of_git(folder) {
        return Some(BTreeSet::new());
    }
    if !container::sees(folder) {
        return None;
    }
    if folder.is_file() {
        return Some([OsString::new()].into());
    }
    Some(
        Files::OWN
            .list(folder)
            .ok()?
            .iter()
            .filter(|it| !is_of_git(it))
            .filter_map(|it| Some(it.file_name()?.to_owned()))
            .collect(),
    )
}

/// Points the mounts of the recorded compose services that `go_back` to where their data is now.
pub fn follow(record: &mut Record, top: &Path, go_back: impl Fn(&ServiceKey) -> bool) {
    for (project, past) in &mut record.projects {
        for (name, service) in &mut past.services {
            let moved = written(service).filter_map(|(target, from)| {
                let from = name_of(&from);
                let to = record.data.moves.get(name)?.get(&from)?;
                Some((
                    target,
                    service.files.get(&inside(&from, top).unwrap_or_default()).cloned(),
                    to,
                ))
            });
            for (target, tracked_files, to) in moved.collect::<Vec<_>>() {
                // A definition that renew does not know cannot be recreated, so it is not
                // rewritten.
                if service.is_known() && go_back(&ServiceKey::new(project, name)) {
                    redirect(service, &target, to);
                    // Git has moved its part of the folder too, and the version now uses that.
                    service.files.extend(inside(to, top).zip(tracked_files));
                }
            }
        }
    }
}

/// The tracked paths that recorded compose services mount only because they `follow` their data. The
/// commits of those versions lack them, so a return to such a commit has to leave them alone.
pub fn followed_paths(record: &Record, top: &Path) -> BTreeSet<String> {
    let mut paths = BTreeSet::new();
    for (key, version) in record.services() {
        let used = |source: &str| inside(source, top).filter(|it| version.files.contains_key(it));
        for (from, to) in record.data.moves.get(&key.service).into_iter().flatten() {
            paths.extend(used(from).and(used(to)));
        }
    }
    paths
}

/// Names each mount that leaves its data behind when a service goes from one record to another.
pub fn left_behind(from: &Record, to: &Record) -> Vec<String> {
    let mut notes = Vec::new();
    for (key, present) in from.services() {
        for (target, abandoned) in written_in_fact(present) {
            let mut next = to.service(&key).into_iter().flat_map(written_in_fact);
            if let Some((_, other)) = next.find(|(at, it)| *at == target && *it != abandoned) {
                notes.push(format!(
                    "{} goes back to {other}; its later writes stay in {abandoned}",
                    key.service
                ));
            }
        }
    }
    notes
}

/// Gives the mount at `target` another source. The containers that had the old one no longer count.
fn redirect(service: &mut ServiceRecord, target: &str, to: &str) {
    edit::move_mount(service, target, to);
    service.binds_elsewhere.remove(target);
    service.mounted_otherwise.remove(target);
    service.containers.clear();
    service.labels.clear();
    service.inputs.clear();
}

/// The writable mounts of a recorded compose service, each with its path in the container.
fn written(past: &ServiceRecord) -> impl Iterator<Item = (String, Data)> + use<> {
    written_at(&past.definition)
}

/// As [`written`], but with the paths that the containers really mount if they were created in
/// another directory.
fn written_in_fact(past: &ServiceRecord) -> impl Iterator<Item = (String, Data)> {
    written(past).map(|(target, data)| {
        let old = past.binds_elsewhere.get(&target).filter(|old| !is_gone(Path::new(old)));
        (target, old.map_or(data, |old| Data::Path(old.into())))
    })
}

fn name_of(data: &Data) -> String {
    match data {
        Data::Volume(name) => name.clone(),
        Data::Path(path) => path.to_string_lossy().into_owned(),
    }
}
