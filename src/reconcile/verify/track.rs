//! Follows one container over the polls of a watch, and turns each into a sign. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};

use super::inquiry::Inquiry;
use super::neighbours::Neighbours;
use super::subject::{Subject, Watched};
use crate::clients::Clients;
use crate::decide::plan::Lifetime;
use crate::decide::verdict::excuse::Excuse;
use crate::decide::verdict::exits::{DELAY_RESET, ExitLog, recovery};
use crate::decide::verdict::{Period, RESTARTS_MAX, STEADY, Sign, Time};
use crate::docker::engine::{HealthStatus, Healthcheck, Inspected, State};
use crate::problem::Problem;
use crate::reconcile::observe::condition::was_stopped;
use crate::reconcile::observe::health::crash_loop::exits;
use crate::sys::process::processes;

/// The longest wait for one more health check of a healthy container.
const NEXT_CHECK_MAX: Duration = Duration::from_secs(300);

/// The memory of the earlier polls of a container. Its durations are monotonic times.
pub(super) struct Track {
    /// The time that the container had before this watch, from an earlier run.
    head_start: Duration,
    /// The first poll at which it was not well. Its timeout counts from there.
    unwell_since: Option<Duration>,
    /// The start of its present run.
    started_at: Option<DateTime<Utc>>,
    /// The poll from which it has been up for long enough.
    steady_from: Duration,
    /// True if it has been good in its present run.
    was_well: bool,
    /// True if the last poll found it ended.
    had_ended: bool,
    /// The first poll at which the process of its present run was gone.
    gone_since: Option<Duration>,
    /// Its restart count at the last poll.
    restarts: u64,
    /// The part of that count which is no evidence.
    forgiven: u64,
    /// The restarts before renew last started it, which resets the engine's count.
    before_try: u64,
    /// The part of those that nothing has excused.
    unexcused_before_try: u64,
    /// The length of its last run that has crashed.
    crashed_after: Option<TimeDelta>,
    /// The polls of its neighbours.
    pub inquiry: Inquiry,
    /// The exit by design that its present run follows, if it does.
    planned_exit: Option<PlannedExit>,
    /// The sockets of its owed ports when it was first good.
    sockets: Option<BTreeSet<u64>>,
    /// True once it has closed one of them. A supervisor may start a program again and again that listens
    /// before it crashes, and only frequent polls see the gaps.
    pub has_reopened: bool,
    /// What it was last seen to wait for, in words.
    pub awaited: Option<String>,
    /// The rest of its time at the last poll at which it was not well.
    pub time_left: Option<Duration>,
}

/// The run of a container that has outlived the soak, and ended with 0.
#[derive(Clone, Copy, PartialEq)]
enum PlannedExit {
    /// It was good, so its next start need not be awaited.
    AfterGoodRun,
    BeforeAnyGood,
}

impl Track {
    /// Begins with the first poll.
    pub fn new(
        clients: &Clients<'_>,
        subject: &Subject,
        seen: &Inspected,
        period: Period,
    ) -> Track {
        let was_well = period == Period::Soak;
        let is_old = was_well || subject.ran_before.contains(&seen.id);
        let forgiven =
            if is_old && seen.state != State::Restarting { seen.restart_count } else { 0 };
        let begun = if seen.restart_count == 0 { seen.started_at } else { seen.created };
        let begun = begun.filter(|_| subject.origin == Watched::EarlierRun);
        let age = begun.and_then(|begun| (clients.clock.now() - begun).to_std().ok());
        Track {
            head_start: age.unwrap_or_default(),
            unwell_since: None,
            started_at: seen.started_at,
            steady_from: clients.clock.monotonic() + if was_well { Duration::ZERO } else { STEADY },
            was_well,
            had_ended: false,
            gone_since: None,
            restarts: forgiven,
            forgiven,
            before_try: 0,
            unexcused_before_try: 0,
            crashed_after: None,
            inquiry: Inquiry::default(),
            planned_exit: None,
            sockets: None,
            has_reopened: false,
            awaited: None,
            time_left: None,
        }
    }

    /// The start of the run that the next poll is about. If the container has crashed and runs again,
    /// that is the one before.
    pub fn start_of_judged_run(&self, seen: &Inspected) -> DateTime<Utc> {
        let started = match seen.restart_count.saturating_sub(self.restarts) {
            0 => seen.started_at,
            1 if !seen.has_process() => seen.started_at,
            // The first poll knows no earlier start.
            _ if self.started_at == seen.started_at => seen.created,
            _ => self.started_at,
        };
        started.unwrap_or_default()
    }

