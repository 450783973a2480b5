//! Follows one container over the polls of a watch, and sums up each poll as a `Sign`.
//!
//! A single inspection misleads. If `web` crashes every three seconds and docker restarts it, most
//! inspections say "running". Only a comparison with the previous poll shows that the restart count
//! has grown. A `Track` is that memory, for as long as a changed container is verified or has to
//! stay up afterwards (the soak). It changes nothing, and leaves the ruling to `decide::verdict`.
//! In this file a *run* is the time from one start of the container to its exit.
//!
//! `Track::poll` takes these steps:
//!
//! - It sets aside a planned exit, as of a worker that ends with 0 at its time limit. This comes
//!   first, because the next step would take the restart for a crash.
//! - It derives the sign from the engine's state, restart count and health.
//! - It doubts a good sign: the process may be gone before the engine has noticed, or the container
//!   may not listen where the last good release did.
//! - For any sign but `Well`, it says whether `verify.timeout` has run out.
//!
//! Not every restart counts against the change. Restarts are *forgiven* if they came before the
//! change, followed a planned exit, or are excused by a neighbour such as a `db` that is not ready.
//! When renew starts the container ahead of docker's restart delay (a *try*), the engine resets its
//! count, so the track carries the earlier restarts over.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};

use super::neighbour_polls::NeighbourPolls;
use super::neighbours::Neighbours;
use super::subject::{Subject, Watched};
use crate::observe::condition::was_stopped_on_purpose;
use crate::observe::health::crash_loop::exits;
use renew_base::problem::Problem;
use renew_base::sys::process::processes;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{HealthStatus, Healthcheck, Inspected, State};
use renew_core::decide::verdict::excuse::Excuse;
use renew_core::decide::verdict::exits::{DELAY_RESET, ExitLog, recovery};
use renew_core::decide::verdict::{Period, RESTARTS_MAX, STEADY, Sign, Time};

/// The longest wait for one more health check of a healthy container.
const NEXT_CHECK_MAX: Duration = Duration::from_mins(5);
/// The number of health checks that the engine remembers.
const PROBES_KEPT: usize = 5;

/// What the earlier polls have shown of one container. A `Duration` that stands for a moment is a
/// reading of the monotonic clock.
pub(super) struct Track {
    /// The part of the timeout that the container has used up before this watch, if an earlier sync
    /// started it and did not verify it.
    head_start: Duration,
    /// The first poll at which it was not well. Its timeout counts from there.
    unwell_since: Option<Duration>,
    /// The start of its present run.
    started_at: Option<DateTime<Utc>>,
    /// The moment from which a container without a health check has been up for long enough.
    steady_from: Duration,
    /// True if it has been good in its present run.
    was_well: bool,
    first_health: FirstHealth,
    /// True if the last poll found it ended.
    had_ended: bool,
    /// The first poll at which the process of its present run was gone.
    gone_since: Option<Duration>,
    /// Its restart count at the last poll.
    restarts: u64,
    /// The part of `restarts` that does not count against the change.
    forgiven: u64,
    /// Kept here because a start by renew resets the engine's count.
    restarts_before_try: u64,
    unexcused_before_try: u64,
    last_crashed_run_length: Option<TimeDelta>,
    pub neighbour_polls: NeighbourPolls,
    /// Set if its present run follows a planned exit.
    planned_exit: Option<PlannedExit>,
    /// The inodes of the sockets on the ports where it has to listen, when it was first good.
    sockets: Option<BTreeSet<u64>>,
    /// True once it has closed one of those `sockets`. A supervisor in the container may keep
    /// restarting a program that listens and then crashes, and only frequent polls see the gaps.
    pub has_reopened: bool,
    /// What it was last seen to wait for, in words.
    pub awaited: Option<String>,
    /// What was left of its timeout at the last poll at which it was not well.
    pub time_left: Option<Duration>,
}

