//! Follows the engine's events as they happen. The engine filters them, so a settled host sends
//! none, however many health checks it runs.

use std::collections::BTreeMap;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::PathBuf;

use super::client::Engine;
use super::containers::{PROJECT, is_of_a_service};
use super::error::EngineError;
use super::events::{SERVICE, parse_events};
use super::types::{ContainerId, State};
use super::wire;
use renew_base::sys::net::http::{HttpError, OpenConnection};
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::timing::debounce::{Lifecycle, ReplicaKey};

/// An event of a container that belongs to a compose service.
#[derive(Debug)]
pub struct LiveEvent {
    /// The container.
    pub id: ContainerId,
    /// Its place in its stack.
    pub replica: ReplicaKey,
    /// The directory of its project.
    pub dir: PathBuf,
    /// The change.
    pub change: Lifecycle,
}

/// An open stream of events. Its descriptor is readable when there is news.
#[derive(Debug)]
pub struct EngineSubscription<'e> {
    engine: &'e Engine,
    connection: OpenConnection,
}

impl<'e> EngineSubscription<'e> {
    /// Subscribes to the events from now on.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn open(engine: &'e Engine) -> Result<EngineSubscription<'e>, EngineError> {
        let filters = serde_json::json!({
            "type": ["container", "network"],
            "event": [
                "start", "kill", "die", "destroy", "health_status", "disconnect",
                // Podman's names for `die` and `destroy`.
                "died", "remove",
            ],
        });
        Ok(EngineSubscription { engine, connection: engine.subscribe(&filters.to_string())? })
    }

    /// Returns the events that have arrived, without waiting for more.
    ///
    /// # Errors
    /// Fails if the stream has ended or the engine does not answer.
    pub fn take(&mut self) -> Result<Vec<LiveEvent>, EngineError> {
        let lines = self.connection.take_lines();
        let lines =
            lines.map_err(|e| EngineError::from_http(&self.engine.socket, HttpError::Io(e)))?;
        let mut events = Vec::new();
        // The lines of the response's head are no JSON, and so no events.
        for raw in lines.split(|byte| *byte == b'\n').flat_map(parse_events) {
            events.extend(self.convert(raw)?);
        }
        Ok(events)
    }

    fn convert(&self, raw: wire::Event) -> Result<Option<LiveEvent>, EngineError> {
        let wire::Actor { id, attributes } = raw.actor;
        let change = match raw.action.as_str() {
            "start" => Lifecycle::Started,
            "kill" if attributes.get("signal").is_some_and(|it| it == "9") => Lifecycle::Killed,
            "kill" => Lifecycle::Signalled,
            "die" => Lifecycle::Died,
            "destroy" | "remove" => Lifecycle::Removed,
            "health_status: unhealthy" => Lifecycle::Unhealthy,
            "disconnect" => return self.disconnected(&attributes),
            _ => return Ok(None),
        };
        Ok(from_labels(ContainerId(id), &attributes, change))
    }

    /// Looks up the container of a network's event, which carries no labels. A container that
    /// stops leaves its networks too, and has an event of its own.
    fn disconnected(
        &self,
        attributes: &BTreeMap<String, String>,
    ) -> Result<Option<LiveEvent>, EngineError> {
        let Some(id) = attributes.get("container") else { return Ok(None) };
        let container = match self.engine.inspect(&ContainerId(id.clone())) {
            // The engine fails to inspect a container that it is removing.
            Err(EngineError::Refused { .. }) => None,
            answer => answer?.filter(|container| container.state == State::Running),
        };
        Ok(container.and_then(|one| from_labels(one.id, &one.labels, Lifecycle::Disconnected)))
    }
}

impl AsFd for EngineSubscription<'_> {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.connection.as_fd()
    }
}

fn from_labels(
    id: ContainerId,
    labels: &BTreeMap<String, String>,
    change: Lifecycle,
) -> Option<LiveEvent> {
    let key = ServiceKey::new(labels.get(PROJECT)?, labels.get(SERVICE)?);
    let number = labels.get("com.docker.compose.container-number")?.clone();
    let dir = labels.get("com.docker.compose.project.working_dir")?.into();
    is_of_a_service(labels).then_some(LiveEvent {
        id,
        replica: ReplicaKey { key, number },
        dir,
        change,
    })
}
