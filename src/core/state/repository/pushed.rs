//! The push that is the target of this host, and the runs that operators asked for by pushing.
//! Holds no key.

use std::collections::VecDeque;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::state::storage::dir::StateDir;
use crate::state::storage::file::{FileFormat, StateFile};
use renew_base::problem::Problem;
use renew_base::sys::disk::lock::Lock;

const TARGET: &str = "pushed.json";
const RUNS: &str = "push-runs.json";

/// Number of runs whose answer is kept.
const RUNS_MAX: usize = 10;

/// A pushed commit that has passed the deploy rules.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PushedCommit {
    /// Its id.
    pub commit: String,
    /// The id of its tree.
    pub tree: String,
    /// The name in the certificate of the sender.
    pub operator: String,
    /// The id of the run that brought it.
    pub run: String,
    /// Time at which it was accepted.
    pub at: DateTime<Utc>,
    /// The commit of the remote branch at that time; `None` if no branch was followed.
    pub base: Option<String>,
    /// True if that commit already contained the pushed one.
    pub in_branch: bool,
    /// The last accepted commit that was not pushed. Under `repo.fast_forward_only` the branch has to
    /// build on this one, and not on the push.
    pub accepted: Option<String>,
}

#[derive(Default, Serialize, Deserialize)]
struct TargetFile {
    format: FileFormat<1>,
    push: Option<PushedCommit>,
}

impl StateFile for TargetFile {
    fn is_needed(&self) -> bool {
        self.push.is_some()
    }
}

/// Loads the push that is the target.
///
/// # Errors
/// Fails if the file is unreadable or too new. Ignoring that would undo the push.
pub fn load(state: &StateDir) -> Result<Option<PushedCommit>, Problem> {
    Ok(TargetFile::load(&state.root().join(TARGET))?.and_then(|file| file.push))
}

/// Makes a push the target, or with `None` the branch.
///
/// # Errors
/// Fails if the file cannot be replaced.
pub fn save(
    state: &StateDir,
    _repository: &Lock,
    push: Option<PushedCommit>,
) -> Result<(), Problem> {
    TargetFile { push, ..TargetFile::default() }.save(&state.root().join(TARGET))
}

/// A run that an operator asked for.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PushRun {
    /// The id that the operator chose.
    pub id: String,
    /// Time of the request.
    pub since: DateTime<Utc>,
    /// The requested work.
    pub order: PushOrder,
    /// The HTTP status and the document of the result; `None` until the run has ended.
    pub answer: Option<(u16, Value)>,
}

/// The work that an operator can ask for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PushOrder {
    /// Deploy the commit with this id.
    Deploy(String),
    /// Roll this service back.
    Rollback(String),
    /// End the hold of this service.
    Follow(String),
    /// Run a service after a remedy.
    Remedy {
        /// The service.
        service: String,
        /// The effect of the remedy, in words.
        effect: Vec<String>,
    },
}

impl PushOrder {
    /// Returns true if two orders came from the same request.
    pub fn repeats(&self, other: &PushOrder) -> bool {
        match (self, other) {
            (PushOrder::Remedy { service, .. }, PushOrder::Remedy { service: its, .. }) => {
                service == its
            }
            _ => self == other,
        }
    }
}

#[derive(Default, Serialize, Deserialize)]
struct RunsFile {
    format: FileFormat<1>,
    runs: VecDeque<PushRun>,
}

impl StateFile for RunsFile {}

/// Loads the latest runs, the newest last.
///
/// # Errors
/// Fails if the file is unreadable or too new.
pub fn runs(state: &StateDir) -> Result<VecDeque<PushRun>, Problem> {
    Ok(RunsFile::load(&state.root().join(RUNS))?.unwrap_or_default().runs)
}

/// Stores a run in place of any with its id. Only the daemon's one active push may call this.
///
/// # Errors
/// Fails if the file cannot be read or replaced.
pub fn save_run(state: &StateDir, run: &PushRun) -> Result<(), Problem> {
    let mut runs = runs(state)?;
    runs.retain(|other| other.id != run.id);
    runs.push_back(run.clone());
    runs.drain(..runs.len().saturating_sub(RUNS_MAX));
    RunsFile { runs, ..RunsFile::default() }.save(&state.root().join(RUNS))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::storage::file::render;

    fn rewritten<F: StateFile>(text: &str) -> String {
        String::from_utf8(render(&F::parse(text.as_bytes(), "f".as_ref()).unwrap())).unwrap()
    }

    #[test]
    fn the_formats_are_pinned() {
        let target = include_str!("../../../../tests/golden/pushed-v1.json");
        assert_eq!(rewritten::<TargetFile>(target), target);
        for runs in [
            include_str!("../../../../tests/golden/push-runs-v1.json"),
            include_str!("../../../../tests/golden/push-runs-v1-remedy.json"),
        ] {
            assert_eq!(rewritten::<RunsFile>(runs), runs);
        }
    }
}
