//! The settings that a service has from the `x-renew` of its stacks.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::decide::settings::Block;

/// The settings in a record.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct StackSettings {
    /// Those that the last run went by.
    pub latest: Vec<Block>,
    /// Those of the last commit at which the whole service has arrived.
    pub released: Vec<Block>,
}

/// The places at which the compose files of a stack have `x-renew`, each as a file and a line.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct SettingsPlaces {
    /// The blocks that compose reads.
    pub blocks: Vec<(String, usize)>,
    /// The lines of the last of them, by key path.
    pub lines: BTreeMap<String, usize>,
    /// The blocks that have no effect.
    pub dropped: BTreeSet<(String, usize)>,
}
