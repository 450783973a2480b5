//! Moves the copies that a container can read through a parent mount to a place where none can.
//!
//! A move is one rename, so the copy is whole at either path. The record is stored beforehand with the
//! new path, and whoever loads it after a kill looks on which side the folder is.

use super::holders;
use crate::context::Context;
use renew_base::problem::Problem;
use renew_base::sys::disk::folders;
use renew_clients::docker::mounted_folders::MountedFolders;
use renew_core::state::snapshots::relocation::follow_moved_copies;
use renew_core::state::{CopyStage, DataCopy, Record, ServiceLock};

/// Returns true if a container can read a copy of the `record`.
pub fn is_due(record: &Record, mounted: &MountedFolders) -> bool {
    record.data.copies.iter().any(|copy| reader_of(copy, mounted).is_some())
}

/// Moves the readable copies of a `record`, and notes the reader of each that has to stay. Writes nothing
/// if nothing is new.
///
/// # Errors
/// Fails if the record cannot be stored.
pub fn move_readable(
    cx: &Context<'_>,
    lock: &ServiceLock,
    record: &mut Record,
    mounted: &MountedFolders,
) -> Result<(), Problem> {
    let mut is_changed = false;
    for index in 0..record.data.copies.len() {
        let copy = &mut record.data.copies[index];
        let reader = reader_of(copy, mounted).map(str::to_owned);
        let target = reader.as_ref().and_then(|_| {
            let holders = holders::private(cx, mounted, &copy.place, copy.method());
            holders::path_in_first(&holders, &copy.place, copy.path.file_name()?)
        });
        is_changed |= copy.readable_by != reader || copy.moving_to != target;
        (copy.readable_by, copy.moving_to) = (reader, target.clone());
        let Some(to) = target else { continue };
        let from = copy.path.clone();
        cx.state.store(lock, record)?;
        if let Err(cause) = folders::move_copy(&from, &to) {
            log::warn!("{}: cannot move {}: {cause}", lock.service(), from.display());
        }
        follow_moved_copies(record);
        record.data.copies[index].moving_to = None;
        is_changed = true;
    }
    if is_changed { cx.state.store(lock, record) } else { Ok(()) }
}

/// A copy that is being taken, deleted or exchanged stays where it is.
fn reader_of<'m>(copy: &DataCopy, mounted: &'m MountedFolders) -> Option<&'m str> {
    if matches!(copy.stage, CopyStage::Unused | CopyStage::Restoring) {
        return None;
    }
    mounted.reader_of(copy.path.parent()?).filter(|_| !copy.is_gone())
}
