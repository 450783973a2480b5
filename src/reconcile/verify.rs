//! Decides whether the containers that a run has changed work, by inspecting them again and again.
//!
//! Compose's exit code is never relied on: `docker compose up -d` succeeds for a `web` that crashes
//! a second later. Nor does one crash prove that the new `web` is bad, since its `db` may still be
//! starting. A rollback needs evidence, so a `Watch` follows the containers through two periods:
//!
//! - Verification lasts until each container is healthy, has run for a second if it has no health
//!   check, or has exited with 0 if it is a one-shot. `verify.timeout` limits the wait.
//! - The soak follows: the containers must stay well for `verify.soak`, to catch a late crash.
//!
//! Each poll (one inspection of a container) takes three steps. First `track` compares the
//! inspection with the earlier ones and names a `Sign`, such as "has restarted". Then `neighbours`
//! looks for an excuse, which is another container that is down or not ready. That takes many
//! requests to the engine, so it comes second and is skipped for a container that is well. Last,
//! `decide::verdict::judge` weighs sign, excuse and remaining time, and this file turns the ruling
//! into a `Verdict` with a message for the user.
//!
//! A watch never sleeps. While a verdict is outstanding it returns a wait (`Err(Halt)`), so that
//! the runs of other services can go ahead, and the caller calls it again. A watch also changes no
//! container: `apply::restart::watching` starts the containers that `take_overdue` names.

pub mod coverage;
pub mod failure;
mod idleness;
mod listing;
pub mod meter;
mod neighbour_polls;
pub mod neighbours;
pub mod ports;
pub mod readiness;
pub mod subject;
mod track;
mod undeclared_needs;

use std::collections::BTreeMap;
use std::time::Duration;

use chrono::{DateTime, Utc};

use crate::observe::health::waived_checks::hide_waived_check;
use neighbours::Neighbours;
use renew_base::problem::foreign::hints::diagnose;
use renew_base::problem::{Cause, Problem, look_at_logs};
use renew_clients::connections::Clients;
use renew_clients::connections::tracker::Doing;
use renew_clients::docker::engine::{ContainerId, Inspected, State};
use renew_clients::wait::{Halt, PAUSE_MAX, Resumable, WaitReason};
use renew_core::decide::answers::Phase;
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::verdict::symptom::Symptom;
use renew_core::decide::verdict::{Period, RESTARTS_MAX, Ruling, STEADY, Sign, Time, judge};
use subject::Subject;
use track::Track;

/// The verdict on each compose service that was changed or watched.
pub type Verdicts = BTreeMap<ServiceKey, Verdict>;

/// The time between two inspections of a container that is starting.
pub const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The result of verifying one compose service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// Runs and passes its health check, if it has one; or is a one-shot that exited 0.
    Good,
    /// Still starting when its time ran out, or stopped on purpose during its soak. Neither speaks
    /// against the change, so it counts as deployed.
    Starting,
    /// Not good, and left as it is for this reason. The change stays open for the next run.
    Undecided(String),
    /// Failed with this problem.
    Bad(Problem),
}

/// A watch of compose services over several inspections.
pub struct Watch {
    /// The watched compose services, each with its verdict unless that is still to come.
    subjects: Vec<(Subject, Option<Verdict>)>,
    /// The monotonic time from which the soak counts. It moves forward whenever a subject lacks a
    /// verdict, so a crash begins the soak anew.
    quiet_since: Duration,
    inspector: Inspector,
}

/// What a watch remembers of its containers from one poll to the next.
#[derive(Default)]
struct Inspector {
    tracks: BTreeMap<ContainerId, Track>,
    /// The containers that wait for the engine to restart them, and that renew is to start ahead of
    /// that delay, because the cause of their crashes may be gone.
    overdue: Vec<ContainerId>,
    /// True once a container with a health check was inspected.
    has_health_checks: bool,
}

