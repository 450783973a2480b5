//! The history of a service: its current result, its last failure and its latest changes. It is
//! mainly for people. A versioned format that is printed as it is stored.

mod evidence;
mod sighting;

pub use evidence::{ContainerEvidence, LINES_MAX, bound, last_lines};
pub use sighting::{SeenImage, Sighting};

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

pub use super::images::unchecked_images::UncheckedImage;
use super::storage::dir::StateDir;
use super::storage::file;
use super::storage::file::{FileFormat, StateFile};
use super::storage::locks::ServiceLock;
use super::storage::stored_key::StoredKey;
use crate::decide::outcome::{Gate, Outcome};
use crate::decide::plan::{Reason, ServiceKey, Step};
use crate::decide::version::VersionChange;
use renew_base::problem::Problem;
use renew_base::secrets::hide;
use renew_base::text::sanitize::short_id;

/// Number of changes that are kept.
const ENTRIES_MAX: usize = 20;

/// The history of one service.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct History {
    format: FileFormat<{ History::FORMAT }>,
    /// The result of the latest runs.
    #[serde(default)]
    pub last: Option<RunStatus>,
    /// The result of the latest failed runs.
    #[serde(default)]
    pub last_failure: Option<RunStatus>,
    /// The containers as the latest run left them, if it had an error or no verdict.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seen: Option<Sighting>,
    /// Images whose tags could not be checked in several consecutive passes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unasked: Vec<UncheckedImage>,
    /// Images whose tags could not be checked in the last pass only, which is usually transient.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unasked_once: Vec<UncheckedImage>,
    /// Compose services that run although their profile is off.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub inactive: BTreeSet<ServiceKey>,
    /// A warning for each compose service and directory of renew that it mounts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exposures: Vec<String>,
    /// The other warnings about its stacks that hold from run to run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<StoredProblem>,
    /// The build time of each image of the current release that has one, by image id.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub built: BTreeMap<String, DateTime<Utc>>,
    /// What each of those images says of its version.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub versions: BTreeMap<String, VersionChange>,
    /// The time at which each of the latest releases first ran. The time in a record also moves
    /// when a container is healed or rolled back.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub released: BTreeMap<u64, DateTime<Utc>>,
    /// The last output of the containers that the last run found failing, if it did nothing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub output: Vec<ContainerEvidence>,
    /// Runs that changed something or tried to, the newest last.
    #[serde(default)]
    pub entries: VecDeque<HistoryEntry>,
}

/// The result that consecutive runs had in common.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RunStatus {
    /// The result of the run.
    pub result: StoredKey<Outcome>,
    /// The problem, if the runs failed.
    pub error: Option<StoredProblem>,
    /// [Whether the other hosts could spare this one](reference/reasons.md#the-gate).
    pub gate: StoredKey<Gate>,
    /// Compose services with a pending change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waits: Vec<PendingService>,
    /// End of the first run with this result.
    pub since: DateTime<Utc>,
    /// For a failure: end of the first successful run after it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<DateTime<Utc>>,
}

/// A compose service with a change that is not applied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingService {
    /// Its compose project.
    pub project: String,
    /// Its name.
    pub compose_service: String,
    /// The reason key of the planned action.
    pub reason: StoredKey<Reason>,
    /// The reason as a sentence.
    pub detail: String,
}

/// A problem as it is stored and printed as JSON.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredProblem {
    /// The stable key of the [error](errors.md).
    pub reason: String,
    /// What failed, and why. Its wording may change.
    pub message: String,
    /// What to do about it. It is empty only for a mistake in `renew.json` that speaks for itself.
    pub resolution: String,
}

/// Hides the secrets in the texts.
impl From<&Problem> for StoredProblem {
    fn from(problem: &Problem) -> StoredProblem {
        StoredProblem {
            reason: problem.cause.to_string(),
            message: hide(&problem.message),
            resolution: hide(&problem.resolution),
        }
    }
}

/// A stored problem with the time of its first occurrence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProblemSince {
    /// The problem.
    #[serde(flatten)]
    pub problem: StoredProblem,
    /// Time of its first occurrence.
    pub since: DateTime<Utc>,
}

impl ProblemSince {
    /// Stores a problem that first occurred at `since`.
    pub fn new(problem: &Problem, since: DateTime<Utc>) -> ProblemSince {
        ProblemSince { problem: StoredProblem::from(problem), since }
    }

    /// Stores a problem that occurs at `now`. If it is among `earlier`, it keeps its first time.
    pub fn continuing(
        earlier: &[ProblemSince],
        problem: &Problem,
        now: DateTime<Utc>,
    ) -> ProblemSince {
        let new = ProblemSince::new(problem, now);
        earlier.iter().find(|known| known.problem == new.problem).cloned().unwrap_or(new)
    }
}

