//! What several steps of a run need to know about snapshots, the copies of users' data that are
//! taken before an image changes.
//!
//! `snapshot_need` plans a snapshot, which `forecast` describes for `renew plan` and `entries` for the
//! record. After a failure, `data_rollback` decides whether it may be restored, with facts from
//! `activity` and `since_snapshot`, and `late_check` asks again at the stop. `data_record` keeps the list of
//! snapshots in the service's state file up to date, and `data_report` says what became of the data.
//! `restore_extent` chooses the parts that are restored.
//! `parent_mounts` keeps the copies where no container can read them.

pub mod activity;
pub mod data_record;
pub mod data_report;
pub mod data_rollback;
pub mod entries;
pub mod forecast;
pub mod late_check;
pub mod parent_mounts;
pub mod restore_extent;
pub mod since_snapshot;
pub mod snapshot_need;
