//! Pauses of services, one file each. A run reads its pause once, at its start.
//!
//! Commands write pauses while runs are in flight. All writers share one lock, so that a run which
//! removes an expired pause cannot remove a new one instead.

use std::fs;
use std::path::Path;
use std::time::Duration;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use super::storage::dir::{StateDir, service_name};
use super::storage::file;
use super::storage::file::StateFile;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::lock::Lock;
use renew_base::sys::exec::Cancel;
use renew_base::sys::time::clock::Clock;

const FOLDER: &str = "paused";
/// Name of the lock file. No service can have that name.
const LOCK: &str = "~pauses";
/// Longest wait for the lock, whose holder writes one small file.
const PATIENCE: Duration = Duration::from_secs(10);

/// An operator's order to leave a service alone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pause {
    format: u32,
    /// Start of the pause.
    pub since: DateTime<Utc>,
    /// Time at which it expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<DateTime<Utc>>,
    /// The operator's explanation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

impl Pause {
    /// A pause that begins now.
    pub fn new(
        since: DateTime<Utc>,
        until: Option<DateTime<Utc>>,
        reason: Option<String>,
    ) -> Pause {
        Pause { format: Pause::FORMAT, since, until, reason }
    }

    /// Returns true if the pause has not expired.
    pub fn is_active(&self, now: DateTime<Utc>) -> bool {
        self.until.is_none_or(|until| now < until)
    }
}

impl StateFile for Pause {
    /// A broken file counts as a pause without end: an operator may be working on the service.
    fn recover(path: &Path, cause: &serde_json::Error) -> Pause {
        log::warn!("{} is broken ({cause}): the service stays paused", path.display());
        Pause::new(DateTime::UNIX_EPOCH, None, Some(format!("{} is broken", path.display())))
    }
}

/// Returns the pause of a service, unless it has expired.
///
/// # Errors
/// Fails if the file is unreadable or too new.
pub fn active(
    state: &StateDir,
    service: &str,
    now: DateTime<Utc>,
) -> Result<Option<Pause>, Problem> {
    Ok(Pause::load(&state.file_of(FOLDER, service))?.filter(|pause| pause.is_active(now)))
}

/// Lists the services that have a pause, expired or not.
///
/// # Errors
/// Fails if the folder cannot be read.
pub fn services(state: &StateDir) -> Result<Vec<String>, Problem> {
    let dir = state.root().join(FOLDER);
    let unreadable = |cause| file::unreadable(&dir, &cause);
    let mut names = Vec::new();
    for entry in file::if_found(fs::read_dir(&dir)).map_err(unreadable)?.into_iter().flatten() {
        names.extend(service_name(&entry.map_err(unreadable)?));
    }
    names.sort();
    Ok(names)
}

/// Pauses a service, replacing any earlier pause.
///
/// # Errors
/// Fails if the file cannot be written.
pub fn begin(
    state: &StateDir,
    service: &str,
    pause: &Pause,
    clock: &dyn Clock,
) -> Result<(), Problem> {
    let _lock = lock(state, clock)?;
    pause.save(&state.file_of(FOLDER, service))
}

/// Ends the pause of a service and returns it.
///
/// # Errors
/// Fails if the file cannot be read or removed.
pub fn end(state: &StateDir, service: &str, clock: &dyn Clock) -> Result<Option<Pause>, Problem> {
    remove_if(state, service, clock, |_| true)
}

/// Removes an expired pause. Returns true if there was one.
///
/// # Errors
/// Fails if the file cannot be read or removed.
pub fn remove_expired(state: &StateDir, service: &str, clock: &dyn Clock) -> Result<bool, Problem> {
    Ok(remove_if(state, service, clock, |pause| !pause.is_active(clock.now()))?.is_some())
}