/// One run that changed something or tried to.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct HistoryEntry {
    /// The current release after the run; 0 if there was none. Every verified change gets a new number,
    /// even a removal. Healing and automatic rollbacks keep the number.
    pub id: u64,
    /// End of the run.
    pub at: DateTime<Utc>,
    /// End of the last of `times` runs.
    pub last_at: DateTime<Utc>,
    /// Number of consecutive successful runs that did the same.
    pub times: u32,
    /// The target commit.
    pub commit: String,
    /// The commit of the previous release, if there was one.
    pub from: Option<String>,
    /// The last commit that changed the files of the service, if that is not the target itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub caused_by: Option<String>,
    /// The author of that commit, or else of the target.
    pub author: Option<String>,
    /// The first line of its message.
    pub subject: Option<String>,
    /// `sync`, `follow`, `retry` or `rollback`; in the daemon `push`, `schedule`, `start`, `engine` or
    /// `request`.
    pub trigger: String,
    /// The result of the run.
    pub result: StoredKey<Outcome>,
    /// [Whether the other hosts could spare this one](reference/reasons.md#the-gate).
    pub gate: StoredKey<Gate>,
    /// The problem, if the run failed.
    pub error: Option<StoredProblem>,
    /// The actions that were applied or tried.
    pub actions: Vec<PastAction>,
    /// The targets that this run quarantined.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub quarantined: Vec<PastQuarantine>,
    /// Causes of the change other than the commit.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub causes: Vec<String>,
    /// True if the commit caused none of the actions.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub beside_git: bool,
    /// The last output of the containers that failed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub evidence: Vec<ContainerEvidence>,
    /// For each volume or folder that went back: the span of its writes that were set aside, and where.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub set_aside: Vec<String>,
}

/// A target that failed in a run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastQuarantine {
    /// The compose project.
    pub project: String,
    /// The compose service.
    pub compose_service: String,
    /// The key of the cause.
    pub reason: String,
    /// Description of the failure.
    pub message: String,
    /// The compose service that failed, if this one was only rolled back with it.
    pub with: Option<String>,
    /// Time of the next try, if the cause may be transient.
    pub until: Option<DateTime<Utc>>,
}

/// An action that a run applied to one compose service, or tried.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PastAction {
    /// Its compose project.
    pub project: String,
    /// Its name.
    pub compose_service: String,
    /// The [action](reference/reasons.md#actions).
    pub action: StoredKey<Step>,
    /// The reason key.
    pub reason: StoredKey<Reason>,
    /// The reason as a sentence.
    pub detail: String,
    /// Its image.
    pub image: ImageChange,
    /// Milliseconds from the stop of the old container to the start of the last; 0 if that started first,
    /// and `None` if unknown, as with several containers.
    pub down_ms: Option<u64>,
    /// The reason why the old container stopped first, although the new one was meant to start first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped_first: Option<String>,
    /// True if the container was recreated from a good release. An old history has only the detail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub went_back: Option<bool>,
    /// The keys of the definition that changed together with the image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed_keys: Option<String>,
}

/// The image of a compose service before and after.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageChange {
    /// The reference that was declared before.
    pub before: Option<String>,
    /// Id of the image that ran.
    pub running: Option<String>,
    /// The reference that is declared.
    pub declared: Option<String>,
    /// Id of the image that its container is made from now.
    pub now: Option<String>,
    /// Id of the image that failed and was rolled back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tried: Option<String>,
    /// The [versions](updates.md#versions) of the old and the new image, if that tells any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub versions: Option<VersionChange>,
}

impl ImageChange {
    /// `1.2 -> 1.3`, if both versions are known.
    pub fn step(&self) -> Option<String> {
        self.versions.as_ref()?.step()
    }

    /// The address of the release notes.
    pub fn releases(&self) -> Option<&str> {
        self.versions.as_ref()?.releases.as_deref()
    }
}

impl HistoryEntry {
    /// The commit that `author` and `subject` describe.
    pub fn cause_commit(&self) -> &str {
        self.caused_by.as_ref().unwrap_or(&self.commit)
    }

    /// Lists the causes of the change. The commit is among them only if it asked for it.
    pub fn all_causes(&self) -> Vec<String> {
        let commit = self.author.as_ref().zip(self.subject.as_ref()).filter(|_| !self.beside_git);
        let earlier =
            self.caused_by.as_deref().map(|id| format!(" ({})", short_id(id))).unwrap_or_default();
        let commit =
            commit.map(|(author, subject)| format!("commit by {author}: {subject}{earlier}"));
        commit.into_iter().chain(self.causes.iter().cloned()).collect()
    }

    /// Returns true if two runs did the same for the same reason, and had the same result.
    fn same(&self, other: &HistoryEntry) -> bool {
        self.comparable() == other.comparable()
    }

    /// Returns a copy without the fields that differ between repetitions of a run.
    fn comparable(&self) -> HistoryEntry {
        let at = DateTime::UNIX_EPOCH;
        // A repetition starts from the commit that the first run left, so `from` differs too.
        let mut entry =
            HistoryEntry { id: 0, times: 0, at, last_at: at, from: None, ..self.clone() };
        entry.actions.iter_mut().for_each(|action| action.down_ms = None);
        entry.evidence.clear();
        entry
    }
}

