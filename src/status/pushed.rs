//! The push that is the target of this host, as the status shows it.

use chrono::{DateTime, Utc};
use serde::Serialize;

use renew_base::problem::Problem;
use renew_core::config::Config;
use renew_core::state::StateDir;
use renew_core::state::repository::pushed;

/// A pushed commit, and its relation to the branch.
#[derive(Debug, Serialize)]
pub struct PushStatus {
    /// The commit.
    pub commit: String,
    /// The operator who pushed it.
    pub operator: String,
    /// Time at which the host accepted it.
    pub at: DateTime<Utc>,
    /// Such as `pushed by deploy, not in main`.
    pub message: String,
}

impl PushStatus {
    /// Reads the push; `None` if the branch is the target.
    pub(super) fn read(config: &Config, state: &StateDir) -> Result<Option<PushStatus>, Problem> {
        let Some(push) = pushed::load(state)? else { return Ok(None) };
        let mut message = format!("pushed by {}", push.operator);
        if push.base.is_some() {
            let relation = if push.in_branch { "behind" } else { "not in" };
            message += &format!(", {relation} {}", config.repo.branch);
        }
        Ok(Some(PushStatus { commit: push.commit, operator: push.operator, at: push.at, message }))
    }
}
