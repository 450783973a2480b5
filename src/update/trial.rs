//! The trial as the new version sees it: collects the proof, then keeps or rejects itself.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;

use super::process::{Package, renew_job};
use super::updater::Updater;
use renew_base::problem::{Cause, Owner, Problem};
use renew_base::sys::exec::Exec;
use renew_base::sys::process::child_record::ChildRecord;
use renew_core::decide::outcome::Outcome;
use renew_core::state::self_update::backup::StateBackup;
use renew_core::state::self_update::slot_dir::SlotDir;
use renew_core::state::self_update::slots::{Slots, TRIAL_MAX, TRIAL_MIN, TRIES, Trial};

/// The observations of a process on trial.
#[derive(Debug, Default)]
pub struct TrialEvidence {
    /// A fault of the process as a whole, such as a configuration that it rejects.
    pub fault: Option<String>,
    /// The cause of the error in the last run of each service that had a run.
    runs: BTreeMap<String, Option<Cause>>,
}

impl TrialEvidence {
    /// Adds the last run of a service, unless it was locked out or stopped.
    pub fn add_run(&mut self, service: &str, result: Outcome, cause: Option<Cause>) {
        if result != Outcome::Skipped && !matches!(cause, Some(Cause::Busy | Cause::Interrupted)) {
            self.runs.insert(service.to_owned(), cause);
        }
    }

    /// Returns true if the service had a run without a new kind of error.
    pub fn is_good(&self, trial: &Trial, service: &str) -> bool {
        self.runs.contains_key(service) && self.new_errors(trial).all(|(name, _)| name != service)
    }

    /// The errors of kinds that the services did not have before the trial.
    fn new_errors<'e>(&'e self, trial: &'e Trial) -> impl Iterator<Item = (&'e String, &'e Cause)> {
        self.runs.iter().filter_map(|(service, cause)| {
            let (cause, known) = (cause.as_ref()?, trial.known_errors.get(service));
            let mut known = known.into_iter().flatten().map(|key| Cause::from_key(key));
            let is_known = known.any(|earlier| earlier == *cause || follows_from(cause, &earlier));
            let is_outside = cause.owner() == Owner::Registry
                || matches!(cause, Cause::LeaseTaken | Cause::LeaseUnreachable);
            (!is_known && !is_outside).then_some((service, cause))
        })
    }
}

/// The trial, if this process has one of its tries.
pub fn own(slots: &Slots) -> Option<&Trial> {
    slots.trial.as_ref().filter(|trial| trial.process == Some(ChildRecord::own()))
}

/// Judges a daemon.
///
/// # Errors
/// Fails if `slots.json` cannot be written.
pub fn judge_daemon(
    updater: &Updater<'_>,
    trial: &Trial,
    evidence: &TrialEvidence,
    trial_age: Duration,
) -> Result<(), Problem> {
    let ran = evidence.runs.keys().cloned().collect();
    let missing = find_fault(updater, trial, evidence).or_else(|| find_unproven(updater, &ran));
    conclude(updater, Trial { missing, spent_s: trial_age.as_secs(), ..trial.clone() })
}

/// Judges a `renew sync` at its end. One without a fault gets its try back.
///
/// # Errors
/// Fails if `slots.json` cannot be read or written.
pub fn judge_sync(updater: &Updater<'_>, evidence: &TrialEvidence) -> Result<(), Problem> {
    let Some(mut trial) = own(&updater.dir.load()?).cloned() else { return Ok(()) };
    trial.missing = find_fault(updater, &trial, evidence);
    if trial.missing.is_some() {
        trial.proven.clear();
        return conclude(updater, trial);
    }
    trial.tries = TRIES.min(trial.tries.saturating_add(1));
    let has_daemon = updater.has_daemon();
    if trial.needs_daemon && !has_daemon && trial.tries == TRIES {
        // The daemon is gone without a crash, so the syncs give the proof, from this one on.
        (trial.needs_daemon, trial.spent_s) = (false, 0);
    }
    trial.needs_daemon |= has_daemon;
    trial.proven.extend(evidence.runs.keys().cloned());
    trial.missing = if trial.needs_daemon {
        Some("the daemon has not run it for a minute".to_owned())
    } else if trial.spent_s < TRIAL_MIN.as_secs() {
        Some("it needs another sync, a minute after the first".to_owned())
    } else {
        find_unproven(updater, &trial.proven)
    };
    conclude(updater, trial)
}

