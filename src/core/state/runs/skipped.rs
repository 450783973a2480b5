//! The time since which runs of a service are skipped because another run has its lock. After a
//! limit this means that the other run hangs. The file exists only while runs are skipped.

use std::path::PathBuf;
use std::time::Duration;

use chrono::{DateTime, Utc};

use crate::state::history::ProblemSince;
use crate::state::storage::dir::StateDir;
use crate::state::storage::locks::ServiceLock;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::fs::{read_bounded, replace};

/// Room for a timestamp and one message.
const BYTES_MAX: u64 = 4096;

/// Records a skipped run. Returns `busy`, or an error once runs were skipped for over `limit`.
pub fn record(
    state: &StateDir,
    service: &str,
    busy: Problem,
    limit: Duration,
    now: DateTime<Utc>,
) -> Problem {
    let path = path(state, service);
    if !path.exists() {
        let text = format!("{}\n{}", now.to_rfc3339(), busy.message);
        if let Err(cause) = replace(&path, text.as_bytes()) {
            log::warn!("cannot write {}: {cause}", path.display());
        }
    }
    for_too_long(state, service, limit, now).map_or(busy, |(problem, _)| problem)
}

/// Forgets the skipped runs, because a run has taken the lock.
pub fn clear(state: &StateDir, lock: &ServiceLock) {
    // The file seldom exists.
    let _ = Files::OWN.remove(&path(state, lock.service()));
}

/// Returns the error to show if runs of a service have been skipped for longer than `limit`.
pub fn overdue(
    state: &StateDir,
    service: &str,
    limit: Duration,
    now: DateTime<Utc>,
) -> Option<ProblemSince> {
    let (problem, since) = for_too_long(state, service, limit, now)?;
    Some(ProblemSince::new(&problem, since))
}

fn for_too_long(
    state: &StateDir,
    service: &str,
    limit: Duration,
    now: DateTime<Utc>,
) -> Option<(Problem, DateTime<Utc>)> {
    let text = read_bounded(&path(state, service), BYTES_MAX).ok()?;
    let text = String::from_utf8(text).ok()?;
    let (since, why) = text.split_once('\n')?;
    let since = DateTime::parse_from_rfc3339(since).ok()?.to_utc();
    if (now - since).to_std().ok()? <= limit {
        return None;
    }
    let problem = Problem::engine(
        Cause::BusyTooLong,
        format!(
            "runs of {service} have been skipped since {}: {why}",
            since.format("%Y-%m-%d %H:%M UTC")
        ),
        "see what that process waits for, and end it (`kill PID`): the next run takes up its work",
    );
    Some((problem, since))
}

/// No service can have this name, so it collides with no lock.
fn path(state: &StateDir, service: &str) -> PathBuf {
    state.root().join("locks").join(format!("{service}~skipped"))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use chrono::{DateTime, TimeDelta};

    use crate::state::StateDir;
    use crate::state::runs::skipped;
    use renew_base::problem::Trouble;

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
            skipped::record(&state, "web", busy, limit, at(seconds))
        };
        assert_eq!(skip(100).trouble, Trouble::Busy);
        assert_eq!(skip(160).trouble, Trouble::Busy);
        assert_eq!(skipped::overdue(&state, "web", limit, at(160)), None);
        let late = skip(161);
        assert_eq!((late.cause.key(), late.trouble), ("busy_too_long", Trouble::Engine));
        assert!(late.message.contains(&std::process::id().to_string()), "{late}");
        let told = skipped::overdue(&state, "web", limit, at(161)).unwrap();
        assert_eq!(told.since, at(100));
        // A clock that was set back makes no error of it.
        assert_eq!(skip(50).trouble, Trouble::Busy);
        skipped::clear(&state, &lock);
        assert_eq!(skipped::overdue(&state, "web", limit, at(999)), None);
        assert_eq!(skip(999).trouble, Trouble::Busy);
    }
}
