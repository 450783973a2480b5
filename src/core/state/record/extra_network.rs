//! A network that somebody has joined a container to, as a record keeps it while the container is replaced.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::decide::plan::ServiceKey;

/// One network of one replica that its definition does not name.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ExtraNetwork {
    pub key: ServiceKey,
    /// The number of the replica.
    pub replica: Option<u32>,
    /// The engine's name of the network.
    pub name: String,
    /// Aliases, fixed addresses and options, as the engine's `EndpointConfig`.
    pub settings: Value,
    /// The id of the container that was in it.
    pub container: String,
    /// The network in which that container was created.
    pub beside: String,
    pub heir: Heir,
}

/// The container that is to get an [`ExtraNetwork`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Heir {
    /// The next one of its replica.
    Successor,
    /// Only one of a rollback, since git has declared the network or set `network_mode` meanwhile.
    Rollback,
}
