//! The record and clean-up steps of a run.

mod against_git;
mod dependents;
mod failures;
mod health_baseline;
mod orphans;
pub mod outcome;
mod pending;
pub mod quarantine;
mod questions;
mod release;
mod shared_tags;
pub mod slot_return;
pub mod summary;