impl Watch {
    /// Begins a watch, without an inspection yet.
    pub fn new(clients: &Clients<'_>, subjects: Vec<Subject>) -> Watch {
        Watch {
            subjects: subjects.into_iter().map(|subject| (subject, None)).collect(),
            quiet_since: clients.clock.monotonic(),
            inspector: Inspector::default(),
        }
    }

    /// Adds more compose services to a watch that is still in its verification.
    pub fn extend(&mut self, subjects: impl IntoIterator<Item = Subject>) {
        self.subjects.extend(subjects.into_iter().map(|subject| (subject, None)));
    }

    /// Polls the subjects that lack a verdict, and returns a wait as long as one still does.
    ///
    /// # Errors
    /// Fails if the engine does not answer, or renew is asked to stop.
    pub fn verify(&mut self, clients: &Clients<'_>) -> Resumable<()> {
        for (subject, verdict) in self.subjects.iter_mut().filter(|(_, verdict)| verdict.is_none())
        {
            *verdict = self.inspector.check_service(clients, subject, Period::Verification)?;
        }
        if self.is_waiting() { Err(self.await_verdict(clients)) } else { Ok(()) }
    }

    /// Watches verified containers until all have been well for `time`, or one fails. If none has a
    /// health check, they have already run for a second (`STEADY`) during verification, and that
    /// second counts towards `time`.
    ///
    /// # Errors
    /// Fails if the engine does not answer, or renew is asked to stop.
    pub fn soak(&mut self, clients: &Clients<'_>, time: Duration) -> Resumable<()> {
        let now = clients.clock.monotonic();
        for (subject, verdict) in &mut self.subjects {
            *verdict = self.inspector.check_service(clients, subject, Period::Soak)?;
        }
        if self.verdicts().any(|(_, verdict)| matches!(verdict, Verdict::Bad(_))) {
            return Ok(());
        }
        if self.is_waiting() {
            self.quiet_since = now;
            return Err(self.await_verdict(clients));
        }
        let verified = if self.inspector.has_health_checks { Duration::ZERO } else { STEADY };
        let left = time.saturating_sub(verified + (now - self.quiet_since));
        // The soak may poll rarely: the engine counts restarts, so none is missed between two
        // inspections. A port that closes for a moment is not counted anywhere, so a container that
        // has reopened a socket is polled often.
        if left.is_zero() || self.subjects.is_empty() {
            Ok(())
        } else {
            let names =
                Vec::from_iter(self.subjects.iter().map(|(it, _)| &*it.setting.key.service));
            clients
                .show(Doing { left: Some(left), ..Doing::new(Phase::Watching, names.join(", ")) });
            let is_suspect = self.inspector.tracks.values().any(|track| track.has_reopened);
            let pause = if is_suspect { POLL_INTERVAL } else { PAUSE_MAX };
            Err(poll_again(clients, left.min(pause)))
        }
    }

    /// Ignores the health checks that began before `time`. While an old container runs beside its
    /// successor, the old one may answer the check of the new one.
    pub fn distrust_checks_before(&mut self, time: DateTime<Utc>) {
        self.subjects.iter_mut().for_each(|(subject, _)| subject.alone_since = Some(time));
    }

