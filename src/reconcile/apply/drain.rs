//! Lets a proxy drop old containers while they still answer, so that their stop loses no request.
//! This is the last step before `update_order: "start_first"` removes them.
//!
//! `drain_command` runs in each old container, and is meant to make its health check fail. renew
//! waits for that, and then for the time in `drain`. A command that fails or has no effect in time
//! gives a warning, and never fails the change.

use std::time::Duration;

use chrono::{DateTime, Utc};

use super::work::Apply;
use renew_base::problem::Problem;
use renew_clients::docker::engine::{Container, ExecId, Inspected, exec_exit_code, start_exec};
use renew_core::config::Drain;
use renew_core::config::value::duration::show;

/// If this many health checks pass after `drain_command`, the command is taken not to affect them,
/// and the wait for a failing check ends.
const PASSES_MAX: usize = 2;

/// The drain of the running containers of one compose service.
pub(super) struct Draining {
    /// The containers to which a proxy may still send requests.
    pending: Vec<(Container, Awaited)>,
    /// The monotonic time at which the commands began.
    began: Duration,
    /// A monotonic time, which is set once no container is pending.
    ends_at: Option<Duration>,
}

/// The next sign that a container is drained.
enum Awaited {
    /// The end of `drain_command`.
    Exit(ExecId),
    /// A failing health check, after the command ended at this time.
    Unhealthy(DateTime<Utc>),
}

impl Draining {
    /// Starts `drain_command` in each of the `running` containers.
    pub fn begin(apply: &Apply<'_>, drain: &Drain, running: &[&Container]) -> Draining {
        let mut pending = Vec::new();
        // Without a `drain_command`, no container is pending, and only the time in `drain` is left.
        for &old in running.iter().filter(|_| !drain.command.is_empty()) {
            match apply.clients.engine().and_then(|it| Ok(start_exec(it, &old.id, &drain.command)?))
            {
                Ok(exec) => pending.push((old.clone(), Awaited::Exit(exec))),
                Err(problem) => warn(apply, old, &format!("did not start: {}", problem.message)),
            }
        }
        let began = apply.clients.clock.monotonic();
        Draining { pending, began, ends_at: running.is_empty().then_some(began) }
    }

    /// Looks at the containers, and returns true once they may stop.
    pub fn is_over(&mut self, apply: &Apply<'_>, drain: &Drain) -> bool {
        let (now, timeout) = (apply.clients.clock.monotonic(), apply.service.verify.timeout);
        self.pending.retain_mut(|(old, awaited)| {
            let trouble = match awaited.poll(apply, old) {
                Ok(Poll::Drained) => return false,
                Ok(Poll::Pending) if now - self.began < timeout => return true,
                Ok(Poll::Pending) => format!("has not had its effect after {}", show(timeout)),
                Ok(Poll::Failed(code)) => format!("exited with code {code}"),
                Err(problem) => format!("cannot be followed: {}", problem.message),
            };
            warn(apply, old, &trouble);
            false
        });
        // The time in `drain` begins at the first call that finds no container pending.
        self.pending.is_empty()
            && now >= *self.ends_at.get_or_insert(now.saturating_add(drain.time))
    }
}

enum Poll {
    Pending,
    Drained,
    Failed(i64),
}

impl Awaited {
    fn poll(&mut self, apply: &Apply<'_>, old: &Container) -> Result<Poll, Problem> {
        let engine = apply.clients.engine()?;
        match self {
            Awaited::Exit(exec) => match exec_exit_code(engine, exec)? {
                None => {}
                Some(0) => *self = Awaited::Unhealthy(apply.clients.clock.now()),
                Some(code) => return Ok(Poll::Failed(code)),
            },
            Awaited::Unhealthy(since) => {
                if !engine.inspect(&old.id)?.is_some_and(|seen| may_turn_unhealthy(&seen, *since)) {
                    return Ok(Poll::Drained);
                }
            }
        }
        Ok(Poll::Pending)
    }
}

/// Returns true if a container is still healthy, but worth waiting for: a check has failed already,
/// or too few have run `since` the command to tell.
fn may_turn_unhealthy(seen: &Inspected, since: DateTime<Utc>) -> bool {
    let checks = seen.probes.iter().filter(|probe| probe.start > since).count();
    seen.has_process() && seen.is_healthy() && (seen.failed_probes > 0 || checks < PASSES_MAX)
}

fn warn(apply: &Apply<'_>, old: &Container, trouble: &str) {
    let (service, name) = (&apply.service.name, &old.compose_service);
    log::warn!("{service}: drain_command in the old {name} {trouble}; it is stopped all the same");
}
