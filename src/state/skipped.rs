//! Since when runs of a service are skipped because another run works on it: for a while that is as it
//! should be, and then it is a run that never ends. One small file, there only while it is so.

use std::path::PathBuf;
use std::time::Duration;

use chrono::{DateTime, Utc};

use super::history::Complaint;
use super::{ServiceLock, StateDir};
use crate::problem::{Cause, Problem};
use crate::sys::files::Files;
use crate::sys::fs::{read_bounded, replace};

/// A time and a message of ours.
const BYTES_MAX: u64 = 4096;

impl StateDir {
    /// No service has such a name.
    fn skipped_path(&self, service: &str) -> PathBuf {
        self.root().join("locks").join(format!("{service}~skipped"))
    }

    /// What to say of a run that is skipped for the reason `busy`: an error once that has been so for
    /// longer than `limit`.
    #[must_use]
    pub fn skipped(
        &self,
        service: &str,
        busy: Problem,
        limit: Duration,
        now: DateTime<Utc>,
    ) -> Problem {
        let path = self.skipped_path(service);
        if !path.exists() {
            let text = format!("{}\n{}", now.to_rfc3339(), busy.message);
            if let Err(cause) = replace(&path, text.as_bytes()) {
                log::warn!("cannot write {}: {cause}", path.display());
            }
        }
        self.skipped_for_too_long(service, limit, now).map_or(busy, |(problem, _)| problem)
    }

    /// A run has the lock: none is skipped any more.
    pub fn not_skipped(&self, lock: &ServiceLock) {
        // It is seldom there.
        let _ = Files::OWN.remove(&self.skipped_path(lock.service()));
    }

    /// That runs of a service have been skipped for longer than `limit`, as people are told.
    #[must_use]
    pub fn overdue(&self, service: &str, limit: Duration, now: DateTime<Utc>) -> Option<Complaint> {
        let (problem, since) = self.skipped_for_too_long(service, limit, now)?;
        Some(Complaint::new(&problem, since))
    }

    fn skipped_for_too_long(
        &self,
        service: &str,
        limit: Duration,
        now: DateTime<Utc>,
    ) -> Option<(Problem, DateTime<Utc>)> {
        let text = read_bounded(&self.skipped_path(service), BYTES_MAX).ok()?;
        let text = String::from_utf8(text).ok()?;
        let (since, why) = text.split_once('\n')?;
        let since = DateTime::parse_from_rfc3339(since).ok()?.to_utc();
        if (now - since).to_std().ok()? <= limit {
            return None;
        }
        let problem = Problem::engine(
            Cause::BusyTooLong,
            format!("runs of {service} have been skipped since {}: {why}", since.to_rfc3339()),
            "see what that process waits for, and end it (`kill PID`): the next run takes up its work",
        );
        Some((problem, since))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use chrono::{DateTime, TimeDelta};

    use crate::problem::Trouble;
    use crate::state::StateDir;

    #[test]
    fn a_run_that_never_ends_becomes_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let state = StateDir::at(&dir.path().join("state"));
        state.prepare().unwrap();
        let lock = state.lock("web").unwrap();
        let limit = Duration::from_secs(60);
        let at = |seconds| DateTime::UNIX_EPOCH + TimeDelta::seconds(seconds);
        let skip = |seconds| {
            let busy = state.lock("web").err().unwrap();
            state.skipped("web", busy, limit, at(seconds))
        };
        assert_eq!(skip(100).trouble, Trouble::Busy);
        assert_eq!(skip(160).trouble, Trouble::Busy);
        assert_eq!(state.overdue("web", limit, at(160)), None);
        let late = skip(161);
        assert_eq!((late.cause.key(), late.trouble), ("busy_too_long", Trouble::Engine));
        assert!(late.message.contains(&std::process::id().to_string()), "{late}");
        let told = state.overdue("web", limit, at(161)).unwrap();
        assert_eq!(told.since, at(100));
        // A clock that was set back makes no error of it.
        assert_eq!(skip(50).trouble, Trouble::Busy);
        state.not_skipped(&lock);
        assert_eq!(state.overdue("web", limit, at(999)), None);
        assert_eq!(skip(999).trouble, Trouble::Busy);
    }
}
