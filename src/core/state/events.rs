//! The stream of events, and what its readers have been told already.

pub mod event_log;
pub mod event_summary;
pub mod receivers;
pub mod reported;
