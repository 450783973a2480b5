//! The content of `self/slots.json`: the installed versions of renew, and the transitions between
//! them. Uses no file and no clock.
//!
//! The launcher of the package rewrites this file for all later versions. So the format never
//! changes, and an added field must be one that may get lost.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use chrono::{DateTime, Utc};
use semver::Version;
use serde::{Deserialize, Serialize};

use crate::state::history::StoredProblem;
use crate::state::storage::file::FileFormat;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::process::child_record::ChildRecord;

/// The number of failed starts that end a trial. One failure may be chance.
pub const TRIES: u32 = 3;
/// The least duration of a trial.
pub const TRIAL_MIN: Duration = Duration::from_secs(60);
/// The time after which a trial without proof has failed.
pub const TRIAL_MAX: Duration = Duration::from_hours(1);
/// The number of refused downloads that are remembered. A hostile server can supply any number.
const REFUSED_MAX: usize = 16;

/// The versions beside the package.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Slots {
    /// The version of this format.
    pub format: FileFormat<1>,
    /// The version that passed its trial last. Without one the package is in use.
    pub current: Option<Installed>,
    /// The one before it, until its slot is needed.
    pub previous: Option<Installed>,
    /// A tested version that waits for its trial.
    pub staged: Option<Installed>,
    /// The trial in progress.
    pub trial: Option<Trial>,
    /// The versions that are not taken again, the newest entry last.
    pub bad: Vec<BadVersion>,
    /// The downloads that failed their signature. Only for people: every download is checked.
    pub refused: Vec<BadVersion>,
    /// The bad version that failed last, until a later update or an operator clears it.
    pub alarm: Option<Version>,
    /// The services whose state has to be put back after a failed trial.
    pub restore: Option<BTreeSet<String>>,
    /// True once both slots were bad. Only an operator starts updates again.
    pub halted: bool,
    /// The progress of the search for new versions.
    pub search: UpdateSearch,
}

/// One of the two folders for binaries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SlotName {
    /// The first.
    A,
    /// The second.
    B,
}

impl SlotName {
    /// The name of the folder.
    pub fn name(self) -> &'static str {
        match self {
            SlotName::A => "a",
            SlotName::B => "b",
        }
    }
}

/// A binary in a slot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Installed {
    /// Its slot.
    pub slot: SlotName,
    /// Its version.
    pub version: Version,
    /// Its SHA-256.
    pub sha256: String,
    /// Its size.
    pub bytes: u64,
}

/// A version that has to prove itself.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Trial {
    /// The binary.
    #[serde(flatten)]
    pub binary: Installed,
    /// The real path of the configuration that switched. Others stay on the version before.
    pub config: PathBuf,
    /// The time of the switch. Only for people: no decision depends on the wall clock.
    pub since: DateTime<Utc>,
    /// The number of starts that may still fail.
    pub tries: u32,
    /// The part of [`TRIAL_MAX`] that is used up.
    pub spent_s: u64,
    /// The reasons of the errors that each service had before.
    pub known_errors: BTreeMap<String, BTreeSet<String>>,
    /// The services that had a good run in a `renew sync`.
    pub proven: BTreeSet<String>,
    /// True if a daemon was started, until a sync finds it stopped. A sync then cannot give the proof.
    pub needs_daemon: bool,
    /// The process of the last start; `None` before the first.
    pub process: Option<ChildRecord>,
    /// The part of the proof that is missing.
    pub missing: Option<String>,
}

impl Trial {
    /// Starts the books of a trial.
    pub fn new(binary: Installed, config: PathBuf, since: DateTime<Utc>) -> Trial {
        Trial {
            binary,
            config,
            since,
            tries: TRIES,
            spent_s: 0,
            known_errors: BTreeMap::new(),
            proven: BTreeSet::new(),
            needs_daemon: false,
            process: None,
            missing: None,
        }
    }
}

/// A binary that failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BadVersion {
    /// The binary, with the slot that it had or was meant for.
    #[serde(flatten)]
    pub binary: Installed,
    /// The failure in words.
    pub why: String,
    /// The time of the failure.
    pub at: DateTime<Utc>,
}

impl BadVersion {
    /// Returns true if this is the entry of a binary, whatever its slot.
    pub fn is_for(&self, binary: &Installed) -> bool {
        self.binary.version == binary.version && self.binary.sha256 == binary.sha256
    }

    /// Words the entry for an operator.
    pub fn problem(&self) -> Problem {
        Problem::setup(
            Cause::UpdateBad,
            format!("renew {} is marked bad: {}", self.binary.version, self.why),
            "wait for a higher version, or allow this one again with `renew retry --self`",
        )
    }
}

