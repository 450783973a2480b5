//! The part of git in `renew push`, on the side of the operator and on that of the host.

pub mod blank;
pub mod incoming;
pub mod outgoing;