/// Gives the try back after an end that is no fault of this version.
///
/// # Errors
/// Fails if `slots.json` cannot be written.
pub fn refund(dir: &SlotDir, trial_age: Duration) -> Result<(), Problem> {
    dir.change(|slots| {
        if let Some(trial) = own(slots) {
            let tries = TRIES.min(trial.tries.saturating_add(1));
            slots.trial = Some(Trial { tries, spent_s: trial_age.as_secs(), ..trial.clone() });
        }
    })
}

/// Stores the progress of a trial, and ends it if nothing is missing or the time is up.
fn conclude(updater: &Updater<'_>, trial: Trial) -> Result<(), Problem> {
    let now = updater.clock.now();
    let is_kept = updater.dir.change(|slots| {
        // An operator or a newer package may have ended it meanwhile.
        if own(slots).is_none() {
            return false;
        }
        match &trial.missing {
            None => slots.keep(now),
            Some(missing) if trial.spent_s >= TRIAL_MAX.as_secs() => {
                slots.reject(&trial.binary, &format!("no proof within an hour ({missing})"), now);
            }
            Some(_) => slots.trial = Some(trial.clone()),
        }
        trial.missing.is_none()
    })?;
    if is_kept {
        StateBackup::discard(&updater.dir);
        let message = format!("renew {} has passed its trial and is kept", trial.binary.version);
        updater.announce("update_kept", &message);
    }
    Ok(())
}

fn find_fault(updater: &Updater<'_>, trial: &Trial, evidence: &TrialEvidence) -> Option<String> {
    if evidence.fault.is_some() {
        return evidence.fault.clone();
    }
    if let Some(name) = StateBackup::of(&updater.dir, trial.known_errors.keys()).find_unreadable() {
        return Some(format!("the version before cannot read {name} any more"));
    }
    let (service, cause) = evidence.new_errors(trial).min_by_key(|(_, cause)| is_outage(cause))?;
    if is_outage(cause) && !old_version_fetches(updater, service) {
        return None;
    }
    Some(format!("{service} fails in a new way: {cause}"))
}

fn find_unproven(updater: &Updater<'_>, proven: &BTreeSet<String>) -> Option<String> {
    let service = updater.config.here().find(|service| !proven.contains(service.name.as_str()))?;
    Some(format!("{} has had no run", service.name))
}

/// Returns true if runs report `cause` after a change has failed for the `earlier` one.
fn follows_from(cause: &Cause, earlier: &Cause) -> bool {
    matches!(cause, Cause::Quarantined | Cause::RetriedLater)
        && matches!(earlier.owner(), Owner::Stack | Owner::Host | Owner::Registry)
}

fn is_outage(cause: &Cause) -> bool {
    matches!(cause, Cause::GitFetch | Cause::GitTimeout | Cause::GitAuth)
}

/// Asks the version before for a plan. An outage of the remote says nothing against a new version,
/// but one that alone cannot reach git would never deploy or update again.
fn old_version_fetches(updater: &Updater<'_>, service: &str) -> bool {
    let current = updater.dir.load().unwrap_or_default().current;
    let program = current.and_then(|current| updater.dir.verify(&current).ok());
    let job = renew_job(&program.unwrap_or_else(|| Package::find().path));
    let job = job.arg("--config").arg(&updater.config.path).args(["plan", "--json", service]);
    let Ok(done) = updater.exec.run(&job) else { return updater.exec.cancel.is_set() };
    let plan: Value = serde_json::from_slice(&done.stdout).unwrap_or_default();
    plan["errors"].as_array().is_some_and(Vec::is_empty)
}
