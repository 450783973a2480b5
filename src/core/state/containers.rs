//! What renew remembers of containers beside the record, often for longer than their service exists.

pub mod arrivals;
pub mod departed;
pub mod health_baseline;
pub mod left_running;
pub mod start_outage;
pub mod stopped_orphans;
