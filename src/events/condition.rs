//! A state that lasts over runs, and the rule for recognising it again. The stream and the output
//! of an unattended sync share both.

use std::collections::BTreeSet;

use chrono::{DateTime, Utc};

use super::line::EventName;
use crate::decide::outcome::Outcome;
use crate::decide::repeat::{gist, goes_on};
use crate::problem::{Cause, Problem, Trouble};
use crate::secrets::hide;
use crate::state::reported::ReportedProblem;

/// A problem or a pending change, as one run found it. Free of secrets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lasting {
    /// The event that announces it.
    pub name: EventName,
    /// Its stable key.
    pub reason: String,
    /// Its description.
    pub message: String,
    /// Advice for the operator; may be empty.
    pub resolution: String,
    /// The target that this run rolled back or asks about. Another target with the same words is news.
    pub undone: Option<String>,
    /// The compose services that have it, if it is theirs.
    pub(crate) compose_services: BTreeSet<String>,
}

impl Lasting {
    /// Describes a state that is no [`Problem`].
    pub fn new(name: EventName, reason: &str, message: &str, resolution: &str) -> Lasting {
        let (message, resolution) = (hide(message), hide(resolution));
        Lasting {
            name,
            reason: reason.to_owned(),
            message,
            resolution,
            undone: None,
            compose_services: BTreeSet::new(),
        }
    }

    /// Describes the problem of a run or pass that had this result.
    pub fn of(problem: &Problem, result: Outcome) -> Lasting {
        let name = if result == Outcome::RolledBack {
            EventName::RolledBack
        } else if result == Outcome::Quarantined {
            EventName::Quarantined
        } else if matches!(problem.cause, Cause::DiskLow | Cause::DiskFull) {
            EventName::DiskLow
        } else if problem.trouble == Trouble::Refused {
            EventName::Refused
        } else {
            EventName::Failed
        };
        let cause = if problem.trouble == Trouble::Busy { &Cause::Busy } else { &problem.cause };
        Lasting::new(name, cause.key(), &problem.message, &problem.resolution)
    }

    /// Returns true if the run was locked out or stopped, and so learned nothing.
    pub fn is_inconclusive(&self) -> bool {
        matches!(Cause::from_key(&self.reason), Cause::Busy | Cause::Interrupted)
    }

    /// Returns true if this is still the state that was reported as `known`.
    pub fn continues(&self, known: &ReportedProblem) -> bool {
        let other_target = self.undone.is_some() && self.undone != known.undone;
        // Its message quotes that of the old version, which may be the known one.
        let is_worse = self.has_failed_rollback() && self.reason != known.reason;
        !other_target && !is_worse && goes_on(&known.gist, &gist(&self.message))
    }

    fn has_failed_rollback(&self) -> bool {
        matches!(Cause::from_key(&self.reason), Cause::RollbackFailed | Cause::RollbackImpossible)
    }

    /// The record of its first report.
    pub fn reported(&self, now: DateTime<Utc>) -> ReportedProblem {
        ReportedProblem {
            reason: self.reason.clone(),
            gist: gist(&self.message),
            message: self.message.clone(),
            undone: self.undone.clone(),
            since: now,
            reported_at: now,
        }
    }
}

#[cfg(test)]
mod tests {
    use chrono::DateTime;

    use super::{EventName, Lasting};

    #[test]
    fn a_failed_rollback_is_news_even_if_it_quotes_the_known_problem() {
        let lasting = |reason, message| Lasting::new(EventName::Failed, reason, message, "");
        let known = lasting("exited", "web exited").reported(DateTime::UNIX_EPOCH);
        let worse = lasting("rollback_failed", "db exited; the rollback failed too: web exited");
        assert!(!worse.continues(&known));
        assert!(worse.continues(&worse.reported(DateTime::UNIX_EPOCH)));
        assert!(lasting("quarantined", "it failed before: web exited").continues(&known));
    }
}
