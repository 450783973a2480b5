//! The state of self-update, for `renew status` and for a push that waits for an update.

use chrono::{DateTime, Utc};
use semver::Version;
use serde::{Deserialize, Serialize};

use super::condition_words::ConditionWords;
use renew_base::problem::Problem;
use renew_core::state::self_update::slot_dir::SlotDir;
use renew_core::state::self_update::slots::{
    BadVersion, Installed, SlotName, Slots, TRIAL_MAX, UpdateSearch,
};

/// The public form of the slots.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct UpdateStatus {
    /// The kept version; `None` if the package is in use.
    pub current: Option<Installed>,
    /// The trial in progress.
    pub trial: Option<TrialStatus>,
    /// The versions that are not taken again.
    pub bad: Vec<BadVersion>,
    /// The downloads that failed their signature.
    pub refused: Vec<BadVersion>,
    /// True if updates are off until an operator acts.
    pub halted: bool,
    /// The search for new versions.
    #[serde(flatten)]
    pub search: UpdateSearch,
}

/// The public form of a trial.
#[derive(Debug, Serialize, Deserialize)]
pub struct TrialStatus {
    /// The version on trial.
    pub version: Version,
    /// Its slot.
    slot: SlotName,
    /// The beginning of the trial.
    since: DateTime<Utc>,
    /// True once the version has been started.
    started: bool,
    /// The starts that it still gets.
    tries_left: u32,
    /// The time that it still gets.
    seconds_left: u64,
    /// The proof that it has not given yet.
    missing: Option<String>,
}

impl UpdateStatus {
    /// Reads the status, and lists the conditions that need an operator.
    ///
    /// # Errors
    /// Fails if `slots.json` is unreadable or too new.
    pub fn read(dir: &SlotDir) -> Result<(UpdateStatus, Vec<ConditionWords>), Problem> {
        let slots = dir.load()?;
        let problems = slots.setback().into_iter().chain(dir.damage());
        let mut conditions: Vec<ConditionWords> = problems.map(ConditionWords::from).collect();
        let Slots { current, trial, bad, refused, halted, search, .. } = slots;
        if let Some(error) = &search.error {
            conditions.push(ConditionWords::new(
                None,
                &error.reason,
                &error.message,
                &error.resolution,
            ));
        }
        let trial = trial.map(|trial| TrialStatus {
            version: trial.binary.version,
            slot: trial.binary.slot,
            since: trial.since,
            started: trial.process.is_some(),
            tries_left: trial.tries,
            seconds_left: TRIAL_MAX.as_secs().saturating_sub(trial.spent_s),
            missing: trial.missing,
        });
        Ok((UpdateStatus { current, trial, bad, refused, halted, search }, conditions))
    }

    /// Describes the status in sentences.
    pub fn lines(&self) -> Vec<String> {
        let mut lines = Vec::from_iter(self.trial.as_ref().map(TrialStatus::line));
        let role = if self.trial.is_some() { "The way back is" } else { "renew runs from" };
        lines.push(match &self.current {
            Some(kept) => format!("{role} slot {} (version {}).", kept.slot.name(), kept.version),
            None => format!("{role} its package."),
        });
        if let Some(version) = &self.search.available {
            let wait = self.search.waiting.as_ref().map(|why| format!(" and waits: {why}"));
            lines.push(format!("renew {version} is available{}.", wait.unwrap_or_default()));
        }
        for BadVersion { binary: Installed { version, sha256, .. }, why, .. } in &self.bad {
            lines.push(format!("Bad version {version} (sha256 {sha256:.12}): {why}."));
        }
        lines
    }
}

impl TrialStatus {
    fn line(&self) -> String {
        let TrialStatus { version, tries_left, .. } = self;
        let (slot, minutes) = (self.slot.name(), self.seconds_left.div_ceil(60));
        if !self.started {
            return format!("renew {version} (slot {slot}) goes on trial at the next start.");
        }
        let missing = self.missing.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
        format!(
            "renew {version} (slot {slot}) is on trial, with {tries_left} of 3 tries and {minutes} \
             min left{missing}."
        )
    }
}
