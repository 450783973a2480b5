//! Keeps the current release up while a run builds, or waits for its turn beside a proxy.
//!
//! A build can take many minutes, and its run holds the lock of the service, so no other run could
//! restart a `db` that crashes meanwhile. The building run therefore polls the containers, and
//! whenever a compose service goes down it starts an inner run that only heals.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use chrono::{DateTime, Utc};

use crate::record::history;
use crate::report::ServiceReport;
use crate::run::pause;
use crate::run::scope::{LockedRecord, RunScope};
use renew_base::problem::foreign::engine::StatusText;
use renew_base::problem::{Problem, Trouble};
use renew_clients::docker::engine::{Container, State};
use renew_clients::wait::{Halt, Resumable};
use renew_core::decide::plan::ServiceKey;
use renew_core::state::Record;

/// The time between two polls of the containers. An event of the engine brings one forward.
const POLL_EVERY: Duration = Duration::from_secs(2);

/// The time after which healing is tried again for the containers that it has left down.
const RETRY_AFTER: Duration = Duration::from_secs(30);

/// The number of containers that each compose service lacks.
type Down = BTreeMap<ServiceKey, usize>;

/// The watch over the containers during a build.
#[derive(Default)]
pub struct Meanwhile {
    /// The monotonic time of the next poll.
    next_poll: Duration,
    /// The time of the last poll.
    polled_at: DateTime<Utc>,
    /// The containers that the last healing left down, on purpose or not.
    left_down: Down,
    /// Until this monotonic time, what the last healing left down is no reason to heal again.
    heal_again_at: Duration,
}

impl Meanwhile {
    /// Returns true if a compose service has gone down. An engine that does not answer is ignored
    /// here, and left for the build to report.
    pub fn needs_healing(&mut self, scope: RunScope<'_>, record: &Record) -> bool {
        let clients = scope.cx.clients;
        let has_engine_reported_fault = clients.fault.swap(false, Ordering::SeqCst);
        if !has_engine_reported_fault && clients.clock.monotonic() < self.next_poll {
            return false;
        }
        (self.next_poll, self.polled_at) = (clients.clock.monotonic() + POLL_EVERY, scope.now());
        let Ok(down) = down(scope, record) else { return false };
        let is_due = clients.clock.monotonic() >= self.heal_again_at;
        self.left_down.retain(|key, _| down.contains_key(key) && !is_due);
        down != self.left_down && matches!(pause::paused(scope.cx, scope.service), Ok(None))
    }

    /// Publishes the result of a healing, and reads the record that it has stored.
    ///
    /// # Errors
    /// Passes on a wait. Fails if renew is asked to stop, or the engine does not answer.
    pub fn conclude(
        &mut self,
        scope: RunScope<'_>,
        healed: Resumable<ServiceReport>,
        record: &mut LockedRecord<'_>,
    ) -> Resumable<()> {
        match healed {
            Ok(report) if report.tried.is_empty() => {}
            Ok(report) => {
                history::publish(scope.cx, record.lock, &report.without_secrets(), self.polled_at);
            }
            Err(Halt::Failed(problem)) if problem.trouble != Trouble::Interrupted => {
                log::warn!("{}: {problem}", scope.name());
            }
            Err(halt) => return Err(halt),
        }
        // The healing is over, so a SIGTERM may end the build at once again.
        scope.cx.clients.stop.end_change();
        **record = scope.load_record()?;
        self.left_down = down(scope, record)?;
        self.heal_again_at = scope.cx.clients.clock.monotonic() + RETRY_AFTER;
        Ok(())
    }
}

/// The compose services of the current release that have too few containers at work.
fn down(scope: RunScope<'_>, record: &Record) -> Result<Down, Problem> {
    let is_at_work = |container: &&Container| {
        [State::Running, State::Paused].contains(&container.state)
            && !StatusText::Unhealthy.is_in(&container.status)
    };
    let mut containers = Vec::new();
    for project in record.projects.keys() {
        containers.extend(scope.cx.clients.engine()?.containers(project)?);
    }
    let mut down = Down::new();
    for (key, recorded) in record.services().filter(|(_, recorded)| !recorded.completed) {
        let own = containers.iter().filter(is_at_work).filter(|it| it.belongs_to(&key));
        // `went_back` means that the last change failed and is rolled back. If it failed on
        // probation, its containers may still run, so only those with the release's image count.
        let count =
            own.filter(|it| !record.went_back || it.image_id.0 == recorded.image_id).count();
        if let lacking @ 1.. = (recorded.replicas as usize).saturating_sub(count) {
            down.insert(key, lacking);
        }
    }
    Ok(down)
}