/// An exit by design: the container ran for longer than the soak, and then ended cleanly.
#[derive(Clone, Copy, PartialEq)]
enum PlannedExit {
    /// The container had been good, so the watch need not wait for it to come up again.
    AfterGoodRun,
    /// The container has not been good yet, and still has to prove itself.
    BeforeAnyGood,
}

/// How far a container has come towards its first passed health check, over all its runs.
#[derive(Clone, Copy, PartialEq)]
enum FirstHealth {
    Awaited,
    /// It has been unhealthy. A restart for that, as by autoheal, makes it "starting" again.
    Overdue,
    Passed,
}

impl Track {
    /// Begins a track with the first inspection of a container.
    pub fn new(
        clients: &Clients<'_>,
        subject: &Subject,
        seen: &Inspected,
        period: Period,
    ) -> Track {
        let was_well = period == Period::Soak;
        // Restarts from before the soak, or from before the change, are forgiven, unless the
        // container is waiting for a restart right now.
        let is_old = was_well || subject.ran_before.contains(&seen.id);
        let forgiven =
            if is_old && seen.state != State::Restarting { seen.restart_count } else { 0 };
        // If an earlier sync started the container, its age is deducted from its timeout.
        let begun = if seen.restart_count == 0 { seen.started_at } else { seen.created };
        let begun = begun.filter(|_| subject.origin == Watched::EarlierRun);
        let age = begun.and_then(|begun| (clients.clock.now() - begun).to_std().ok());
        Track {
            head_start: age.unwrap_or_default(),
            unwell_since: None,
            started_at: seen.started_at,
            steady_from: clients.clock.monotonic() + if was_well { Duration::ZERO } else { STEADY },
            was_well,
            first_health: if was_well { FirstHealth::Passed } else { FirstHealth::Awaited },
            had_ended: false,
            gone_since: None,
            restarts: forgiven,
            forgiven,
            restarts_before_try: 0,
            unexcused_before_try: 0,
            last_crashed_run_length: None,
            neighbour_polls: NeighbourPolls::default(),
            planned_exit: None,
            sockets: None,
            has_reopened: false,
            awaited: None,
            time_left: None,
        }
    }

    /// The start of the run that an inspection is evidence about. If the container has crashed
    /// since the last poll and is up again, that is the run that crashed.
    pub fn start_of_judged_run(&self, seen: &Inspected) -> DateTime<Utc> {
        let started = match seen.restart_count.saturating_sub(self.restarts) {
            0 => seen.started_at,
            // It has crashed once and is not up again, so the engine still shows that run's start.
            1 if !seen.has_process() => seen.started_at,
            // The first poll knows no earlier start, so the creation stands in for it.
            _ if self.started_at == seen.started_at => seen.created,
            _ => self.started_at,
        };
        started.unwrap_or_default()
    }

