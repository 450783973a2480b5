//! Back-off for a commit whose download keeps failing. It is stored because each `renew sync` is a new
//! process. The file exists only while there is such a commit.

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use crate::decide::timing::backoff::DOWNLOAD;
use crate::state::storage::dir::StateDir;
use crate::state::storage::file::StateFile;
use renew_base::problem::{Cause, Problem};

const NAME: &str = "failed-download.json";

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct File {
    format: u32,
    commit: String,
    /// The number of consecutive failures.
    failures: u32,
    /// The time of the last one, which the other fields describe.
    at: DateTime<Utc>,
    reason: String,
    message: String,
    resolution: String,
}

impl StateFile for File {
    fn is_needed(&self) -> bool {
        self.failures > 0
    }
}

/// Returns the last failure if the back-off of `commit` lasts at `now`. A clock that was set back does
/// not extend it.
pub fn resting(state: &StateDir, commit: &str, now: DateTime<Utc>) -> Option<Problem> {
    let last = File::load_or_default(&state.root().join(NAME));
    let until = last.at.checked_add_signed(DOWNLOAD.after(last.failures))?;
    let resolution = format!(
        "{}; renew tries again from {} on, and at once for a new commit or a typed `renew sync`",
        last.resolution,
        until.format("%H:%M UTC")
    );
    (last.commit == commit && (last.at..until).contains(&now))
        .then(|| Problem::setup(Cause::from_key(&last.reason), last.message, resolution))
}

/// Counts the `failure` of a download of `commit`. A download without one ends the back-off.
///
/// # Errors
/// Fails if the file cannot be written.
pub fn record(
    state: &StateDir,
    commit: &str,
    failure: Option<&Problem>,
    now: DateTime<Utc>,
) -> Result<(), Problem> {
    let path = state.root().join(NAME);
    let last = File::load_or_default(&path);
    let Some(problem) = failure else {
        return if last.is_needed() { File::default().save(&path) } else { Ok(()) };
    };
    let file = File {
        format: File::FORMAT,
        commit: commit.to_owned(),
        failures: if last.commit == commit { last.failures.saturating_add(1) } else { 1 },
        at: now,
        reason: problem.cause.key().to_owned(),
        message: problem.message.clone(),
        resolution: problem.resolution.clone(),
    };
    file.save(&path)
}

#[cfg(test)]
mod tests {
    use chrono::TimeDelta;

    use super::*;

    #[test]
    fn a_commit_rests_for_at_most_an_hour_and_no_other_does() {
        let dir = tempfile::tempdir().unwrap();
        let (state, path) = (StateDir::at(dir.path()), dir.path().join(NAME));
        let at = |minutes| DateTime::UNIX_EPOCH + TimeDelta::minutes(minutes);
        let problem = Problem::setup(Cause::GitFetch, "early EOF", "check the network");
        let fail = |commit| record(&state, commit, Some(&problem), at(100)).unwrap();
        let rests = |commit, minutes| resting(&state, commit, at(minutes)).is_some();
        fail("aa");
        assert!(!rests("aa", 100), "one failure may be chance");
        fail("aa");
        let golden = include_str!("../../../../tests/golden/failed-download-v1.json");
        assert_eq!(std::fs::read_to_string(&path).unwrap(), golden);
        assert_eq!([99, 100, 104, 105].map(|now| rests("aa", now)), [false, true, true, false]);
        (0..30).for_each(|_| fail("aa"));
        assert_eq!([rests("aa", 159), rests("aa", 160), rests("bb", 100)], [true, false, false]);
        fail("bb");
        assert!(!rests("bb", 100));
        record(&state, "bb", None, at(100)).unwrap();
        assert!(!path.exists());
    }
}
