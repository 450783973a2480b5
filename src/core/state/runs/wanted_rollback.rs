//! The note that `renew rollback` waits for the lock of a service. A run that only waits gives
//! way to it. The note counts only for a short time, so that of a killed command soon does no harm.

use std::path::PathBuf;
use std::time::Duration;

use chrono::{DateTime, Utc};

use crate::state::storage::dir::StateDir;
use crate::state::storage::file;
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::in_place;

/// The time for which a note counts, and its command waits. It outlasts an ordinary soak.
pub const LIFETIME: Duration = Duration::from_secs(30);

/// Writes the note. A failure is only logged.
pub fn post(state: &StateDir, service: &str, now: DateTime<Utc>) {
    if let Err(cause) = in_place::jot(&path(state, service), now.to_rfc3339().into_bytes()) {
        log::warn!("{service}: cannot ask its run to give way: {cause}");
    }
}

/// Returns true if there is a note that counts.
pub fn is_posted(state: &StateDir, service: &str, now: DateTime<Utc>) -> bool {
    let text = file::read(&path(state, service)).ok().flatten().unwrap_or_default();
    let at = DateTime::parse_from_rfc3339(String::from_utf8_lossy(&text).trim());
    at.is_ok_and(|at| (at.to_utc()..at.to_utc() + LIFETIME).contains(&now))
}

/// Removes the note, if there is one.
pub fn clear(state: &StateDir, service: &str) {
    let _ = Files::OWN.remove(&path(state, service));
}

fn path(state: &StateDir, service: &str) -> PathBuf {
    state.running(&format!("rollback@{service}"))
}
