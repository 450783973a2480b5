//! Drives passes on the calling thread, for `renew sync` and the other commands that have no scheduler.

use std::sync::Arc;
use std::time::Duration;

use super::syncing::Pass;
use super::{PassRequest, Restart, Synced};
use crate::context::pass_facts::PassFacts;
use crate::report::{Outcome, Report};
use renew_clients::connections::Clients;
use renew_core::state::StateDir;
use renew_stacks::source::download;

/// Brings the services in step with the repository, on this thread. Sleeps only while all runs
/// wait.
///
/// If a new commit takes long to download, the first pass goes on without it and only heals, for
/// example by starting a stopped container. A second pass then deploys the commit.
pub fn sync(clients: &Clients<'_>, request: &PassRequest<'_>) -> Synced {
    let facts = PassFacts::default();
    let mut synced = with_successors(clients, &facts, request);
    while download::await_end(clients, &StateDir::at(&request.config.state_dir)) {
        clients.awaits_download.set(false);
        let earlier = std::mem::replace(&mut synced, with_successors(clients, &facts, request));
        if let (Synced::Done(earlier), Synced::Done(report)) = (earlier, &mut synced) {
            carry_over_healed(earlier, report);
        }
    }
    synced
}

/// Carries the changes of an `earlier` pass, which healed during a download, into the `later`
/// report. A service that was healed would otherwise be reported as merely `ok`.
fn carry_over_healed(earlier: Report, later: &mut Report) {
    for healed in earlier.services.into_iter().filter(|it| it.result == Some(Outcome::Changed)) {
        let same = later.services.iter_mut().find(|it| it.name == healed.name);
        if let Some(idle) = same.filter(|it| it.result == Some(Outcome::Ok)) {
            *idle = healed;
        }
    }
}

/// A pass with its request.
struct Driven<'a> {
    request: PassRequest<'a>,
    pass: Pass,
    /// Its result, or else the monotonic time of its next turn.
    end: Result<Synced, Duration>,
}

impl<'a> Driven<'a> {
    fn new(request: PassRequest<'a>, facts: &PassFacts) -> Driven<'a> {
        Driven { request, pass: Pass::knowing(facts), end: Err(Duration::ZERO) }
    }
}

/// Carries out one pass. If a run of it gives way to a newer commit, that service gets a further pass
/// at once, beside the runs that go on.
fn with_successors(clients: &Clients<'_>, facts: &PassFacts, request: &PassRequest<'_>) -> Synced {
    let (config, clock) = (request.config, clients.clock);
    let copy = |services, restart| {
        let (moved, round) = (Arc::clone(&request.moved), request.round.clone());
        Driven::new(PassRequest { config, services, restart, moved, round }, facts)
    };
    let mut passes = vec![copy(request.services.clone(), request.restart)];
    loop {
        let open = passes.iter_mut().filter_map(|it| Some((*it.end.as_ref().err()?, it)));
        let Some((at, next)) = open.min_by_key(|(at, _)| *at) else { break };
        if let Some(pause) = at.checked_sub(clock.monotonic()).filter(|it| !it.is_zero()) {
            clock.sleep(pause);
        }
        next.end = next.pass.advance(clients, &next.request).map_err(|wakeup| wakeup.at);
        let overtaken = facts.take_overtaken();
        let overtaken = overtaken.iter().filter_map(|name| config.service(name));
        passes.extend(overtaken.map(|service| copy(vec![service], Restart::Done)));
    }
    let ends = passes.into_iter().filter_map(|driven| driven.end.ok());
    ends.reduce(succeeded_by).unwrap_or_else(|| Synced::Done(Report::default()))
}

/// Puts the report of a `later` pass for one service in the place that it has in an `earlier` one.
fn succeeded_by(earlier: Synced, later: Synced) -> Synced {
    let (mut all, later) = match (earlier, later) {
        (Synced::Done(all), Synced::Done(later)) => (all, later),
        (earlier, _) => return earlier,
    };
    for report in later.services {
        match all.services.iter_mut().find(|it| it.name == report.name) {
            Some(overtaken) => *overtaken = report,
            None => all.services.push(report),
        }
    }
    all.problems.extend(later.problems);
    if let (Some(commits), Some(newer)) = (&mut all.commit, later.commit) {
        commits.target = newer.target;
    }
    Synced::Done(all)
}
