//! Problems of a pass as a whole: git, the configuration, the engine. The file exists only while
//! there are any. It is for people; no run decides by it.

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use crate::state::history::ProblemSince;
use crate::state::storage::dir::StateDir;
use crate::state::storage::file::StateFile;
use renew_base::problem::{Cause, Problem};

const NAME: &str = "troubles.json";

#[derive(Debug, Default, Serialize, Deserialize)]
struct File {
    format: u32,
    #[serde(default)]
    troubles: Vec<ProblemSince>,
    /// True if they kept the pass from running its services.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    halted: bool,
}

impl StateFile for File {
    fn is_needed(&self) -> bool {
        !self.troubles.is_empty()
    }
}

/// Loads the problems of the last pass.
///
/// # Errors
/// Fails if the file is unreadable or too new.
pub fn load(state: &StateDir) -> Result<Vec<ProblemSince>, Problem> {
    Ok(File::load(&state.root().join(NAME))?.unwrap_or_default().troubles)
}

/// Stores the problems of a pass, if they changed. Of two concurrent passes the later one wins.
///
/// # Errors
/// Fails like [`load`], and if the file cannot be written.
pub fn save<'p>(
    state: &StateDir,
    problems: impl Iterator<Item = &'p Problem>,
    now: DateTime<Utc>,
) -> Result<(), Problem> {
    store(state, problems, now, false)
}

/// Stores the problem that kept a pass from running its services.
pub fn save_halt(state: &StateDir, problem: &Problem, now: DateTime<Utc>) -> Result<(), Problem> {
    store(state, [problem].into_iter(), now, true)
}

/// Returns true if the last pass could not run its services, or git has failed in the working tree.
pub fn is_halted(state: &StateDir) -> bool {
    let File { halted, troubles, .. } = File::load_or_default(&state.root().join(NAME));
    halted || troubles.iter().any(|it| Cause::from_key(&it.problem.reason) == Cause::GitFailed)
}

fn store<'p>(
    state: &StateDir,
    problems: impl Iterator<Item = &'p Problem>,
    now: DateTime<Utc>,
    halted: bool,
) -> Result<(), Problem> {
    let before = File::load(&state.root().join(NAME))?.unwrap_or_default();
    let troubles: Vec<_> =
        problems.map(|new| ProblemSince::continuing(&before.troubles, new, now)).collect();
    if (&troubles, halted) == (&before.troubles, before.halted) {
        return Ok(());
    }
    File { format: File::FORMAT, troubles, halted }.save(&state.root().join(NAME))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use chrono::{DateTime, TimeDelta};

    use crate::state::StateDir;
    use crate::state::runs::pass_problems;
    use renew_base::problem::{Cause, Problem};

    const GOLDEN: &str = include_str!("../../../../tests/golden/troubles-v1.json");

    #[test]
    fn a_lasting_problem_keeps_its_start_and_an_ended_one_is_removed() {
        let dir = tempfile::tempdir().unwrap();
        let state = StateDir::at(dir.path());
        let file = dir.path().join("troubles.json");
        let at = |minutes| DateTime::UNIX_EPOCH + TimeDelta::minutes(minutes);
        let [one, other] = ["git_fetch", "config"]
            .map(|key| Problem::setup(Cause::from_key(key), "what", "mend it"));
        pass_problems::save(&state, std::iter::empty(), at(0)).unwrap();
        assert!(!file.exists(), "nothing is wrong, and nothing is written");
        pass_problems::save(&state, [&one].into_iter(), at(1)).unwrap();
        assert_eq!(fs::read_to_string(&file).unwrap(), GOLDEN, "the first format");
        pass_problems::save(&state, [&other, &one].into_iter(), at(2)).unwrap();
        let found: Vec<_> = pass_problems::load(&state)
            .unwrap()
            .into_iter()
            .map(|t| (t.problem.reason, t.since))
            .collect();
        assert_eq!(found, [("config".to_owned(), at(2)), ("git_fetch".to_owned(), at(1))]);
        pass_problems::save(&state, std::iter::empty(), at(3)).unwrap();
        assert!(!file.exists());
        fs::write(&file, "{\"format\": 2}").unwrap();
        assert_eq!(pass_problems::load(&state).unwrap_err().cause.key(), "state_newer");
        assert!(
            pass_problems::save(&state, [&one].into_iter(), at(4)).is_err(),
            "it is left as it is"
        );
    }
}
