//! The books that the launcher keeps at a start. This code runs in the package, so it works
//! whatever is wrong with a slot. Reads no configuration.

use std::path::Path;

use super::process::own_version;
use renew_base::problem::Problem;
use renew_base::sys::disk::fs::real;
use renew_base::sys::process::child_record::ChildRecord;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_core::state::self_update::backup::StateBackup;
use renew_core::state::self_update::slot_dir::SlotDir;
use renew_core::state::self_update::slots::{Installed, Slots, TRIAL_MAX, TRIES};

/// A process that can take part in a trial.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StartKind {
    /// `renew run`.
    Daemon,
    /// `renew sync`.
    Sync,
}

/// Takes one try of the trial for this process, and returns the binary once that is on the disk.
/// Ends a trial that has no try left, or that the package supersedes.
///
/// # Errors
/// Fails if the state cannot be copied or the try cannot be counted. The binary must not run then.
pub fn take_try(
    dir: &SlotDir,
    config: &Path,
    kind: StartKind,
) -> Result<Option<Installed>, Problem> {
    dir.change(|slots| {
        slots.yield_to(&own_version());
        end_if_hopeless(slots);
        let trial = slots.trial.as_mut().filter(|trial| trial.config == real(config));
        let Some(trial) = trial else { return Ok(None) };
        // The start of a daemon may be far away, which says nothing against a version without a crash.
        let awaits_daemon = trial.needs_daemon && trial.tries == TRIES;
        match &trial.process {
            Some(process) if process.is_alive() => return Ok(None),
            // A daemon counts its own time. Between two syncs nobody is there to do so.
            Some(process) if kind == StartKind::Sync && !awaits_daemon => {
                trial.spent_s = trial.spent_s.saturating_add(process.age().as_secs());
            }
            Some(_) => {}
            None => StateBackup::of(dir, trial.known_errors.keys()).take()?,
        }
        if kind == StartKind::Daemon && !trial.needs_daemon {
            (trial.needs_daemon, trial.spent_s) = (true, 0);
        }
        trial.tries = trial.tries.saturating_sub(1);
        trial.process = Some(ChildRecord::own());
        Ok(Some(trial.binary.clone()))
    })?
}

fn end_if_hopeless(slots: &mut Slots) {
    let Some(trial) = &slots.trial else { return };
    let why = match trial.process.as_ref().filter(|process| process.is_alive()) {
        Some(process) if process.age() > TRIAL_MAX => "it hung for an hour".to_owned(),
        None if trial.tries == 0 => match &trial.missing {
            Some(missing) => format!("{TRIES} starts failed ({missing})"),
            None => format!("{TRIES} starts failed"),
        },
        Some(_) | None => return,
    };
    slots.reject(&trial.binary.clone(), &why, SystemClock::default().now());
}

/// Pins a binary that failed, so that the one before it runs from now on.
///
/// # Errors
/// Fails if `slots.json` cannot be written.
pub fn reject(dir: &SlotDir, binary: &Installed, why: &str) -> Result<(), Problem> {
    dir.change(|slots| slots.reject(binary, why, SystemClock::default().now()))
}

/// Puts the state back if a trial has failed. The pin is on the disk by then, so a crash in here
/// leads to this function again and never to the bad version.
///
/// # Errors
/// Fails if a file cannot be written. There is no second attempt, since the copy grows stale.
pub fn finish_return(dir: &SlotDir) -> Result<(), Problem> {
    dir.change(|slots| match slots.restore.take() {
        Some(services) => StateBackup::of(dir, &services).restore(),
        None => Ok(()),
    })??;
    dir.change(|slots| {
        if slots.trial.is_none() && slots.restore.is_none() {
            StateBackup::discard(dir);
        }
    })
}