    /// Returns the containers that the caller has to start now, ahead of the engine's restart
    /// delay. A container that the engine has restarted in the meantime is left out.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn take_overdue(&mut self, clients: &Clients<'_>) -> Result<Vec<ContainerId>, Problem> {
        let mut waiting = Vec::new();
        for id in std::mem::take(&mut self.inspector.overdue) {
            if clients.engine()?.inspect(&id)?.is_some_and(|it| it.state == State::Restarting)
                && let Some(track) = self.inspector.tracks.get_mut(&id)
            {
                track.begin_try();
                waiting.push(id);
            }
        }
        Ok(waiting)
    }

    /// Each subject with its latest verdict, in their order.
    pub fn verdicts(&self) -> impl Iterator<Item = (ServiceKey, Verdict)> {
        self.subjects.iter().map(|(subject, verdict)| {
            (subject.setting.key.clone(), verdict.clone().unwrap_or(Verdict::Starting))
        })
    }

    /// Returns the wait until the next poll. Also shows the progress of one container that lacks a
    /// verdict: the one that has restarted most often.
    fn await_verdict(&self, clients: &Clients<'_>) -> Halt {
        let mut open = Vec::new();
        for (subject, _) in self.subjects.iter().filter(|(_, verdict)| verdict.is_none()) {
            let tracks = subject.containers.iter().filter_map(|id| self.inspector.tracks.get(id));
            open.extend(tracks.map(|track| (subject, track)));
        }
        if let Some((subject, track)) = open.into_iter().max_by_key(|(_, it)| it.all_restarts()) {
            let verifying = Doing::new(Phase::Verifying, &subject.setting.key.service);
            clients.show(Doing { detail: track.describe(), left: track.time_left, ..verifying });
        }
        poll_again(clients, POLL_INTERVAL)
    }

    fn is_waiting(&self) -> bool {
        self.subjects.iter().any(|(_, verdict)| verdict.is_none())
    }
}

/// Returns a wait of `pause`, or an interruption if renew is asked to stop.
pub fn poll_again(clients: &Clients<'_>, pause: Duration) -> Halt {
    if clients.cancel.is_set() {
        return Problem::interrupted().into();
    }
    Halt::wait(clients.clock, pause, WaitReason::Watch)
}

impl Inspector {
    /// Polls all containers of a subject. One bad container makes the subject bad. Otherwise the
    /// result is `None` as long as a container lacks a verdict.
    fn check_service(
        &mut self,
        clients: &Clients<'_>,
        subject: &Subject,
        period: Period,
    ) -> Result<Option<Verdict>, Problem> {
        let name = &subject.setting.key.service;
        if subject.containers.is_empty() && !subject.has_zero_replicas {
            let message = format!("{name} has no container after the change");
            return Ok(Some(bad(
                Cause::NotCreated,
                message,
                "look at compose's output in the log",
            )));
        }
        let mut combined = Some(Verdict::Good);
        for id in &subject.containers {
            let inspected = clients.engine()?.inspect(id)?;
            let Some(mut inspected) = inspected.filter(|one| one.state != State::Removing) else {
                let message = format!("a container of {name} is gone again");
                return Ok(Some(bad(
                    Cause::Vanished,
                    message,
                    "somebody else works on this stack",
                )));
            };
            hide_waived_check(&subject.setting.checks, &subject.setting.key, &mut inspected);
            self.has_health_checks |= inspected.health.is_some();
            match self.check_container(clients, subject, &inspected, period)? {
                Some(Verdict::Good) => {}
                bad @ Some(Verdict::Bad(_)) => return Ok(bad),
                other => combined = combined.and(other),
            }
        }
        Ok(combined)
    }