    /// Takes in one inspection. Returns its sign, and whether the container has time left.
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
            self.last_crashed_run_length =
                seen.finished_at.map(|ended| ended - self.start_of_judged_run(seen));
        }
        self.note_health(seen);
        // A new run has begun, in which the container has to prove itself again.
        if std::mem::replace(&mut self.started_at, seen.started_at) != seen.started_at {
            (self.steady_from, self.was_well) = (now + STEADY, false);
            self.gone_since = None;
        }
        let sign = match self.sign(clients, subject, seen)? {
            // The process is gone, and one of the next polls will show the exit. If the engine has
            // not noticed it within the timeout, the container counts as exited anyway.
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
            // It is well. Note whether it has closed a socket since it was first well.
            self.was_well = true;
            let sockets = subject.ports.sockets(seen);
            let first = self.sockets.get_or_insert_with(|| sockets.clone());
            self.has_reopened |= !first.is_subset(&sockets);
            return Ok((sign, Time::Left));
        }
        // A worker that was good and has exited by design stays good while it comes up again.
        let is_coming_up = matches!(sign, Sign::Unsettled | Sign::Starting | Sign::NotListening(_));
        if is_coming_up && self.planned_exit == Some(PlannedExit::AfterGoodRun) && !self.had_ended {
            return Ok((Sign::Well, Time::Left));
        }
        // A port that will not come is missed for the time of a soak, and not for the whole timeout.
        if matches!(sign, Sign::NotListening(_))
            && seen.started_at.is_some_and(|at| at + subject.soak <= clients.clock.now())
            && subject.ports.is_misrouted(seen)
        {
            return Ok((sign, Time::Up));
        }
        let waited = now - *self.unwell_since.get_or_insert(now);
        // A health check without a result yet gets the time that it needs to fail, even if that is
        // longer than the timeout.
        let limit = if sign == Sign::Starting {
            let to_fail = seen.healthcheck.as_ref().map(time_to_fail).unwrap_or_default();
            let to_fail = if seen.is_healthy() { to_fail.min(NEXT_CHECK_MAX) } else { to_fail };
            subject.timeout.max(to_fail)
        } else {
            subject.timeout.saturating_sub(self.head_start)
        };
        self.time_left = Some(limit.saturating_sub(waited));
        let is_time_up = waited >= limit && !self.may_crash_again(sign, seen, clients.clock.now());
        // Each start resets the health check, so a container that keeps exiting by design may stay
        // "starting" and never turn unhealthy. If the old version was well, that counts as a
        // failing check once the time is up.
        let evades_check =
            self.planned_exit.is_some() && subject.setting.times.well_since.is_some();
        Ok(match (sign, is_time_up) {
            (Sign::Starting, true) if evades_check => (Sign::NotYetHealthy, Time::Up),
            (_, true) => (sign, Time::Up),
            (_, false) => (sign, Time::Left),
        })
    }

    /// The strongest excuse that the `neighbours` give for the `sign` of a `run`, and the name of
    /// the neighbour that gives it. The poll of the neighbours has ended `now`, and its start is a
    /// monotonic time.
    pub fn excuse<'n>(
        &mut self,
        neighbours: &'n Neighbours,
        sign: Sign,
        run: Range<DateTime<Utc>>,
        poll_began: Duration,
        now: DateTime<Utc>,
    ) -> (Option<Excuse>, Option<&'n str>) {
        let present = neighbours.excuse(now..now).unzip();
        self.neighbour_polls.note(poll_began, now, present.0);
        match sign {
            Sign::Restarted { .. } => {
                let (excuse, excused_by) = neighbours.excuse(run.clone()).unzip();
                (excuse.or(self.neighbour_polls.lingering(run.start)), excused_by)
            }
            Sign::BackingOff => present,
            _ => neighbours.excuse(run).unzip(),
        }
    }

    /// Returns true if a container that has crashed is coming up again, and has not yet run much
    /// longer than before that crash. The timeout then waits: a poll between two crashes looks like
    /// any other start, so only the end of this run tells which it is.
    fn may_crash_again(&self, sign: Sign, seen: &Inspected, now: DateTime<Utc>) -> bool {
        let Some((life, started)) = self.last_crashed_run_length.zip(seen.started_at) else {
            return false;
        };
        matches!(sign, Sign::Starting | Sign::NotYetHealthy | Sign::NotListening(_))
            && now - started <= recovery(life).max(DELAY_RESET)
    }

    /// Updates `first_health`. The unhealthy moment may fall between two polls, but the engine keeps its
    /// last checks across a restart.
    fn note_health(&mut self, seen: &Inspected) {
        let missed = || {
            let (check, (began, ended)) =
                seen.healthcheck.as_ref().zip(self.started_at.zip(seen.started_at))?;
            let counted = (began + check.start_period)..ended;
            let n_failed = seen.probes.iter().filter(|it| counted.contains(&it.start)).count();
            Some(n_failed >= (check.retries.max(1) as usize).min(PROBES_KEPT))
        };
        if seen.has_passed_probe || seen.is_healthy() {
            self.first_health = FirstHealth::Passed;
        } else if self.first_health == FirstHealth::Awaited
            && (seen.state == State::Running && seen.is_unhealthy() || missed() == Some(true))
        {
            self.first_health = FirstHealth::Overdue;
        }
    }

    /// Forgives a new restart if it follows a planned exit. A container that is watched because it
    /// got a signal is not spared, since the signal is not meant to end it at all.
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
        let is_planned = exits(clients, seen, Some(known))?.has_planned_exit(subject.soak);
        let was_good = self.was_well || self.planned_exit == Some(PlannedExit::AfterGoodRun);
        let exit = if was_good { PlannedExit::AfterGoodRun } else { PlannedExit::BeforeAnyGood };
        self.planned_exit = is_planned.then_some(exit);
        if is_planned {
            self.restarts = seen.restart_count;
            self.forgive();
        }
        Ok(())
    }

    /// All restarts of the container, including those before renew last started it.
    pub fn all_restarts(&self) -> u64 {
        self.restarts_before_try + self.restarts
    }

    /// The text for the progress display, as in "9 restarts, waiting for redis".
    pub fn describe(&self) -> String {
        let restarts = match self.all_restarts() {
            0 => None,
            1 => Some("1 restart".to_owned()),
            more => Some(format!("{more} restarts")),
        };
        let awaited = self.awaited.as_ref().map(|what| format!("waiting for {what}"));
        Vec::from_iter(restarts.into_iter().chain(awaited)).join(", ")
    }

    /// Stops counting the restarts so far against the change.
    pub fn forgive(&mut self) {
        (self.forgiven, self.unexcused_before_try) = (self.restarts, 0);
    }

    /// Notes that renew is about to start the container, which resets the engine's restart count.
    /// The next crash is then seen as a new restart.
    pub fn begin_try(&mut self) {
        self.restarts_before_try += self.restarts;
        self.unexcused_before_try = self.unexcused();
        (self.restarts, self.forgiven) = (0, 0);
    }

    fn unexcused(&self) -> u64 {
        self.unexcused_before_try + self.restarts - self.forgiven
    }

    /// Derives the sign from the engine's view of the container. The first matching arm wins.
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
            _ if subject.lifetime.may_end() && seen.has_succeeded() => Sign::Well,
            // The engine reports a stop a moment after the exit, so only the second poll can tell a
            // stop on purpose from a crash.
            _ if has_ended && !had_ended => Sign::Unsettled,
            _ if has_ended && subject.origin == Watched::Signal => Sign::Exited,
            _ if has_ended && was_stopped_on_purpose(clients, seen, &BTreeMap::new())? => {
                Sign::Stopped
            }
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
            // If an old container has run beside it, that one may have answered the health check.
            // Only a check that began after `alone_since` counts then.
            (_, Some(HealthStatus::Healthy)) => match subject.alone_since {
                Some(since) if has_passed_since(seen, since) => Sign::Well,
                Some(_) if seen.failed_probes > 0 => Sign::NotYetHealthy,
                Some(_) => Sign::Starting,
                None => Sign::Well,
            },
            (_, Some(HealthStatus::Starting)) if self.first_health == FirstHealth::Overdue => {
                Sign::NotYetHealthy
            }
            (_, Some(HealthStatus::Starting | HealthStatus::Unknown(_))) => Sign::Starting,
            (_, Some(HealthStatus::Unhealthy)) if self.was_well => Sign::TurnedUnhealthy,
            (_, Some(HealthStatus::Unhealthy)) => Sign::NotYetHealthy,
            // Others wait for this one-shot to complete, so running is not enough.
            (_, None) if subject.is_awaited => Sign::Starting,
            (_, None) if clients.clock.monotonic() < self.steady_from => Sign::Unsettled,
            (_, None) => Sign::Well,
        })
    }
}

/// Returns true if the process of a running container is gone. A busy engine can take seconds to
/// notice.
fn has_ended_unnoticed(clients: &Clients<'_>, seen: &Inspected) -> bool {
    // renew may be unable to see the processes of containers at all. So a missing process counts
    // only after renew has once found a container's process under the pid that the engine gives.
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