/// The progress of the search for new versions.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct UpdateSearch {
    /// The start of the last attempt, or its end if it failed.
    pub checked: Option<DateTime<Utc>>,
    /// The newer version that was found.
    pub available: Option<Version>,
    /// The time since which some newer version has been known. The splay counts from here.
    pub available_since: Option<DateTime<Utc>>,
    /// The condition that this version waits for.
    pub waiting: Option<String>,
    /// The version that a push has ordered.
    pub ordered: Option<Version>,
    /// The failure of the last attempt.
    pub error: Option<StoredProblem>,
    /// The number of failed attempts in a row.
    pub failures: u32,
}

impl Slots {
    /// The slot for the next binary: never that of the current version.
    pub fn free_slot(&self) -> SlotName {
        match self.current.as_ref().map(|current| current.slot) {
            Some(SlotName::A) => SlotName::B,
            Some(SlotName::B) | None => SlotName::A,
        }
    }

    /// The versions that passed a trial, in the order in which the launcher tries them.
    pub fn kept(&self) -> impl Iterator<Item = &Installed> {
        self.current.iter().chain(&self.previous)
    }

    /// Finds the entry that forbids a version.
    pub fn find_bad(&self, version: &Version) -> Option<&BadVersion> {
        self.bad.iter().find(|bad| bad.binary.version == *version)
    }

    /// The problem that needs an operator, if a version has failed.
    pub fn setback(&self) -> Option<Problem> {
        if self.halted {
            return Some(Problem::setup(
                Cause::UpdateHalted,
                "both slots went bad, so the package runs and self-update is off",
                "check the disk of the state directory, then run `renew retry --self`",
            ));
        }
        self.find_bad(self.alarm.as_ref()?).map(BadVersion::problem)
    }

    /// Ends the trial with success. A higher version that it replaces must not come back by itself.
    pub fn keep(&mut self, now: DateTime<Utc>) {
        let Some(Trial { binary, .. }) = self.trial.take() else { return };
        if let Some(higher) = self.current.clone().filter(|old| old.version > binary.version) {
            self.pin(&higher, "an operator chose a lower version", now);
        }
        self.previous = self.current.replace(binary);
    }

    /// Pins a binary that failed, and raises the alarm.
    pub fn reject(&mut self, binary: &Installed, why: &str, now: DateTime<Utc>) {
        let was_current = self.current.as_ref() == Some(binary);
        let is_second = self.bad.last().is_some_and(|last| last.binary.slot != binary.slot);
        self.pin(binary, why, now);
        self.halted |= was_current && is_second && self.current.is_none();
        self.alarm = Some(binary.version.clone());
    }

    /// Marks a binary as bad, and lets the one before it take its place.
    fn pin(&mut self, binary: &Installed, why: &str, at: DateTime<Utc>) {
        self.bad.retain(|bad| bad.binary.version != binary.version);
        self.bad.push(BadVersion { binary: binary.clone(), why: why.to_owned(), at });
        if let Some(trial) = self.trial.take_if(|trial| trial.binary == *binary) {
            self.restore = trial.process.map(|_| trial.known_errors.into_keys().collect());
        }
        self.drop_versions(|version| *version == binary.version);
    }

    /// Leaves the version on trial, or else the current one, without an alarm. Returns false if there
    /// is neither.
    pub fn step_back(&mut self, now: DateTime<Utc>) -> bool {
        match (self.trial.clone(), self.current.clone()) {
            (Some(trial), _) => self.pin(&trial.binary, "an operator ended its trial", now),
            (None, Some(current)) => self.pin(&current, "an operator went back from it", now),
            (None, None) => return false,
        }
        true
    }

    /// Notes a download that failed its signature, once.
    pub fn refuse(&mut self, download: BadVersion) {
        self.refused.retain(|earlier| !earlier.is_for(&download.binary));
        self.refused.drain(..self.refused.len().saturating_sub(REFUSED_MAX - 1));
        self.refused.push(download);
    }

    /// Forgets everything that a package of this version supersedes.
    pub fn yield_to(&mut self, package: &Version) {
        self.trial.take_if(|trial| trial.binary.version <= *package);
        self.alarm.take_if(|version| *version <= *package);
        self.bad.retain(|bad| bad.binary.version > *package);
        self.refused.retain(|bad| bad.binary.version > *package);
        self.drop_versions(|version| version <= package);
    }

    /// Allows all versions again, at once.
    pub fn forgive(&mut self) {
        (self.bad, self.refused, self.alarm, self.halted, self.search) = Default::default();
    }

    fn drop_versions(&mut self, is_dropped: impl Fn(&Version) -> bool) {
        for place in [&mut self.current, &mut self.previous, &mut self.staged] {
            place.take_if(|binary| is_dropped(&binary.version));
        }
        self.current = self.current.take().or_else(|| self.previous.take());
        self.search.available.take_if(|version| is_dropped(version));
    }
}
