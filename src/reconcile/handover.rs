//! Hands ports, names and addresses from one service of the configuration to another.

pub mod exchange;
pub mod partners;
