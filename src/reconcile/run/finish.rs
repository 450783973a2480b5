//! The record and clean-up steps of a run.

pub mod outcome;
pub mod release;
pub mod slot_return;
pub mod summary;
