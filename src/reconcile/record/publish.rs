//! Publishes events to the event stream, from which notices are sent.
//!
//! A pass is one fetch, followed by a run of each chosen service. `history` describes a run that
//! has finished. This module also covers what no such run reports: the problems of the pass itself,
//! such as an unreachable remote, and runs that failed before they had a plan.

use crate::report::{Outcome, Report};
use renew_base::problem::{Problem, Trouble};
use renew_base::sys::disk::mount_table::is_read_only;
use renew_clients::connections::Clients;
use renew_core::config::Config;
use renew_core::decide::timing::scheduler::Trigger;
use renew_core::events::{self, Event, RunEvent};

/// Publishes an event with the present time and the id of the current pass (`clients.run`).
pub fn event(clients: &Clients<'_>, config: &Config, event: Event<'_>) {
    events::publish(config, clients.clock.now(), Some(&clients.run), event);
}

/// Publishes the error of each run in the `report` that failed before it had noted the commit to
/// deploy. Such a run may have ended without publishing anything. If it has published its error,
/// the event stream drops the repetition.
pub fn early_failures(clients: &Clients<'_>, config: &Config, report: &Report) {
    for service in &report.services {
        // `baseline.commit` is the commit that the run works towards. It is empty until noted.
        if let Some(problem) = &service.error
            && service.baseline.commit.is_empty()
        {
            let result = service.result.unwrap_or(Outcome::Failed);
            event(clients, config, Event::Run(&RunEvent::stopped(&service.name, result, problem)));
        }
    }
}

/// Publishes the complete list of problems that a pass has met outside its runs, such as a failed
/// fetch. An earlier problem that is not in the list thereby counts as resolved.
///
/// Call it before the runs. After a long run the list would be outdated, and could overwrite what a
/// later pass has published meanwhile.
pub fn pass(clients: &Clients<'_>, config: &Config, report: &Report) {
    // A cancelled pass may not have made all its checks, so its list proves nothing.
    if !clients.cancel.is_set() {
        event(clients, config, Event::Pass(&report.problems));
    }
}

/// Publishes the problems of a pass like [`pass`], and decides whether people are notified of a
/// failed fetch. Only the first pass to report a failed fetch is given its error.
///
/// A single failed fetch is common on a poor link, so the event stream stores it without notifying
/// people. They are normally notified when the next fetch fails too.
pub fn poll(
    clients: &Clients<'_>,
    config: &Config,
    report: &Report,
    new_fetch_error: Option<&Problem>,
) {
    // If this fetch has failed, `StillUnreachable` notifies people of a stored failure that they
    // have not heard of yet. Without such a stored failure it does nothing.
    let announce_failure =
        || new_fetch_error.inspect(|it| event(clients, config, Event::StillUnreachable(it)));
    // At this point only the failure of an earlier fetch can be stored, so this is the second one.
    announce_failure();
    // This stores the present failure, if there is one.
    pass(clients, config, report);
    // In two cases people are notified of the very first failure. After a pass on request
    // (`Wanted`), as by a webhook, no other fetch may follow for a long time. And with a read-only
    // state directory the failure cannot be stored, so every failure would look like the first.
    if clients.trigger == Trigger::Wanted.name()
        || new_fetch_error.is_some() && is_read_only(&config.state_dir)
    {
        announce_failure();
    }
}

/// Publishes the problem that kept a pass from beginning its runs, unless renew was only
/// interrupted.
pub fn failed_pass(clients: &Clients<'_>, config: &Config, problem: &Problem) {
    if problem.trouble != Trouble::Interrupted {
        event(clients, config, Event::PassFailed(problem));
    }
}
