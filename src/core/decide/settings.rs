//! The `x-renew` of a stack, as the state keeps it. The configuration gives it its meaning.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The settings of one stack.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Block {
    /// The value of [`KEY`], with its variables filled in.
    pub settings: Value,
    /// The compose services of the stack, if its service has other stacks too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub only_for: Option<BTreeSet<String>>,
}
