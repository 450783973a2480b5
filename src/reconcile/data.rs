//! Snapshots of users' data, and their restore: the only code that writes to such data. It deletes
//! nothing but its own unused copies, unless a person asks.
//!
//! `places` finds the folders behind `snapshot`, and `users` the containers that mount them; `survey`
//! checks that they can be copied; `copy` takes the snapshot; `unattended` judges a change that a kill
//! has left alone; `restore` exchanges the folders.

pub mod copy;
pub mod places;
pub mod restore;
pub mod survey;
pub mod unattended;
pub mod users;

use crate::problem::{Cause, Problem};
use crate::state::{CopyStage, DataRecord};
use crate::sys::folders;

/// Deletes the unused copies, and returns true if that changed the record. One that cannot be deleted
/// is left to the next run.
pub fn delete_unused(data: &mut DataRecord) -> bool {
    let before = data.copies.len();
    data.copies.retain(|copy| {
        // Another inode means that the record is out of date, and that this may be somebody's data.
        let is_own = || {
            copy.inode.is_none()
                || folders::inode(&copy.path).is_none_or(|it| Some(it) == copy.inode)
        };
        if copy.stage != CopyStage::Unused || !is_own() {
            return copy.stage != CopyStage::Unused;
        }
        let removed = folders::remove_copy(&copy.path);
        removed
            .inspect_err(|cause| log::warn!("cannot delete {}: {cause}", copy.path.display()))
            .is_err()
    });
    data.copies.len() != before
}

/// The obstacle to a snapshot.
pub fn impossible(why: impl std::fmt::Display, resolution: impl Into<String>) -> Problem {
    Problem::engine(
        Cause::SnapshotImpossible,
        format!("no snapshot is possible: {why}"),
        resolution,
    )
}
