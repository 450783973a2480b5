//! The status that the commands print and the daemon serves. `host_scan` reads the facts, `conditions` says
//! what is wrong, and the other files turn both into a document, metrics and a page.

mod answer_parts;
mod condition_words;
mod conditions;
mod host;
mod host_scan;
mod images;
pub mod jobs;
pub mod leases;
mod live;
pub mod metrics;
pub mod page;
mod pushed;
mod releases;
mod runner;
mod self_update;
mod service;
mod snapshots;
mod stray_snapshots;
pub(crate) mod summary;
pub mod time;
mod unmanaged;
mod waits;

pub use answer_parts::{AnswersPart, HeadPart};
pub use condition_words::ConditionWords;
pub use conditions::{Condition, Conditions, Kind, Urgency};
pub use host::HostStatus;
pub use host_scan::{HostScan, Overview};
pub use live::{Live, LiveComponent, LiveConfig, LiveEnd, LiveRun, LiveService, LiveWorkers};
pub use pushed::PushStatus;
pub use releases::{KeptImage, KeptRelease};
pub use self_update::UpdateStatus;
pub use service::{PausePart, ServicePart, ServiceStatus};
pub use snapshots::SnapshotPart;
