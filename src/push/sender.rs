//! The operator's side: the files of the fleet, enrolment, and requests to hosts. It only dials, and
//! never listens.

pub mod delivery;
pub mod enrolment;
pub mod fleet;
pub mod link;
pub mod rollout;
pub mod self_update;
pub mod upkeep;
