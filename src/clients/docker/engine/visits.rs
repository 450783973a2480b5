//! Reads which containers have started in which networks, also those that are gone again. The engine
//! keeps only its last 256 events, so a missing visit proves nothing.

use chrono::{DateTime, Utc};

use super::client::Engine;
use super::containers::{PROJECT, is_one_off};
use super::error::EngineError;
use super::events::{SERVICE, between};
use super::types::ContainerId;
use renew_core::decide::plan::ServiceKey;

/// One stay of a container in a network, for which it got an address.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct Visit {
    pub container: ContainerId,
    /// The name of the container.
    pub name: String,
    /// The compose service whose container or hook it is.
    pub key: Option<ServiceKey>,
    /// The name of the network.
    pub network: String,
    at: DateTime<Utc>,
}

/// The starts of containers between two instants.
pub struct Starts {
    pub visits: Vec<Visit>,
    /// All starts. One in the network of another container has no visit.
    pub containers: Vec<(DateTime<Utc>, ContainerId)>,
}

/// Lists the starts between two instants.
///
/// # Errors
/// See [`EngineError`].
pub fn starts(
    engine: &Engine,
    since: DateTime<Utc>,
    until: DateTime<Utc>,
) -> Result<Starts, EngineError> {
    let filters =
        serde_json::json!({"type": ["container", "network"], "event": ["start", "connect"]});
    let events = between(engine, &filters, since.min(until), until)?;
    let (starts, connects): (Vec<_>, Vec<_>) =
        events.into_iter().partition(|event| event.action == "start");
    let all = connects.iter().filter_map(|connect| {
        let id = connect.actor.attributes.get("container")?;
        let labels = &starts.iter().find(|start| start.actor.id == *id)?.actor.attributes;
        let key = labels.get(PROJECT).zip(labels.get(SERVICE)).filter(|_| !is_one_off(labels));
        Some(Visit {
            container: ContainerId(id.clone()),
            name: labels.get("name")?.clone(),
            key: key.map(|(project, service)| ServiceKey::new(project, service)),
            network: connect.actor.attributes.get("name")?.clone(),
            at: DateTime::from_timestamp_nanos(connect.time_nano),
        })
    });
    let containers = starts.iter().map(|start| {
        (DateTime::from_timestamp_nanos(start.time_nano), ContainerId(start.actor.id.clone()))
    });
    Ok(Starts { visits: all.collect(), containers: containers.collect() })
}
