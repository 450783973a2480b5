//! The time from which an `@every` schedule counts. A restart keeps it; a new period resets it.

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use crate::state::storage::dir::StateDir;
use crate::state::storage::{checksum, file};

#[derive(Serialize, Deserialize)]
struct Anchor {
    format: u32,
    schedule: String,
    anchor: DateTime<Utc>,
}

/// Loads the anchor of a service, if it was stored for this schedule.
pub fn load(state: &StateDir, service: &str, schedule: &str) -> Option<DateTime<Utc>> {
    let stored: Anchor = file::read_checksummed(&state.file_of("anchors", service))?;
    (stored.schedule == schedule).then_some(stored.anchor)
}

/// Loads the anchor, or stores `now` as the anchor. It returns `now` even if that cannot be stored.
pub fn load_or_set(
    state: &StateDir,
    service: &str,
    schedule: &str,
    now: DateTime<Utc>,
) -> DateTime<Utc> {
    if let Some(stored) = load(state, service, schedule) {
        return stored;
    }
    let fresh = Anchor { format: 1, schedule: schedule.to_owned(), anchor: now };
    let text = checksum::with_checksum(serde_json::to_vec_pretty(&fresh).unwrap_or_default());
    if let Err(problem) = file::write(&state.file_of("anchors", service), &text) {
        log::debug!("{}", problem.message);
    }
    now
}

#[cfg(test)]
mod tests {
    use chrono::{DateTime, TimeDelta};

    use crate::state::StateDir;
    use crate::state::runs::anchors;

    #[test]
    fn a_definition_keeps_its_anchor() {
        let dir = tempfile::tempdir().unwrap();
        let state = StateDir::at(dir.path());
        state.prepare().unwrap();
        let [first, later] = [0, 100].map(|s| DateTime::UNIX_EPOCH + TimeDelta::seconds(s));
        assert_eq!(anchors::load_or_set(&state, "app", "@every 5m", first), first);
        assert_eq!(
            anchors::load_or_set(&state, "app", "@every 5m", later),
            first,
            "also after a restart"
        );
        assert_eq!(
            anchors::load_or_set(&state, "app", "@every 6m", later),
            later,
            "another definition"
        );
        assert_eq!(anchors::load_or_set(&state, "side", "@every 5m", later), later);
        std::fs::write(dir.path().join("anchors/app.json"), "{").unwrap();
        assert_eq!(
            anchors::load_or_set(&state, "app", "@every 6m", first),
            first,
            "a broken one is lost"
        );
    }
}
