//! The reader that keeps the history of each service and the problems of the last pass, which
//! `status`, `why` and `history` show. Nothing else writes them. A failed write is only logged.

use chrono::{DateTime, Utc};

use super::event::{Event, RunDetails, RunEvent};
use crate::decide::outcome::Outcome;
use crate::state::history::RunEnding;
use crate::state::runs::pass_problems;
use crate::state::{History, StateDir};

/// The history of a service before and after one run.
pub(super) struct HistoryUpdate<'a> {
    run: &'a RunEvent<'a>,
    details: &'a RunDetails<'a>,
    /// `None` if the file cannot be read. It is then left as it is.
    before: Option<History>,
    after: History,
}

impl<'a> HistoryUpdate<'a> {
    /// Applies a run to the stored history, in memory. Returns `None` for a run without details.
    pub fn of(state: &StateDir, run: &'a RunEvent<'a>) -> Option<HistoryUpdate<'a>> {
        let details = run.details?;
        let read = if details.release.is_some() { History::read } else { History::read_status };
        let before = read(state, run.service).inspect_err(|problem| log::debug!("{problem}")).ok();
        let (mut after, ending) = (before.clone().unwrap_or_default(), ending(run.result));
        if let Some(change) = run.change {
            after.add(change.clone(), ending);
        }
        after.end(details.status.clone(), ending);
        // The output of a crash loop differs in each run, and is not worth a write.
        if before.as_ref().is_none_or(|it| it.last != after.last) || after.output.is_empty() {
            after.output =
                details.output.as_ref().map(|it| it.evidence.clone()).unwrap_or_default();
        }
        if let Some((release, built)) = &details.release {
            after.record_release(*release, details.status.since);
            after.built.clone_from(built);
            after.versions.clone_from(&details.versions);
        }
        if let Some(unchecked) = run.unchecked {
            after.record_unchecked(unchecked.to_vec());
        }
        if let Some((inactive, exposures)) = details.remarks {
            after.inactive.clone_from(inactive);
            after.exposures = exposures.to_vec();
            after.seen.clone_from(&details.seen);
            after.warnings.clone_from(&details.warnings);
        }
        Some(HistoryUpdate { run, details, before, after })
    }

    /// The run as the later readers need it: each unchecked image with the time of its first
    /// failure, and without actions that failed exactly as they did before.
    pub fn in_context(&self) -> RunEvent<'_> {
        let is_new = self.before.as_ref().is_some_and(|old| old.entries != self.after.entries);
        RunEvent {
            change: self.run.change.filter(|_| is_new || self.run.result != Outcome::Failed),
            unchecked: self.run.unchecked.map(|_| &self.after.unasked[..]),
            ..self.run.clone()
        }
    }

    /// Stores the history, unless only the time differs from the previous run.
    pub fn store(mut self, state: &StateDir) {
        if self.before.is_none_or(|before| before == self.after) {
            return;
        }
        if self.details.release.is_none() {
            let Ok(whole) = History::read(state, self.run.service) else { return };
            self.after.entries = whole.entries;
        }
        if let Err(problem) = self.after.write(state, self.details.lock) {
            log::debug!("{problem}");
        }
    }
}

/// Stores the problems of a pass, unless the state directory is missing or insecure.
pub(super) fn store_pass(state: &StateDir, event: Event<'_>, now: DateTime<Utc>) {
    let is_usable = || state.root().exists() && state.check().is_ok();
    let stored = match event {
        Event::Pass(problems) if is_usable() => pass_problems::save(state, problems.iter(), now),
        Event::PassFailed(problem) if is_usable() => pass_problems::save_halt(state, problem, now),
        _ => Ok(()),
    };
    if let Err(problem) = stored {
        log::debug!("{problem}");
    }
}

fn ending(result: Outcome) -> RunEnding {
    match result {
        Outcome::Failed | Outcome::Panicked | Outcome::RolledBack | Outcome::Quarantined => {
            RunEnding::Failure
        }
        Outcome::Ok
        | Outcome::Changed
        | Outcome::Unverified
        | Outcome::Refused
        | Outcome::Deferred
        | Outcome::Observed
        | Outcome::Paused
        | Outcome::Held
        | Outcome::Skipped => RunEnding::Success,
    }
}
