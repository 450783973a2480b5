//! What renew remembers of containers beside the record, often for longer than their service exists.

pub(crate) mod arrivals;
pub(crate) mod departed;
pub(crate) mod health_baseline;
pub(crate) mod left_running;
pub(crate) mod start_outage;
pub(crate) mod stopped_orphans;