    /// Judges one inspection of a container. Returns `None` if another poll is needed.
    fn check_container(
        &mut self,
        clients: &Clients<'_>,
        subject: &Subject,
        seen: &Inspected,
        period: Period,
    ) -> Result<Option<Verdict>, Problem> {
        let name = &subject.setting.key.service;
        // The container was never started, or the engine reports an error from its start.
        if !seen.has_process() && (seen.started_at.is_none() || !seen.error.is_empty()) {
            return Ok(Some(not_started(name, seen)));
        }
        // Step 1: compare the inspection with the earlier ones.
        let track = self.tracks.entry(seen.id.clone());
        let track = track.or_insert_with(|| Track::new(clients, subject, seen, period));
        // This comes before the poll, which overwrites the start time that the track remembers.
        let began = track.start_of_judged_run(seen);
        let polled = clients.clock.now();
        let (sign, time) = track.poll(clients, subject, seen)?;
        // Step 2: look for an excuse.
        let asked = clients.clock.monotonic();
        let is_due = track.neighbour_polls.is_due(asked);
        // A container that waits for its restart (`BackingOff`) is not judged in two cases. One is
        // that it has time left and few restarts, since the engine's first delays are too short to
        // be worth a start by renew. The other is that no poll of the neighbours is due.
        let is_brief = time == Time::Left && seen.restart_count <= RESTARTS_MAX;
        if sign == Sign::BackingOff && (is_brief || !is_due) {
            return Ok(None);
        }
        // While a neighbour is down or not ready, the neighbours are polled between the crashes
        // too, so that renew learns at once when they have come up.
        let awaits = is_due
            && track.neighbour_polls.has_unready()
            && !matches!(sign, Sign::Well | Sign::Stopped);
        let earlier = Some(&mut track.neighbour_polls.readiness);
        let neighbours = (awaits || sign.may_be_excused(time))
            .then(|| Neighbours::recalling(clients, seen, &subject.setting, earlier));
        let neighbours = neighbours.transpose()?;
        let now = clients.clock.now();
        let found = neighbours.as_ref().map(|it| track.excuse(it, sign, began..polled, asked, now));
        // The match below only notes, for the progress display, what the container waits for.
        let (excuse, excused_by) = found.unwrap_or_default();
        match sign {
            _ if neighbours.is_some() => track.awaited = excused_by.map(str::to_owned),
            Sign::NotListening(port) => track.awaited = Some(format!("port {port}")),
            Sign::Starting | Sign::NotYetHealthy if seen.restart_count == 0 => {
                let what = if seen.health.is_some() { "its health check" } else { "its end" };
                track.awaited = Some(what.to_owned());
            }
            _ => {}
        }
        // Step 3: turn the ruling into a verdict. `Leave` means that there is no evidence either
        // way, and that waiting would bring none.
        Ok(match (judge(period, sign, excuse, time), sign) {
            (Ruling::Good, _) => Some(Verdict::Good),
            (Ruling::Wait, _) => None,
            (Ruling::Forgive, _) => {
                log::debug!(
                    "{name} restarted while {} is not ready",
                    excused_by.unwrap_or_default()
                );
                track.forgive();
                None
            }
            (Ruling::StartNow, _) => {
                self.overdue.push(seen.id.clone());
                None
            }
            (Ruling::Leave, Sign::Starting) => Some(Verdict::Starting),
            (Ruling::Leave, Sign::Stopped) if period == Period::Soak => Some(Verdict::Starting),
            (Ruling::Leave, _) => Some(Verdict::Undecided(format!(
                "{} was stopped on purpose",
                excused_by.unwrap_or(name)
            ))),
            (Ruling::Fail, _) => {
                let mut problem = failure::describe(clients, subject, seen, sign);
                if let (Some(excused_by), Cause::Restarting) = (excused_by, &problem.cause) {
                    problem
                        .message
                        .push_str(&format!("; if it waits for {excused_by}, raise verify.timeout"));
                }
                Some(Verdict::Bad(problem))
            }
        })
    }
}

/// The verdict on a container that never ran: its start failed or was never requested.
fn not_started(name: &str, seen: &Inspected) -> Verdict {
    let (error, resolution) = (seen.error.as_str(), look_at_logs(&seen.name));
    match (error, diagnose(error)) {
        ("", _) => {
            bad(Cause::NotStarted, format!("{name} was created but not started"), resolution)
        }
        // The container itself exists, so "vanished" refers to another container that it needs.
        (_, Some((cause, hint))) if cause != Cause::Vanished => {
            bad(cause, format!("{name} {}: {error}", Symptom::CannotStart), hint)
        }
        (_, _) => {
            let resolution = "correct its command, user or image; if the host starts no other \
                              container either, see `journalctl -u docker`";
            bad(Cause::CannotStart, format!("{name} {}: {error}", Symptom::CannotStart), resolution)
        }
    }
}

fn bad(cause: Cause, message: String, resolution: impl Into<String>) -> Verdict {
    Verdict::Bad(Problem::engine(cause, message, resolution))
}
