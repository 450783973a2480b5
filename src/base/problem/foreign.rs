//! Translation of other programs' messages into causes and small enums. Git, ssh, compose and the
//! engine have no error codes, so their wording is matched here, and in no other module.

pub mod build;
pub mod compose;
pub mod decrypt;
pub mod engine;
pub mod etcd;
pub mod fleetlock;
pub mod git;
pub mod hints;
pub mod pull;

#[cfg(test)]
mod tests;