    /// Reads a poll.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn poll(
        &mut self,
        clients: &Clients<'_>,
        subject: &Subject,
        seen: &Inspected,
    ) -> Result<(Sign, Time), Problem> {
        let now = clients.clock.monotonic();
        self.pass_planned_exit(clients, subject, seen)?;
        if seen.restart_count > self.restarts {
            self.crashed_after =
                seen.finished_at.map(|ended| ended - self.start_of_judged_run(seen));
        }
        if std::mem::replace(&mut self.started_at, seen.started_at) != seen.started_at {
            (self.steady_from, self.was_well) = (now + STEADY, false);
            self.gone_since = None;
        }
        let sign = match self.sign(clients, subject, seen)? {
            // The next polls show the exit. An engine that never learns of it has the timeout.
            Sign::Well | Sign::Unsettled if has_ended_unnoticed(clients, seen) => {
                let since = *self.gone_since.get_or_insert(now);
                if now - since < subject.timeout { Sign::Unsettled } else { Sign::Exited }
            }
            Sign::Well if seen.has_process() => {
                subject.ports.first_missing(clients, seen)?.map_or(Sign::Well, Sign::NotListening)
            }
            other => other,
        };
        if sign == Sign::Well {
            self.was_well = true;
            let sockets = subject.ports.sockets(seen);
            let first = self.sockets.get_or_insert_with(|| sockets.clone());
            self.has_reopened |= !first.is_subset(&sockets);
            return Ok((sign, Time::Left));
        }
        let is_coming_up = matches!(sign, Sign::Unsettled | Sign::Starting | Sign::NotListening(_));
        if is_coming_up && self.planned_exit == Some(PlannedExit::AfterGoodRun) && !self.had_ended {
            return Ok((Sign::Well, Time::Left));
        }
        let waited = now - *self.unwell_since.get_or_insert(now);
        let limit = if sign == Sign::Starting {
            let to_fail = seen.healthcheck.as_ref().map(time_to_fail).unwrap_or_default();
            let to_fail = if seen.is_healthy() { to_fail.min(NEXT_CHECK_MAX) } else { to_fail };
            subject.timeout.max(to_fail)
        } else {
            subject.timeout.saturating_sub(self.head_start)
        };
        self.time_left = Some(limit.saturating_sub(waited));
        let is_up = waited >= limit && !self.may_crash_again(sign, seen, clients.clock.now());
        // Each start resets the health check, which then never fails. That of the old version has passed.
        let evades_check =
            self.planned_exit.is_some() && subject.setting.times.well_since.is_some();
        Ok(match (sign, is_up) {
            (Sign::Starting, true) if evades_check => (Sign::NotYetHealthy, Time::Up),
            (_, true) => (sign, Time::Up),
            (_, false) => (sign, Time::Left),
        })
    }

    /// The best excuse that the `neighbours` give for the `sign` of a `run`, and the one that gives it.
    /// The poll of them was `asked` for at that monotonic time, and has ended `now`.
    pub fn excuse<'n>(
        &mut self,
        neighbours: &'n Neighbours,
        sign: Sign,
        run: Range<DateTime<Utc>>,
        (asked, now): (Duration, DateTime<Utc>),
    ) -> (Option<Excuse>, Option<&'n str>) {
        let present = neighbours.excuse(now..now).unzip();
        self.inquiry.note((asked, now), present.0);
        match sign {
            Sign::Restarted { .. } => {
                let (excuse, by) = neighbours.excuse(run.clone()).unzip();
                (excuse.or(self.inquiry.lingering(run.start)), by)
            }
            Sign::BackingOff => present,
            _ => neighbours.excuse(run).unzip(),
        }
    }

    /// Returns true if a container that has crashed is coming up, and has not outlived its last run by far.
    /// A poll between two crashes shows a start like any other, so only the end of that run tells.
    fn may_crash_again(&self, sign: Sign, seen: &Inspected, now: DateTime<Utc>) -> bool {
        let Some((life, started)) = self.crashed_after.zip(seen.started_at) else { return false };
        matches!(sign, Sign::Starting | Sign::NotYetHealthy | Sign::NotListening(_))
            && now - started <= recovery(life).max(DELAY_RESET)
    }

    /// Takes a restart after an exit by design as none. A signal is not meant to cause even that.
    fn pass_planned_exit(
        &mut self,
        clients: &Clients<'_>,
        subject: &Subject,
        seen: &Inspected,
    ) -> Result<(), Problem> {
        if seen.restart_count <= self.restarts || subject.origin == Watched::Signal {
            return Ok(());
        }
        let known = ExitLog::since(self.start_of_judged_run(seen), self.restarts);
        let is_planned = exits(clients, seen, Some(known))?.rests(subject.soak);
        let was_good = self.was_well || self.planned_exit == Some(PlannedExit::AfterGoodRun);
        let exit = if was_good { PlannedExit::AfterGoodRun } else { PlannedExit::BeforeAnyGood };
        self.planned_exit = is_planned.then_some(exit);
        if is_planned {
            self.restarts = seen.restart_count;
            self.forgive();
        }
        Ok(())
    }

    /// Its restarts, with those before renew started it.
    pub fn all_restarts(&self) -> u64 {
        self.before_try + self.restarts
    }

    /// Says how it fares, as in "9 restarts, waiting for redis".
    pub fn describe(&self) -> String {
        let restarts = match self.all_restarts() {
            0 => None,
            1 => Some("1 restart".to_owned()),
            more => Some(format!("{more} restarts")),
        };
        let awaited = self.awaited.as_ref().map(|what| format!("waiting for {what}"));
        Vec::from_iter(restarts.into_iter().chain(awaited)).join(", ")
    }

    /// Takes the restarts so far as no evidence.
    pub fn forgive(&mut self) {
        (self.forgiven, self.unexcused_before_try) = (self.restarts, 0);
    }

    /// Notes that renew starts the container. Its next crash is evidence.
    pub fn begin_try(&mut self) {
        self.before_try += self.restarts;
        self.unexcused_before_try = self.unexcused();
        (self.restarts, self.forgiven) = (0, 0);
    }

    fn unexcused(&self) -> u64 {
        self.unexcused_before_try + self.restarts - self.forgiven
    }

    fn sign(
        &mut self,
        clients: &Clients<'_>,
        subject: &Subject,
        seen: &Inspected,
    ) -> Result<Sign, Problem> {
        let has_ended = !seen.has_process() && seen.state != State::Restarting;
        let had_ended = std::mem::replace(&mut self.had_ended, has_ended);
        let has_restarted = seen.restart_count > self.restarts;
        self.restarts = seen.restart_count;
        // A start by hand resets the count.
        self.forgiven = self.forgiven.min(self.restarts);
        Ok(match (&seen.state, &seen.health) {
            _ if subject.lifetime == Lifetime::OneShot && seen.has_succeeded() => Sign::Well,
            // The engine reports a stop a moment after the exit.
            _ if has_ended && !had_ended => Sign::Unsettled,
            _ if has_ended && subject.origin == Watched::Signal => Sign::Exited,
            _ if has_ended && was_stopped(clients, seen, &BTreeMap::new())? => Sign::Stopped,
            _ if has_ended => Sign::Exited,
            (State::Paused, _) => Sign::Stopped,
            _ if has_restarted => Sign::Restarted {
                times: self.all_restarts(),
                // A signal is not meant to end a container even once.
                unexcused: match subject.origin {
                    Watched::Signal => RESTARTS_MAX,
                    Watched::ThisRun | Watched::EarlierRun => self.unexcused(),
                },
            },
            (State::Restarting, _) if self.planned_exit.is_some() => Sign::Unsettled,
            (State::Restarting, _) => Sign::BackingOff,
            (_, Some(HealthStatus::Healthy)) => match subject.alone_since {
                Some(since) if has_passed_since(seen, since) => Sign::Well,
                Some(_) if seen.failed_probes > 0 => Sign::NotYetHealthy,
                Some(_) => Sign::Starting,
                None => Sign::Well,
            },
            (_, Some(HealthStatus::Starting | HealthStatus::Unknown(_))) => Sign::Starting,
            (_, Some(HealthStatus::Unhealthy)) if self.was_well => Sign::TurnedUnhealthy,
            (_, Some(HealthStatus::Unhealthy)) => Sign::NotYetHealthy,
            (_, None) if subject.must_end => Sign::Starting,
            (_, None) if clients.clock.monotonic() < self.steady_from => Sign::Unsettled,
            (_, None) => Sign::Well,
        })
    }
}

/// Returns true if the process of a running container is gone. A busy engine can take seconds to notice.
fn has_ended_unnoticed(clients: &Clients<'_>, seen: &Inspected) -> bool {
    if !clients.sees_processes.get() {
        clients.sees_processes.set(processes::is_of_container(seen.pid, seen.id.as_str()));
    }
    clients.sees_processes.get() && seen.state == State::Running && processes::is_gone(seen.pid)
}

/// The longest time that a health check can take to report unhealthy.
fn time_to_fail(check: &Healthcheck) -> Duration {
    let once = check.interval.saturating_add(check.timeout);
    check.start_period.saturating_add(once.saturating_mul(check.retries.max(1)))
}

fn has_passed_since(seen: &Inspected, since: DateTime<Utc>) -> bool {
    seen.probes.iter().any(|probe| probe.start > since && seen.passes.contains(&probe.end))
}
