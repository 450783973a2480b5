//! Images on this host: pulls them, retains them for a rollback, and prunes them.

pub mod disk_space;
pub mod prune;
pub mod pull;
pub mod retain;

use std::collections::BTreeMap;

use crate::problem::Problem;

/// The images that could not be had, and why.
pub type UnavailableImages = BTreeMap<String, Problem>;
