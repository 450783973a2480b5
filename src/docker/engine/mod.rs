//! The docker engine, over its Unix socket. It reads containers, images and networks, and carries
//! out the few changes that compose does not; it decides nothing and never changes a volume.

mod client;
mod containers;
mod convert;
mod distribution;
mod endpoints;
mod error;
mod events;
#[cfg(test)]
pub(crate) mod fuzz;
mod image_folder;
mod pull;
mod removals;
mod resources;
mod subscription;
mod types;
mod view;
mod visits;
mod wire;

pub use client::{DEFAULT_HOST, Engine, EngineTimeouts};
pub(crate) use containers::archive::{ContainerFile, FileStart};
pub(crate) use containers::exec::{ExecId, exec_exit_code, start_exec};
pub(crate) use containers::helper::{create_helper, remove_helper};
pub(crate) use containers::hooks::{Aliases, HOOK, NewHook, has_begun};
pub(crate) use containers::idle::{create_stand_in, is_stand_in};
pub use containers::logs::{LogTail, log_tail};
pub(crate) use containers::outgoing::{Outgoing, usual_name};
pub(crate) use containers::shown::Shown;
pub(crate) use containers::stats::usage;
pub(crate) use containers::written::{Written, written_paths};
pub(crate) use distribution::DigestLookup;
pub(crate) use endpoints::{Endpoints, connect, is_joined_by_compose};
pub use error::EngineError;
pub use events::{ContainerEvent, EventKind, first_event_time, has_stop_event, project_events};
pub(crate) use events::{
    Ending, Trail, ending, has_oom_event, has_start_event, past_runs, signal_times, thaw_times,
    trail,
};
pub use pull::{ImagePull, PullError, PullFailure, PullProgress};
pub(crate) use removals::{Removal, removals, was_pruned};
pub(crate) use resources::ImageOrigin;
pub use subscription::{EngineSubscription, LiveEvent};
pub use types::{
    AddressPool, BoundVolume, Container, ContainerId, ContainerMount, Environment, HealthStatus,
    Healthcheck, Image, ImageId, Info, InsecureRegistries, Inspected, Network, NetworkInspected,
    Platform, RestartPolicy, State,
};
pub(crate) use types::{BUILD_MARKS, SECOND_TAGS, WAITING_TAGS};
pub use view::EngineView;
pub(crate) use view::ViewRules;
pub(crate) use visits::{Visit, starts};

#[cfg(test)]
mod tests;
