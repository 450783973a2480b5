//! The last two steps of a run, after its containers have been changed and verified.
//!
//! The record step begins in `outcome`. It stores the service's record, the state file that
//! describes the current release, and decides the result of the run. The clean-up step, in
//! `summary`, runs `clean_script` and completes the report. Each of the other modules works out one
//! part of the record or the report. Only `lost_sites` comes later still.

mod against_git;
mod dependents;
mod failures;
mod health_baseline;
pub mod lost_sites;
mod orphans;
pub mod outcome;
mod pending;
pub mod quarantine;
mod release;
mod shared_tags;
pub mod slot_return;
pub mod summary;
mod wait_report;
