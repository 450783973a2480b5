//! The one model behind "does my commit run?". It says for each compose service whether it matches git and
//! whether it works, and sums that up for the commit. Every view shows it. The forge gets the
//! share of it that each commit answers for.
//!
//! Runs store what they have found, and a poll of the engine adds the health. This layer only reads.

mod commit;
mod evidence;
mod incident;
mod service;
#[cfg(test)]
mod tests;
mod verdicts;

use std::sync::OnceLock;

use crate::config::{Config, Notify, NotifyKind};

pub use commit::{CommitAnswer, Scope};
pub use incident::{Incident, IncidentKind};
pub use service::{ComposeAnswer, EngineSight, ServiceAnswers, ServiceSight};
pub use verdicts::{CommitState, Verdict, Verdicts};

type Listener = dyn Fn(&Config) + Send + Sync;

static LISTENER: OnceLock<Box<Listener>> = OnceLock::new();

/// Returns true if a receiver takes the statuses of commits.
pub fn is_forge(receiver: &Notify) -> bool {
    matches!(receiver.kind, NotifyKind::Github | NotifyKind::Gitea | NotifyKind::Gitlab)
}

/// Sets the one who hears of this process's changes to the model. It must not wait.
pub fn listen(listener: impl Fn(&Config) + Send + Sync + 'static) {
    LISTENER.get_or_init(|| Box::new(listener));
}

/// Says that a new head or comparison was stored, or that a deployment has begun or ended.
pub fn announce_change(config: &Config) {
    if let Some(listener) = LISTENER.get() {
        listener(config);
    }
}
