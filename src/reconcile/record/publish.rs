//! Publishes events to the event stream, from which notices are sent.
//!
//! A pass is one fetch, followed by a run of each chosen service. `history` describes a run that
//! has finished. This module also covers what no such run reports: the problems of the pass itself,
//! such as an unreachable remote, and runs that failed before they had a plan.

use crate::clients::Clients;
use crate::config::Config;
use crate::decide::timing::scheduler::Trigger;
use crate::events::{self, Event, RunEvent};
use crate::problem::{Problem, Trouble};
use crate::reconcile::report::{Outcome, Report};
use crate::sys::disk::mount_table::is_read_only;

/// Publishes an event of the pass that `clients` serve.
pub fn event(clients: &Clients<'_>, config: &Config, event: Event<'_>) {
    events::publish(config, clients.clock.now(), Some(&clients.run), event);
}

/// Publishes the runs that failed so early that they may not have published themselves.
pub fn early_failures(clients: &Clients<'_>, config: &Config, report: &Report) {
    for service in &report.services {
        if let Some(problem) = &service.error
            && service.baseline.commit.is_empty()
        {
            let result = service.result.unwrap_or(Outcome::Failed);
            event(clients, config, Event::Run(&RunEvent::stopped(&service.name, result, problem)));
        }
    }
}

/// Publishes the problems of a pass. Call it before the runs: after a long run they would be
/// outdated, and undo the findings of a later pass.
pub fn pass(clients: &Clients<'_>, config: &Config, report: &Report) {
    if !clients.cancel.is_set() {
        event(clients, config, Event::Pass(&report.problems));
    }
}

/// Like [`pass`], for a pass that may have `missed` its poll of the remote. People hear only of the
/// second miss in a row. After a webhook they hear of the first, since no poll may follow for a
/// long time. They also hear of the first if the state is read-only, where no miss can be counted.
pub(crate) fn poll(
    clients: &Clients<'_>,
    config: &Config,
    report: &Report,
    missed: Option<&Problem>,
) {
    let tell = || missed.inspect(|it| event(clients, config, Event::StillUnreachable(it)));
    // `StillUnreachable` tells people of a miss that is already noted. Before `pass` that is the
    // miss of an earlier poll, and after `pass` it is this one.
    tell();
    pass(clients, config, report);
    if clients.trigger == Trigger::Wanted.name()
        || missed.is_some() && is_read_only(&config.state_dir)
    {
        tell();
    }
}

/// Publishes the problem that kept a pass from beginning its runs.
pub fn failed_pass(clients: &Clients<'_>, config: &Config, problem: &Problem) {
    if problem.trouble != Trouble::Interrupted {
        event(clients, config, Event::PassFailed(problem));
    }
}
