//! The problems that an unattended sync has reported, so that the next one need not repeat them.
//! The file exists only while there are any, and is written only when one is reported or ends.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use crate::state::storage::dir::StateDir;
use crate::state::storage::file::StateFile;
use renew_base::problem::Problem;

const NAME: &str = "said.json";

/// A problem that was reported.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedProblem {
    /// Its stable key.
    pub reason: String,
    /// The message without the parts that change from run to run.
    pub gist: String,
    /// The message as it was reported.
    pub message: String,
    /// The commit that was rolled back because of the problem, or the ID that a person was asked about.
    #[serde(rename = "undone", default, skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    /// Time of its first occurrence.
    pub since: DateTime<Utc>,
    /// Time of the last report.
    #[serde(rename = "told")]
    pub reported_at: DateTime<Utc>,
}

/// Reported problems by service; those of the pass as a whole by `~` and their key; images that are
/// not followed by `SERVICE/IMAGE`.
pub type ReportedProblems = BTreeMap<String, ReportedProblem>;

/// The content of the file.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Said {
    format: u32,
    #[serde(default, rename = "said")]
    problems: ReportedProblems,
}

impl StateFile for Said {
    const FORMAT_MAX: u32 = u32::MAX;

    fn is_needed(&self) -> bool {
        !self.problems.is_empty()
    }
}

/// Loads the reported problems. If the file cannot be read, they are reported again.
pub fn load(state: &StateDir) -> ReportedProblems {
    Said::load_or_default(&state.root().join(NAME)).problems
}

/// Stores the reported problems, or removes the file if there is none.
///
/// # Errors
/// Fails if the file cannot be written.
pub fn save(state: &StateDir, problems: ReportedProblems) -> Result<(), Problem> {
    Said { format: Said::FORMAT, problems }.save(&state.root().join(NAME))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use chrono::DateTime;

    use super::{ReportedProblem, ReportedProblems, Said};
    use crate::state::StateDir;
    use crate::state::events::reported;

    const GOLDEN: &str = include_str!("../../../../tests/golden/said-v1.json");

    #[test]
    fn the_faults_of_earlier_releases_are_passed_over() {
        let golden = include_str!("../../../../tests/golden/said-v1-faults.json");
        let said: Said = serde_json::from_str(golden).unwrap();
        let whole: serde_json::Value = serde_json::from_str(golden).unwrap();
        assert_eq!(serde_json::json!(said.problems), whole["said"]);
    }

    #[test]
    fn reported_problems_are_stored_in_the_first_format() {
        let dir = tempfile::tempdir().unwrap();
        let (state, file) = (StateDir::at(dir.path()), dir.path().join("said.json"));
        assert!(reported::load(&state).is_empty());
        let said = ReportedProblem {
            reason: "exited".to_owned(),
            gist: "web exited".to_owned(),
            message: "web exited".to_owned(),
            target: Some("abc".to_owned()),
            since: DateTime::UNIX_EPOCH,
            reported_at: DateTime::UNIX_EPOCH,
        };
        let all = ReportedProblems::from([("shop".to_owned(), said)]);
        reported::save(&state, all.clone()).unwrap();
        assert_eq!(fs::read_to_string(&file).unwrap(), GOLDEN);
        assert_eq!(reported::load(&state), all);
        reported::save(&state, ReportedProblems::new()).unwrap();
        assert!(!file.exists());
    }
}
