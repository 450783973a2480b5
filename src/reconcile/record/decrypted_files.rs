//! Deletes decrypted secret files once nothing needs them any more.
//!
//! renew decrypts the files that sops has encrypted into its state directory, and containers mount
//! these "opened" files. A replaced secret should not stay on disk for ever, but a rollback needs
//! the files of its release. So after a run a file is deleted only if neither git's version, nor a
//! kept release, nor another service, nor a container uses it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::context::Context;
use renew_base::sys::disk::files::Files;
use renew_clients::connections::Clients;
use renew_core::state::{Record, StateDir, releases};
use renew_stacks::model::storage::decrypted;
use renew_stacks::stack::Stacks;

/// Deletes the decrypted files that a service no longer needs, and updates their list (`opened`) in
/// its new record. Returns true if the list has changed, so that the record has to be stored again.
pub fn tidy(
    cx: &Context<'_>,
    service: &str,
    stacks: &Stacks,
    new_record: &mut Record,
    old_record: &Record,
) -> bool {
    // The files that git's version of the stacks uses.
    let mut needed: BTreeSet<PathBuf> =
        stacks.list.iter().flat_map(|it| it.resolved.plain_places.values().cloned()).collect();
    // All of them are listed already, and no new release can have made a listed file obsolete.
    if needed.is_subset(&new_record.decrypted_files)
        && (new_record.decrypted_files.is_empty() || new_record.release == old_record.release)
    {
        return false;
    }
    // The current release and the earlier ones need their files too, for healing and rollbacks.
    let earlier = releases::load(&cx.state, service);
    let all = earlier.iter().flat_map(|it| it.services()).chain(new_record.services());
    needed.extend(all.flat_map(|(_, past)| {
        decrypted::of_definition(&past.definition).into_values().map(PathBuf::from)
    }));
    let of_rollbacks = releases::destination::decrypted_files(&cx.state, service, new_record);
    needed.extend(of_rollbacks.into_iter().map(PathBuf::from));
    let unneeded = &new_record.decrypted_files - &needed;
    // A file that cannot be deleted yet stays in the list, so that a later run tries again.
    new_record.decrypted_files = &needed | &delete(cx.clients, &cx.state, Some(service), unneeded);
    new_record.decrypted_files != old_record.decrypted_files
}

/// Deletes decrypted `files`, except those that the record of a service other than `owner` lists.
/// Returns the files to try again later: those that a container mounts or whose removal has failed,
/// or all candidates if the engine does not answer.
pub fn delete(
    clients: &Clients<'_>,
    state: &StateDir,
    owner: Option<&str>,
    mut files: BTreeSet<PathBuf>,
) -> BTreeSet<PathBuf> {
    // Never delete anything outside renew's folder of decrypted files.
    files.retain(|file| state.is_opened(file) && file.exists());
    if files.is_empty() {
        return files;
    }
    for other in state.recorded().iter().filter(|other| Some(other.as_str()) != owner) {
        let listed = state.record(other).unwrap_or_default().decrypted_files;
        files.retain(|file| !listed.iter().any(|it| it.file_name() == file.file_name()));
    }
    let Ok(Ok(containers)) = clients.engine().map(|engine| engine.lasting_containers()) else {
        return files;
    };
    // A file has a second path, through the link in the working tree.
    let mounts = containers.iter().flat_map(|it| &it.mounts);
    let mounted: BTreeSet<_> = mounts.filter_map(|it| Path::new(&it.source).file_name()).collect();
    files.retain(|file| {
        let name = file.file_name().unwrap_or_default();
        mounted.contains(name) || Files::OWN.remove(&state.opened().join(name)).is_err()
    });
    files
}
