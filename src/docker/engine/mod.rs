//! The docker engine, over its Unix socket. It reads containers, images and networks, and carries
//! out the few changes that compose does not; it decides nothing and never changes a volume.

mod client;
mod containers;
mod convert;
mod error;
mod events;
#[cfg(test)]
pub(crate) mod fuzz;
mod logs;
mod pull;
mod resources;
mod types;
mod wire;

pub use client::{DEFAULT_HOST, Engine, Limits};
pub use error::EngineError;
pub use events::{Event, EventKind, first_event_time, project_events, has_stop_event};
pub use logs::{LastWords, log_tail};
pub use pull::{PullError, PullFailure, PullProgress, pull_image};
pub use types::{
    Container, ContainerId, Environment, Health, HealthStatus, Healthcheck, Image, ImageId, Info,
    InsecureRegistries, Inspected, Mount, Network, NetworkInspected, Platform, Pool, RestartPolicy,
    State,
};

#[cfg(test)]
mod tests;
