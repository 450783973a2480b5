//! The words of a condition, as the status document has them.

use chrono::{DateTime, Utc};
use serde::Serialize;

use renew_base::problem::{Parts, Problem};
use renew_core::state::history::ProblemSince;

/// A condition that an operator should look at.
#[derive(Debug, Clone, Serialize)]
pub struct ConditionWords {
    /// The service concerned; `None` for renew as a whole.
    pub service: Option<String>,
    /// That of an [error](errors.md), or `not_running`, `down`, `held`, `paused`, `gate` (too
    /// few peers), `refused`, `backup_overdue`, `stop_overdue`, `rerun_failed`, `was_unhealthy`,
    /// `job_failed`, `job_too_long`, `job_missed`, or `lease_` and the state of a slot.
    pub reason: String,
    /// Description of the condition.
    pub message: String,
    /// Advice for the operator.
    pub resolution: String,
    /// Start of the condition, if known.
    pub since: Option<DateTime<Utc>>,
    /// Why this can wait until the morning: the earlier version was seen running.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub meanwhile: Option<String>,
}

impl ConditionWords {
    /// Describes a condition whose start is unknown.
    pub fn new(
        service: Option<&str>,
        reason: &str,
        message: impl Into<String>,
        resolution: impl Into<String>,
    ) -> ConditionWords {
        ConditionWords {
            service: service.map(str::to_owned),
            reason: reason.to_owned(),
            message: message.into(),
            resolution: resolution.into(),
            since: None,
            meanwhile: None,
        }
    }

    /// Sets its start.
    pub fn began(self, since: DateTime<Utc>) -> ConditionWords {
        ConditionWords { since: Some(since), ..self }
    }

    /// Describes a stored problem of a service, or of renew as a whole.
    pub fn from_stored(service: Option<&str>, stored: ProblemSince) -> ConditionWords {
        let ProblemSince { problem, since } = stored;
        ConditionWords::new(service, &problem.reason, problem.message, problem.resolution)
            .began(since)
    }
}

impl From<Problem> for ConditionWords {
    fn from(problem: Problem) -> ConditionWords {
        let Parts { cause, message, resolution, .. } = problem.without_secrets().into_parts();
        ConditionWords::new(None, cause.key(), message, resolution)
    }
}
