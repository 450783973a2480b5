//! Takes and restores snapshots of users' data. A new image of `db` may migrate its volume so that
//! the old image cannot read it, and a rollback then needs the data from before the change. This is
//! the only code that writes to such data. It deletes nothing but its own unused snapshots, unless
//! a person asks.
//!
//! The submodules, in the order in which a change needs them:
//!
//! - `places` finds the folders behind a list in `snapshot`, and `candidates` all that could be
//!   listed.
//! - `users` finds the containers that mount them, and `members` how the compose services depend on
//!   the data and on each other.
//! - `data_scan` chooses what is copied, given the `obstacles`. `cover` reports that for `doctor`.
//! - `holders` chooses a folder for the copies that no container can read, and `relocation` moves them
//!   when that changes.
//! - `outside` finds what belongs with a snapshot and would not go back with it.
//! - `copy` takes the snapshot with its writers stopped, and `live_copy` while they run. `quota` keeps
//!   the live ones from filling a disk.
//! - `activity` logs what the owners and clients do afterwards, and `traffic` and `neighbours` see who else
//!   could write, since a restore would undo those writes.
//! - `restore` exchanges the folders, and `git_repositories` tells whether that may move the branch.
//!   `postgres` finds the databases that a restore would split, or whose unlogged tables it would empty.
//!
//! Data that a person has moved to another place is the subject of `reconcile::moved_data`.

pub mod activity;
pub mod candidates;
pub mod copy;
pub mod cover;
pub mod data_scan;
pub mod git_repositories;
pub mod holders;
pub mod live_copy;
pub mod members;
pub mod neighbours;
pub mod obstacles;
pub mod outside;
pub mod places;
pub mod postgres;
pub mod quota;
pub mod relocation;
pub mod restore;
pub mod traffic;
pub mod users;

use crate::context::Context;
use crate::record::publish;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::container;
use renew_base::sys::disk::folders;
use renew_core::events::Event;
use renew_core::state::{CopyStage, DataCopy, DataRecord};

/// Deletes the snapshots that are unfinished or no longer needed, and returns true if that changed
/// the record. A snapshot that cannot be deleted is left to the next run.
pub fn delete_unused(data: &mut DataRecord) -> bool {
    let before = data.copies.len();
    data.copies.retain(|copy| {
        // Another inode means that the record is out of date, and that the folder may hold
        // somebody's data. The entry is then dropped, and the folder stays.
        let is_own = || {
            copy.inode.is_none()
                || folders::inode(&copy.path).is_none_or(|it| Some(it) == copy.inode)
        };
        // In a container, renew may not see the folder. The entry then stays for a run that does.
        if copy.stage != CopyStage::Unused || !container::sees(&copy.path) {
            return true;
        }
        if !is_own() {
            return false;
        }
        let removed = folders::remove_copy(&copy.path);
        removed
            .inspect_err(|cause| log::warn!("cannot delete {}: {cause}", copy.path.display()))
            .is_err()
    });
    data.copies.len() != before
}

/// Publishes that a snapshot of a service is deleted, and returns that as a note.
pub fn announce_deletion(cx: &Context<'_>, service: &str, copy: &DataCopy) -> String {
    let message = format!(
        "the snapshot of {} for release {} is deleted: {}",
        copy.of,
        copy.release,
        copy.path.display()
    );
    let event =
        Event::Note { reason: "snapshot_deleted", service: Some(service), message: &message };
    publish::event(cx.clients, cx.config, event);
    message
}

/// The words with which the message of an obstacle begins.
const IMPOSSIBLE: &str = "no snapshot is possible: ";

/// The obstacle to a snapshot.
pub fn impossible(why: impl std::fmt::Display, resolution: impl Into<String>) -> Problem {
    Problem::engine(Cause::SnapshotImpossible, format!("{IMPOSSIBLE}{why}"), resolution)
}

/// The reason that was given to [`impossible`]; `None` for any other problem.
fn why_impossible(problem: &Problem) -> Option<&str> {
    let why = problem.message.trim_start_matches(IMPOSSIBLE);
    (problem.cause == Cause::SnapshotImpossible).then_some(why)
}

#[cfg(test)]
mod tests {
    use super::{CopyStage, DataRecord, delete_unused};
    use renew_base::sys::disk::files::Files;
    use renew_base::sys::disk::folders::exchange;
    use renew_core::state::DataCopy;

    /// A snapshot of `place` that lies at `path`.
    pub(super) fn snapshot(place: &std::path::Path, path: &std::path::Path) -> DataCopy {
        let stored = serde_json::json!({
            "of": "", "place": place, "path": path, "inode": renew_base::sys::disk::folders::inode(path),
            "bytes": 0, "release": 1, "taken": "1970-01-01T00:00:00Z", "stage": "kept",
        });
        serde_json::from_value(stored).unwrap()
    }

    #[test]
    fn an_unused_copy_is_deleted_unless_other_data_has_taken_its_folder() {
        let dir = tempfile::tempdir().unwrap();
        let [live, own, other] =
            ["live", "own", "other"].map(|it| dir.path().canonicalize().unwrap().join(it));
        [&live, &own, &other].into_iter().for_each(|it| Files::OWN.create_dirs(it).unwrap());
        let copies = vec![snapshot(&live, &own), snapshot(&live, &other)];
        let mut data = DataRecord { copies, ..DataRecord::default() };
        data.advance(CopyStage::Kept, CopyStage::Unused);
        exchange(&live, &other).unwrap();
        assert!(delete_unused(&mut data));
        assert_eq!([own.exists(), other.exists()], [false, true]);
    }
}
