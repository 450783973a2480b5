//! The docker engine, over its Unix socket. It reads containers, images and networks, and carries
//! out the few changes that compose does not; it decides nothing and never changes a volume.

pub mod client;
pub mod containers;
mod convert;
pub mod distribution;
mod endpoints;
mod error;
pub mod events;
mod image_folder;
pub mod pull;
mod removals;
mod resources;
mod run_events;
mod subscription;
pub mod types;
mod view;
mod visits;
pub mod wire;

pub use client::{DEFAULT_HOST, Engine};
pub use containers::archive::{ContainerFile, FileStart};
pub use containers::exec::{ExecId, exec_exit_code, running_execs, start_exec};
pub use containers::helper::{create_helper, remove_helper};
pub use containers::hooks::{Aliases, HOOK, NewHook, has_begun};
pub use containers::idle::{create_stand_in, is_stand_in};
pub use containers::logs::{LiveLog, LogTail, log_tail};
pub use containers::outgoing::{Outgoing, usual_name};
pub use containers::shown::Shown;
pub use containers::stats::usage;
pub use containers::written::{Written, overlay_of, written_paths};
pub use distribution::DigestLookup;
pub use endpoints::{Endpoints, connect, is_joined_by_compose};
pub use error::EngineError;
pub use events::first_event_time;
pub use events::{
    Ending, Trail, ending, has_oom_event, has_start_event, past_runs, signal_times, thaw_times,
    trail,
};
pub use pull::{ImagePull, PullError, PullFailure, PullProgress};
pub use removals::{Removal, removals, was_pruned};
pub use resources::ImageOrigin;
pub use run_events::{Maker, RunEvent, RunEvents, RunStep};
pub use subscription::{EngineSubscription, LiveEvent};
pub use types::{
    AddressPool, Container, ContainerId, ContainerMount, HealthStatus, Healthcheck, Image, ImageId,
    Info, InsecureRegistries, Inspected, Network, NetworkInspected, Platform, RestartPolicy, State,
};
pub use types::{BUILD_MARKS, SECOND_TAGS, WAITING_TAGS};
pub use view::EngineView;
pub use view::ViewRules;
pub use visits::{Visit, starts};

#[cfg(test)]
mod tests;
