//! Follows the runs of all containers on the host, and the commands that are run in them.

use std::collections::BTreeMap;
use std::os::fd::{AsFd, BorrowedFd};

use chrono::{DateTime, Utc};
use serde_json::{Value, json};

use super::client::Engine;
use super::containers::idle::HOLDER;
use super::containers::{PROJECT, is_of_a_service, is_one_off};
use super::error::EngineError;
use super::events::{SERVICE, between, instant, parse_events};
use super::types::ContainerId;
use super::wire;
use renew_base::sys::net::http::{HttpError, OpenConnection};
use renew_core::decide::plan::ServiceKey;

/// A step in the life of a container.
pub struct RunEvent {
    pub container: ContainerId,
    /// The name of the container; empty for [`RunStep::Connected`].
    pub name: String,
    pub maker: Maker,
    pub at: DateTime<Utc>,
    pub step: RunStep,
}

/// The purpose for which a container was made, as its labels show it.
pub enum Maker {
    Service(ServiceKey),
    /// It is a lifecycle hook of this compose service.
    Hook(ServiceKey),
    /// It is of `compose run`, or not of compose at all.
    Other,
}

impl Maker {
    /// The compose service whose container or hook it is.
    pub fn key(&self) -> Option<&ServiceKey> {
        match self {
            Maker::Service(key) | Maker::Hook(key) => Some(key),
            Maker::Other => None,
        }
    }
}

/// The kind of a [`RunEvent`].
pub enum RunStep {
    Created,
    /// It has joined a network. At a start, that happens before its program runs.
    Connected,
    /// Its program has been running for a moment.
    Started,
    /// Its program has ended a moment ago.
    Ended,
    /// This command line was started in it, perhaps as its health check. It may hold secrets.
    Exec(String),
}

/// An open stream of such events. Its descriptor is readable when there is news.
pub struct RunEvents {
    engine: Engine,
    connection: OpenConnection,
}

impl RunEvents {
    /// Subscribes to the events from a time on. That time has to be recent, since the engine keeps
    /// only its last 256 events.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn open(engine: &Engine, since: DateTime<Utc>) -> Result<RunEvents, EngineError> {
        let since = format!("&since={}", instant(since));
        let connection = engine.subscribe_with(&filters().to_string(), &since)?;
        Ok(RunEvents { engine: engine.clone(), connection })
    }

    /// Returns the events that have arrived, without waiting for more.
    ///
    /// # Errors
    /// Fails if the stream has ended.
    pub fn take(&mut self) -> Result<Vec<RunEvent>, EngineError> {
        let lines = self.connection.take_lines();
        let lines =
            lines.map_err(|e| EngineError::from_http(&self.engine.socket, HttpError::Io(e)))?;
        // The lines of the response's head are no JSON, and so no events.
        let events = lines.split(|byte| *byte == b'\n').flat_map(parse_events);
        Ok(events.filter_map(convert).collect())
    }

    /// Returns the events between two instants that the engine still has, whether or not they have
    /// arrived by the stream.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn past(
        &self,
        since: DateTime<Utc>,
        until: DateTime<Utc>,
    ) -> Result<Vec<RunEvent>, EngineError> {
        let events = between(&self.engine, &filters(), since.min(until), until)?;
        Ok(events.into_iter().filter_map(convert).collect())
    }
}

impl AsFd for RunEvents {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.connection.as_fd()
    }
}

/// Podman says `died` for `die`, and `exec` without the command for `exec_start`.
fn filters() -> Value {
    json!({
        "type": ["container", "network"],
        "event": ["create", "connect", "start", "die", "died", "exec_start", "exec"],
    })
}

fn convert(raw: wire::Event) -> Option<RunEvent> {
    let wire::Actor { mut id, attributes } = raw.actor;
    let (action, command) = raw.action.split_once(": ").unwrap_or((&raw.action, ""));
    let step = match action {
        // The event of a network has no image, and a holder never starts.
        "create" if attributes.contains_key("image") && !attributes.contains_key(HOLDER) => {
            RunStep::Created
        }
        "connect" => {
            id = attributes.get("container").cloned().unwrap_or(id);
            RunStep::Connected
        }
        "start" => RunStep::Started,
        "die" | "died" => RunStep::Ended,
        "exec_start" | "exec" => RunStep::Exec(command.to_owned()),
        _ => return None,
    };
    let name = attributes.get("name").filter(|_| !matches!(step, RunStep::Connected));
    Some(RunEvent {
        container: ContainerId(id),
        name: name.cloned().unwrap_or_default(),
        maker: maker(&attributes),
        at: DateTime::from_timestamp_nanos(raw.time_nano),
        step,
    })
}

fn maker(labels: &BTreeMap<String, String>) -> Maker {
    let Some((project, service)) = labels.get(PROJECT).zip(labels.get(SERVICE)) else {
        return Maker::Other;
    };
    let key = ServiceKey::new(project, service);
    if is_one_off(labels) {
        Maker::Other
    } else if is_of_a_service(labels) {
        Maker::Service(key)
    } else {
        Maker::Hook(key)
    }
}
