//! What the steps of a run share about copies of data: the need for one, its record, and its return.

pub mod data_record;
pub mod data_rollback;
pub mod forecast;
pub mod since_snapshot;
pub mod snapshot_need;