impl RunStatus {
    fn same(&self, other: &RunStatus) -> bool {
        *self == RunStatus { since: self.since, until: self.until, ..other.clone() }
    }
}

/// The ending of a run, as the history counts it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunEnding {
    /// The run failed.
    Failure,
    /// The run did not fail.
    Success,
}

impl StateFile for History {}

impl History {
    /// Loads the history of a service. A missing or broken file gives an empty history.
    ///
    /// # Errors
    /// Fails if the file is unreadable or too new.
    pub fn read(state: &StateDir, service: &str) -> Result<History, Problem> {
        Ok(History::load(&state.file_of("history", service))?.unwrap_or_default())
    }

    /// Like [`History::read`], but may leave out the entries. They are the last field and most of
    /// the file, and a settled run does not need them.
    ///
    /// # Errors
    /// As [`History::read`].
    pub fn read_status(state: &StateDir, service: &str) -> Result<History, Problem> {
        const ENTRIES: &[u8] = b",\n  \"entries\": [";
        let path = state.file_of("history", service);
        let Some(mut text) = file::read(&path)? else { return Ok(History::default()) };
        if text.ends_with(b"]\n}\n")
            && let Some(at) = text.windows(ENTRIES.len()).position(|part| part == ENTRIES)
        {
            text.truncate(at);
            text.push(b'}');
        }
        <History as StateFile>::parse(&text, &path)
    }

    /// Returns true if the service has had a run, and no change of it waits for a later one. Such a
    /// change may be outdated, so it should not be made without a fetch.
    pub fn awaits_nothing(state: &StateDir, service: &str) -> bool {
        let last = History::read_status(state, service).ok().and_then(|history| history.last);
        let awaits = |wait: &PendingService| {
            matches!(
                wait.reason,
                StoredKey::Known(Reason::Refused | Reason::Deferred | Reason::Held)
            )
        };
        last.is_some_and(|last| !last.waits.iter().any(awaits))
    }

    /// Stores the history of the locked service.
    ///
    /// # Errors
    /// Fails if the file cannot be replaced.
    pub fn write(&self, state: &StateDir, lock: &ServiceLock) -> Result<(), Problem> {
        self.save(&state.file_of("history", lock.service()))
    }

    /// Lists the actions on one compose service with their entries, the newest first.
    pub fn actions_on(&self, project: &str, name: &str) -> Vec<(&HistoryEntry, &PastAction)> {
        let mut found = Vec::new();
        for entry in self.entries.iter().rev() {
            let own = entry
                .actions
                .iter()
                .find(|done| done.project == project && done.compose_service == name);
            found.extend(own.map(|done| (entry, done)));
        }
        found
    }

    /// Records that a release runs at `now`, unless an earlier run has seen it.
    pub fn record_release(&mut self, id: u64, now: DateTime<Utc>) {
        if id > 0 && !self.entries.iter().any(|entry| entry.id == id && entry.at < now) {
            self.released.entry(id).or_insert(now);
        }
        while self.released.len() > ENTRIES_MAX {
            self.released.pop_first();
        }
    }

    /// Records the images that a pass could not check. An image is reported from its second
    /// consecutive pass on, with the time of the first.
    pub fn record_unchecked(&mut self, images: Vec<UncheckedImage>) {
        let known = [std::mem::take(&mut self.unasked), std::mem::take(&mut self.unasked_once)];
        let known = known.concat();
        for new in images {
            match known.iter().find(|before| before.image == new.image) {
                Some(before) if before.same(&new) => self.unasked.push(before.clone()),
                Some(before) => self.unasked.push(UncheckedImage { since: before.since, ..new }),
                None => self.unasked_once.push(new),
            }
        }
    }

    /// Records the result of a run. An unchanged result keeps its `since`.
    pub fn end(&mut self, status: RunStatus, ending: RunEnding) {
        if self.last.as_ref().is_some_and(|last| last.same(&status)) {
            return;
        }
        match (ending, &mut self.last_failure) {
            (RunEnding::Failure, _) => self.last_failure = Some(status.clone()),
            (RunEnding::Success, Some(failure)) if failure.until.is_none() => {
                failure.until = Some(status.since);
            }
            (RunEnding::Success, _) => {}
        }
        self.last = Some(status);
    }

    /// Records the actions of a run. Repetitions do not push older entries out: a repeated success
    /// is counted, and a repeated failure is dropped, also if several failures alternate.
    pub fn add(&mut self, entry: HistoryEntry, ending: RunEnding) {
        let newest_first = self.entries.iter().rev();
        let mut failures = newest_first.take_while(|old| old.error.is_some() || old.same(&entry));
        let known = ending == RunEnding::Failure && failures.any(|known| known.same(&entry));
        match self.entries.back_mut() {
            _ if known => {}
            Some(newest) if newest.same(&entry) => {
                newest.times = newest.times.saturating_add(1);
                newest.last_at = entry.at;
            }
            _ => self.entries.push_back(entry),
        }
        while self.entries.len() > ENTRIES_MAX {
            self.entries.pop_front();
        }
    }
}

#[cfg(test)]
mod tests;
