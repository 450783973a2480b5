//! Publishes the end of runs and passes to the event stream.

use crate::config::Config;
use crate::events::{self, Event, RunEvent};
use crate::problem::{Problem, Trouble};
use crate::reconcile::clients::Clients;
use crate::reconcile::report::{Outcome, Report, ServiceReport};
use crate::state::history::HistoryEntry;
use crate::state::{History, StateDir, pass_problems};

/// Publishes an event of the pass that `clients` serve.
pub fn event(clients: &Clients<'_>, config: &Config, event: Event<'_>) {
    events::publish(config, clients.clock.now(), Some(&clients.run), event);
}

/// Publishes a run that `history` ends with. `change` is its entry there, if that is new.
pub fn run(
    clients: &Clients<'_>,
    config: &Config,
    report: &ServiceReport,
    commit: &str,
    history: &History,
    change: Option<&HistoryEntry>,
) {
    let mut problem = report.lasting();
    if let (Some(undone), Some(change)) =
        (problem.as_mut().and_then(|found| found.undone.as_mut()), change)
    {
        // A tag can move to another bad image without a new commit.
        undone.extend(change.actions.iter().filter_map(|action| action.image.tried.as_deref()));
    }
    let result = report.result.unwrap_or(Outcome::Failed);
    let pending = history.last.as_ref().map_or(&[][..], |last| &last.waits);
    let unchecked = report.remarks.as_ref().map(|_| &history.unasked[..]);
    let run =
        RunEvent { service: &report.name, result, commit, problem, pending, unchecked, change };
    event(clients, config, Event::Run(&run));
}

/// Publishes the runs that failed so early that they may not have published themselves.
pub fn early_failures(clients: &Clients<'_>, config: &Config, report: &Report) {
    for service in &report.services {
        if service.error.is_some() && service.baseline.commit.is_empty() {
            run(clients, config, service, "", &History::default(), None);
        }
    }
}

/// Publishes the problems of a pass. Call it before the runs: after a long run they would be
/// outdated, and undo the findings of a later pass.
pub fn pass(clients: &Clients<'_>, config: &Config, report: &Report) {
    if !clients.cancel.is_set() {
        event(clients, config, Event::Pass(&report.problems));
        store_for_status(clients, config, &report.problems);
    }
}

/// Publishes the problem that kept a pass from beginning its runs.
pub fn failed_pass(clients: &Clients<'_>, config: &Config, problem: &Problem) {
    if problem.trouble != Trouble::Interrupted {
        event(clients, config, Event::PassFailed(problem));
        store_for_status(clients, config, std::slice::from_ref(problem));
    }
}

fn store_for_status(clients: &Clients<'_>, config: &Config, problems: &[Problem]) {
    let state = StateDir::at(&config.state_dir);
    if state.root().exists()
        && state.check().is_ok()
        && let Err(problem) = pass_problems::save(&state, problems.iter(), clients.clock.now())
    {
        log::debug!("{problem}");
    }
}
