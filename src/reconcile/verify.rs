//! Verifies changed containers by inspecting them. Never relies on compose's exit code.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::decide::plan::{Lifetime, ServiceKey};
use crate::docker::engine::{ContainerId, HealthStatus, Healthcheck, Inspected, State};
use crate::problem::foreign::hints::diagnose;
use crate::problem::{Cause, Problem};
use crate::reconcile::clients::Clients;
use crate::reconcile::wait::{Halt, PAUSE_MAX, Resumable, WaitReason};

/// The verdict on each compose service that was changed or watched.
pub type Verdicts = BTreeMap<ServiceKey, Verdict>;

/// The time between two inspections of a container that is starting.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The time that a container without a health check must stay up. A command that fails at once is
/// still `running` for an instant.
const STEADY: Duration = Duration::from_secs(1);

/// The result of verifying one compose service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// Runs and passes its health check, if it has one; or is a one-shot that exited 0.
    Good,
    /// Still starting when the time was over.
    Starting,
    /// Failed with this problem.
    Bad(Problem),
}

/// A compose service to verify.
pub struct Subject {
    /// Its name.
    pub name: String,
    /// Distinguishes a one-shot from a service that must keep running.
    pub lifetime: Lifetime,
    /// True if it is declared with zero replicas.
    pub is_none: bool,
    /// True if other services wait for it to complete.
    pub must_end: bool,
    /// Its containers after the change.
    pub containers: Vec<ContainerId>,
    /// The containers that this change did not start. Their earlier restarts do not count.
    pub ran_before: BTreeSet<ContainerId>,
}

/// A watch of compose services over several inspections.
pub struct Watch {
    subjects: Vec<(Subject, Verdict)>,
    /// The monotonic time at which the watch began.
    began: Duration,
    inspector: Inspector,
}

/// The state kept between inspections.
struct Inspector {
    elapsed: Duration,
    timeout: Duration,
    restarts: BTreeMap<ContainerId, u64>,
    /// True once a container with a health check was inspected.
    has_health_checks: bool,
}

impl Watch {
    /// Begins a watch, without an inspection yet.
    pub fn new(clients: &Clients<'_>, subjects: Vec<Subject>) -> Watch {
        let (elapsed, timeout, restarts, has_health_checks) = Default::default();
        Watch {
            subjects: subjects.into_iter().map(|subject| (subject, Verdict::Starting)).collect(),
            began: clients.clock.monotonic(),
            inspector: Inspector { elapsed, timeout, restarts, has_health_checks },
        }
    }

    /// Waits until each subject is good or bad, or the time is over: `timeout`, or what a health
    /// check needs to fail, if that is longer.
    ///
    /// # Errors
    /// Fails if the engine does not answer, or renew is asked to stop.
    pub fn verify(&mut self, clients: &Clients<'_>, timeout: Duration) -> Resumable<()> {
        self.inspector.elapsed = clients.clock.monotonic() - self.began;
        for (subject, verdict) in &mut self.subjects {
            if *verdict == Verdict::Starting {
                *verdict = self.inspector.check_service(clients, subject)?;
            }
        }
        let starting = self.verdicts().any(|(_, verdict)| verdict == Verdict::Starting);
        if !starting || self.inspector.elapsed >= timeout.max(self.inspector.timeout) {
            return Ok(());
        }
        Err(look_again(clients, POLL_INTERVAL))
    }

    /// Watches verified containers for `time`, or until one restarts, exits or turns unhealthy.
    /// If none has a health check, the second for which they were verified is part of `time`.
    ///
    /// # Errors
    /// Fails if the engine does not answer, or renew is asked to stop.
    pub fn soak(&mut self, clients: &Clients<'_>, time: Duration) -> Resumable<()> {
        let watched = clients.clock.monotonic() - self.began;
        self.inspector.elapsed = STEADY;
        for (subject, verdict) in &mut self.subjects {
            *verdict = self.inspector.check_service(clients, subject)?;
        }
        let verified = if self.inspector.has_health_checks { Duration::ZERO } else { STEADY };
        let left = time.saturating_sub(verified + watched);
        if left.is_zero() || self.verdicts().any(|(_, verdict)| matches!(verdict, Verdict::Bad(_)))
        {
            return Ok(());
        }
        // The engine counts restarts, so none is missed between two inspections.
        Err(look_again(clients, left.min(PAUSE_MAX)))
    }

    /// The name and the latest verdict of each subject, in their order.
    pub fn verdicts(&self) -> impl Iterator<Item = (String, Verdict)> {
        self.subjects.iter().map(|(subject, verdict)| (subject.name.clone(), verdict.clone()))
    }
}