fn remove_if(
    state: &StateDir,
    service: &str,
    clock: &dyn Clock,
    condition: impl Fn(&Pause) -> bool,
) -> Result<Option<Pause>, Problem> {
    let path = state.file_of(FOLDER, service);
    if !Pause::load(&path)?.as_ref().is_some_and(&condition) {
        return Ok(None);
    }
    let _lock = lock(state, clock)?;
    // An operator may have replaced the pause before the lock was taken.
    let pause = Pause::load(&path)?.filter(condition);
    if pause.is_some() {
        file::remove(&path)?;
    }
    Ok(pause)
}

fn lock(state: &StateDir, clock: &dyn Clock) -> Result<Lock, Problem> {
    let path = state.root().join("locks").join(LOCK);
    Lock::take(&path, Files::OWN, PATIENCE, clock, &Cancel::default()).map_err(|error| {
        Problem::setup(Cause::Lock, error.to_string(), "check the state directory")
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use chrono::{DateTime, TimeDelta, Utc};

    use super::{Pause, StateFile};
    use crate::state::{StateDir, pause};
    use renew_base::sys::time::clock::SystemClock;

    const GOLDEN: &str = include_str!("../../../tests/golden/pause-v1.json");

    fn at(text: &str) -> DateTime<Utc> {
        text.parse().unwrap()
    }

    #[test]
    fn the_first_format_is_read_for_ever() {
        let pause = Pause::parse(GOLDEN.as_bytes(), Path::new("golden")).unwrap();
        let until = at("2026-11-21T05:00:00Z");
        let expected =
            Pause::new(at("2026-11-21T03:00:00Z"), Some(until), Some("a new disk".to_owned()));
        assert_eq!(pause, expected);
        let written = serde_json::to_string_pretty(&pause).unwrap();
        assert_eq!(written + "\n", GOLDEN, "and written so");
        for (now, holds) in [(until - TimeDelta::seconds(1), true), (until, false)] {
            assert_eq!(pause.is_active(now), holds, "{now}");
        }
    }

    #[test]
    fn a_newer_format_is_refused_and_a_broken_file_keeps_the_pause() {
        let newer = format!("{{\"format\": {}}}", Pause::FORMAT + 1);
        assert_eq!(
            Pause::parse(newer.as_bytes(), Path::new("f")).unwrap_err().cause.key(),
            "state_newer"
        );
        for cut in 0..GOLDEN.trim_end().len() {
            let pause = Pause::parse(&GOLDEN.as_bytes()[..cut], Path::new("f")).unwrap();
            assert!(pause.until.is_none() && pause.is_active(at("2100-01-01T00:00:00Z")), "{cut}");
        }
    }

    #[test]
    fn only_expired_pauses_are_swept() {
        let dir = tempfile::tempdir().unwrap();
        let (state, clock) = (StateDir::at(&dir.path().join("state")), SystemClock::default());
        assert_eq!(
            pause::active(&state, "a", at("2026-11-21T03:00:00Z")),
            Ok(None),
            "nothing is there yet"
        );
        assert_eq!(pause::services(&state), Ok(Vec::new()));
        state.prepare().unwrap();
        let over = Pause::new(at("2020-01-01T00:00:00Z"), Some(at("2020-01-02T00:00:00Z")), None);
        let held = Pause::new(at("2020-01-01T00:00:00Z"), None, None);
        pause::begin(&state, "a", &over, &clock).unwrap();
        pause::begin(&state, "b", &held, &clock).unwrap();
        assert_eq!(pause::active(&state, "a", at("2020-01-01T23:00:00Z")), Ok(Some(over)));
        assert_eq!(pause::remove_expired(&state, "a", &clock), Ok(true));
        assert_eq!(pause::remove_expired(&state, "a", &clock), Ok(false));
        assert_eq!(pause::remove_expired(&state, "b", &clock), Ok(false));
        assert_eq!(pause::services(&state), Ok(vec!["b".to_owned()]));
        assert_eq!(pause::end(&state, "b", &clock), Ok(Some(held)));
        assert_eq!(pause::end(&state, "b", &clock), Ok(None));
    }
}
