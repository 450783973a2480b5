//! Lets the runs of one pass, one for each service, take turns on one thread. A run works until it
//! has to wait, and is then *parked* until its wake-up time. So `wiki` is deployed while `shop`
//! waits for a health check.
//!
//! Nothing here sleeps: `Runs::advance` returns the next wake-up time to the pass.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chrono::{DateTime, Utc};

use crate::context::Context;
use crate::report::{Outcome, PROGRESS_LOG, ServiceReport};
use crate::run::Run;
use renew_base::problem::Problem;
use renew_clients::wait::{WaitReason, Wakeup};
use renew_core::config::Service;
use renew_core::decide::timing::scheduler::PARKED_MAX;

/// The time for which a run that pulls keeps the next one from beginning. Containers then start in
/// the order of the configuration, unless a pull is slow.
const HEAD_START: Duration = Duration::from_secs(5);
/// The shortest time between two lines that name the waiting runs.
const ANNOUNCE_EVERY: Duration = Duration::from_secs(5);
/// The most services that such a line names.
const NAMES_MAX: usize = 3;

/// The parked and the finished runs of a pass.
#[derive(Default)]
pub(super) struct Runs {
    parked: Vec<Parked>,
    reports: BTreeMap<String, ServiceReport>,
    /// The services that renew finishes although it is asked to stop: they have begun a change, or
    /// continue the change of another service.
    changing: BTreeSet<String>,
    /// The services that must not run, with the reason.
    barred: BTreeMap<String, Problem>,
    n_requested: usize,
    /// The time at which the pass chose its target.
    chosen_at: DateTime<Utc>,
    /// The monotonic time before which the waiting runs are not named again.
    quiet_until: Duration,
}

struct Parked {
    service: String,
    run: Run,
    /// The monotonic time at which the run began.
    began: Duration,
    wakeup: Wakeup,
}

impl Runs {
    /// Queues the runs of `services`. Those that are `barred` only report their problem.
    pub fn new(cx: &Context<'_>, services: &[&Service], barred: BTreeMap<String, Problem>) -> Runs {
        cx.queue.set_pending(services);
        let (n_requested, chosen_at) = (services.len(), cx.clients.clock.now());
        Runs { barred, n_requested, chosen_at, ..Runs::default() }
    }

    /// Works until all runs wait or have ended. Returns the next wake-up, if there is one.
    pub fn advance(&mut self, cx: &Context<'_>) -> Option<Wakeup> {
        // In the daemon, a doorbell wakes the pass when a lock becomes free. It does not say which,
        // so every run that waits for a lock tries again.
        if cx.clients.doorbell.is_some() {
            for one in self.parked.iter_mut().filter(|one| one.wakeup.reason == WaitReason::Lock) {
                one.wakeup.at = Duration::ZERO;
            }
        }
        loop {
            // Runs that are due go first: one of them may have to roll back.
            let now = cx.clients.clock.monotonic();
            let due: Vec<Parked> = self.parked.extract_if(.., |one| one.wakeup.at <= now).collect();
            for Parked { service, run, began, .. } in due {
                self.take_turn(cx, service, Some(run), began);
            }
            let now = cx.clients.clock.monotonic();
            // Begin the next queued run. If there is none or no room for it, the pass has to wait.
            let Some(service) = self.has_room(now).then(|| cx.queue.pop()).flatten() else {
                self.announce_waiting(now);
                return self.parked.iter().map(|parked| parked.wakeup).min();
            };
            self.take_turn(cx, service, None, now);
        }
    }

    /// Takes the reports: first those of `services`, in their order, then those of the services
    /// that were not requested but were given a run along with them.
    pub fn take_reports(&mut self, cx: &Context<'_>, services: &[&Service]) -> Vec<ServiceReport> {
        let all = services.iter().copied().chain(&cx.config.services);
        all.filter_map(|service| self.reports.remove(service.name.as_str())).collect()
    }

    /// Returns true if another run may begin: not too many are parked, and none has a head start.
    fn has_room(&self, now: Duration) -> bool {
        let has_head_start =
            |one: &Parked| one.wakeup.reason == WaitReason::Pull && now - one.began < HEAD_START;
        self.parked.len() < PARKED_MAX && !self.parked.iter().any(has_head_start)
    }

    /// Begins or resumes the run of a service. A request to stop renew cancels the run, unless the
    /// run has begun a change.
    fn take_turn(&mut self, cx: &Context<'_>, name: String, run: Option<Run>, began: Duration) {
        let stop = &cx.clients.stop;
        // Tell the handler of stop requests whose turn it is, and how many others have begun a
        // change.
        let was_changing = self.changing.remove(&name);
        stop.switch(was_changing, self.changing.len());
        // A service that has given way to a newer commit must not take up the older one again.
        let is_left = self.reports.get(&name).is_some_and(ServiceReport::has_delegated_work);
        let may_run = run.is_some() || !cx.clients.cancel.is_set() && !is_left;
        let continuing = match cx.config.service(&name).filter(|_| may_run) {
            Some(service) => self.work(cx, service, run, began),
            None => cx.queue.end(&name),
        };
        // If this run has begun a change, the runs that continue it are not cancelled either.
        if stop.is_changing() {
            self.changing.extend(continuing);
        }
        stop.switch(false, self.changing.len());
    }

    /// Lets a run work until it waits or ends. Returns the services that continue its change:
    /// itself if it is parked or postponed, and once it has returned, the partners that the queue
    /// runs next.
    fn work(
        &mut self,
        cx: &Context<'_>,
        service: &Service,
        parked: Option<Run>,
        began: Duration,
    ) -> Vec<String> {
        let (name, has_waited) = (service.name.to_string(), parked.is_some());
        let mut run = parked.unwrap_or_else(|| Run::new(self.chosen_at));
        let turn = match self.barred.get(&name) {
            Some(problem) => Ok(Some(ServiceReport::stopped(&name, problem.clone()))),
            None => run.take_turn(cx, service),
        };
        match turn {
            Err(wakeup) => {
                cx.queue.park(&name);
                self.parked.push(Parked { service: name.clone(), run, began, wakeup });
                vec![name]
            }
            // The run has put itself back in the queue, to come after another service. It has no
            // result yet.
            Ok(_) if cx.queue.is_postponed(&name) => [cx.queue.end(&name), vec![name]].concat(),
            Ok(None) => cx.queue.end(&name),
            Ok(Some(report)) => {
                let result = report.result.unwrap_or(Outcome::Failed).name();
                let report = match self.reports.remove(&name).filter(|_| cx.queue.is_closing()) {
                    Some(earlier) => earlier.with_follow_up(report),
                    None => report,
                };
                self.reports.insert(name.clone(), report);
                if has_waited {
                    self.announce(&format!("{name}: {result}"));
                }
                cx.queue.end(&name)
            }
        }
    }

    fn announce_waiting(&mut self, now: Duration) {
        if self.parked.is_empty() || now < self.quiet_until {
            return;
        }
        self.quiet_until = now + ANNOUNCE_EVERY;
        let names = self.parked.iter().take(NAMES_MAX).map(|parked| parked.service.as_str());
        let names = names.collect::<Vec<_>>().join(", ");
        self.announce(&match self.parked.len().saturating_sub(NAMES_MAX) {
            0 => format!("waiting for {names}"),
            more => format!("waiting for {names} and {more} more"),
        });
    }

    fn announce(&self, text: &str) {
        let done = self.reports.len();
        if self.n_requested > 1 {
            log::info!(target: PROGRESS_LOG, "[{done}/{}] {text}", self.n_requested.max(done));
        }
    }
}