fn look_again(clients: &Clients<'_>, pause: Duration) -> Halt {
    if clients.cancel.is_set() {
        return Problem::interrupted().into();
    }
    Halt::wait(clients.clock, pause, WaitReason::Watch)
}

impl Inspector {
    fn check_service(
        &mut self,
        clients: &Clients<'_>,
        subject: &Subject,
    ) -> Result<Verdict, Problem> {
        if subject.containers.is_empty() && subject.is_none {
            return Ok(Verdict::Good);
        }
        if subject.containers.is_empty() {
            let message = format!("{} has no container after the change", subject.name);
            return Ok(bad(Cause::NotCreated, message, "look at compose's output in the log"));
        }
        let mut all = Verdict::Good;
        for id in &subject.containers {
            let inspected = clients.engine()?.inspect(id)?;
            let Some(inspected) = inspected.filter(|one| one.state != State::Removing) else {
                let message = format!("a container of {} is gone again", subject.name);
                return Ok(bad(Cause::Vanished, message, "somebody else works on this stack"));
            };
            self.has_health_checks |= inspected.health.is_some();
            let so_far = if subject.ran_before.contains(id) { inspected.restart_count } else { 0 };
            let before = *self.restarts.entry(id.clone()).or_insert(so_far);
            match self.check_container(subject, &inspected, before) {
                Verdict::Good => {}
                Verdict::Starting => {
                    let check = inspected.healthcheck.as_ref().map(time_to_fail);
                    self.timeout = self.timeout.max(check.unwrap_or_default());
                    all = Verdict::Starting;
                }
                bad @ Verdict::Bad(_) => return Ok(bad),
            }
        }
        Ok(all)
    }

    fn check_container(&self, subject: &Subject, inspected: &Inspected, restarts: u64) -> Verdict {
        let name = &subject.name;
        let resolution = format!("look at `docker logs {}`", inspected.name);
        let running = inspected.has_process();
        if inspected.restart_count > restarts {
            return Verdict::Bad(restarting(name, &inspected.name, inspected.exit_code));
        }
        if !running && (inspected.started_at.is_none() || !inspected.error.is_empty()) {
            return not_started(name, &inspected.error, resolution);
        }
        if subject.lifetime == Lifetime::OneShot && inspected.has_succeeded() {
            return Verdict::Good;
        }
        if !running {
            let why = if inspected.oom_killed { " (out of memory)" } else { "" };
            let message = format!("{name} exited with code {}{why}", inspected.exit_code);
            return bad(Cause::Exited, message, resolution);
        }
        match inspected.health.as_ref() {
            Some(HealthStatus::Healthy) => Verdict::Good,
            Some(HealthStatus::Starting | HealthStatus::Unknown(_)) => Verdict::Starting,
            Some(HealthStatus::Unhealthy) => {
                bad(Cause::Unhealthy, format!("{name} runs and its health check fails"), resolution)
            }
            None if subject.must_end => Verdict::Starting,
            None if self.elapsed < STEADY => Verdict::Starting,
            None => Verdict::Good,
        }
    }
}

/// The problem of a compose service whose `container` keeps restarting and last exited with `code`.
#[must_use]
pub fn restarting(name: &str, container: &str, code: i64) -> Problem {
    let code = match code {
        0 => String::new(),
        code => format!(" (exit code {code})"),
    };
    let message = format!("{name} restarts over and over{code}");
    Problem::engine(Cause::Restarting, message, format!("look at `docker logs {container}`"))
}

/// The verdict on a container that never ran: its start failed or was never requested.
fn not_started(name: &str, error: &str, resolution: String) -> Verdict {
    match (error, diagnose(error)) {
        ("", _) => {
            bad(Cause::NotStarted, format!("{name} was created but not started"), resolution)
        }
        // The container itself exists, so "vanished" refers to another one that it needs.
        (_, Some((cause, hint))) if cause != Cause::Vanished => {
            bad(cause, format!("{name} cannot be started: {error}"), hint)
        }
        (_, _) => bad(Cause::CannotStart, format!("{name} cannot be started: {error}"), resolution),
    }
}

/// The longest time that a health check can take to report unhealthy.
fn time_to_fail(check: &Healthcheck) -> Duration {
    let once = check.interval.saturating_add(check.timeout);
    check.start_period.saturating_add(once.saturating_mul(check.retries.max(1)))
}

fn bad(cause: Cause, message: String, resolution: impl Into<String>) -> Verdict {
    Verdict::Bad(Problem::engine(cause, message, resolution))
}
