//! Listens to the engine's events for the daemon, and reports compose services that may need
//! healing.
//!
//! When `web` dies, the daemon can then run its service at once instead of at the next scheduled
//! time. Events are collected until their project is quiet, and are put off while docker or a
//! compose command is dealing with the container. This file changes nothing: an event is only a
//! hint, and the run that it wakes decides as every run does.

use std::collections::BTreeSet;
use std::os::fd::AsFd;
use std::time::Duration;

use renew_base::problem::{Cause, Problem};
use renew_base::sys::threads::stoppable_wait::{StoppableWait, Woken};
use renew_clients::connections::Clients;
use renew_clients::docker::compose_process::ComposeProcess;
use renew_clients::docker::engine::{EngineSubscription, LiveEvent, State};
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::timing::debounce::{Debounce, Lifecycle, QUIET};
use renew_core::decide::timing::restarts::Restarts;

/// The time after which a new listener lists the containers once, to find faults from before it
/// listened. The delay lets the runs at the daemon's start go first.
const FIRST_POLL_AFTER: Duration = Duration::from_secs(60);

/// The receiver of the hints.
pub struct FaultListener<'a> {
    /// Ends the listening.
    pub ending: &'a StoppableWait,
    /// Called with the compose services that may need healing.
    pub wake: &'a dyn Fn(&BTreeSet<ServiceKey>),
}

/// Listens until the listener ends it, and sleeps while nothing happens. Calls `watch` to poll the health
/// checks: after the first minute, a minute after a fault, when a container turns unhealthy, and after the
/// pause that `watch` last returned.
///
/// # Errors
/// Fails if the engine cannot be reached, or its stream breaks.
pub fn listen_to_engine(
    clients: &Clients<'_>,
    listener: &FaultListener<'_>,
    watch: &dyn Fn() -> Option<Duration>,
) -> Result<(), Problem> {
    let mut subscription = EngineSubscription::open(clients.engine()?)?;
    let clock = clients.clock;
    let (mut hints, mut first_poll) =
        (Hints::default(), Some(clock.monotonic() + FIRST_POLL_AFTER));
    loop {
        let due =
            [hints.debounce.next_due(), hints.restarts.next_due(), hints.next_poll, first_poll];
        // Sleep until an event arrives, or the earliest of these times has come.
        let due = due.into_iter().flatten().min();
        let limit = due.map(|due| due.saturating_sub(clock.monotonic()));
        let woken = listener.ending.wait(Some(subscription.as_fd()), limit).map_err(|cause| {
            let message = format!("cannot wait for the engine's events: {cause}");
            Problem::setup(Cause::Threads, message, "see the limits of renew's unit")
        })?;
        if woken == Woken::End {
            return Ok(());
        }
        hints.note_arrived(clients, &mut subscription)?;
        if first_poll.take_if(|due| *due <= clock.monotonic()).is_some() {
            hints.catch_up(clients)?;
        }
        // Wake a run for the compose services that keep restarting, and for those with a fault that
        // has outlasted the quiet time.
        let mut faulty = hints.restarts.take_due(clock.monotonic());
        if hints.debounce.next_due().is_some_and(|due| due <= clock.monotonic()) {
            faulty.extend(confirm(clients, &mut subscription, &mut hints)?);
        }
        if !faulty.is_empty() {
            (listener.wake)(&faulty);
            // The run may find a stop on purpose, whose notice must not depend on the schedule.
            let soon = clock.monotonic() + FIRST_POLL_AFTER;
            hints.next_poll = hints.next_poll.into_iter().chain([soon]).min();
        }
        if hints.next_poll.is_some_and(|due| due <= clock.monotonic()) {
            hints.next_poll = watch().map(|pause| clock.monotonic() + pause);
        }
    }
}

/// The work that the events so far call for, each part with the time at which it is due.
#[derive(Default)]
struct Hints {
    /// The suspected faults, such as an exit, each waiting for its project to be quiet.
    debounce: Debounce<LiveEvent>,
    /// The exits in a row of each container. Enough of them wake a run, which then looks for a
    /// crash loop.
    restarts: Restarts,
    /// The time of the next poll of the health checks.
    next_poll: Option<Duration>,
}

impl Hints {
    /// Takes note of what began before the listening, and so has had no event.
    fn catch_up(&mut self, clients: &Clients<'_>) -> Result<(), Problem> {
        let now = clients.clock.monotonic();
        self.next_poll = Some(now);
        for container in clients.engine()?.all_compose_containers()? {
            // Its earlier exits were not counted, so it gets a full row of them at once.
            if container.state == State::Restarting {
                self.restarts.note_row(container.id.as_str(), &container.key(), now);
            }
        }
        Ok(())
    }

    fn note_arrived(
        &mut self,
        clients: &Clients<'_>,
        subscription: &mut EngineSubscription<'_>,
    ) -> Result<(), Problem> {
        for event in subscription.take()? {
            let (id, now) = (event.id.as_str(), clients.clock.monotonic());
            match event.change {
                Lifecycle::Unhealthy => {
                    self.next_poll = self.next_poll.into_iter().chain([now + QUIET]).min();
                }
                Lifecycle::Died => self.restarts.note_exit(id, &event.replica.key, now),
                Lifecycle::Removed => self.restarts.note_removal(id),
                _ => {}
            }
            self.debounce.note(event.replica.clone(), event.change, event, now);
        }
        Ok(())
    }
}

/// Returns the due faults that neither docker nor a compose command is dealing with.
fn confirm(
    clients: &Clients<'_>,
    subscription: &mut EngineSubscription<'_>,
    hints: &mut Hints,
) -> Result<BTreeSet<ServiceKey>, Problem> {
    // An engine that stops its containers because it is shutting down accepts no new connection.
    let engine = clients.connect_engine()?;
    let commands = ComposeProcess::all();
    // A compose that ended meanwhile has started its containers, and those events are still unread.
    hints.note_arrived(clients, subscription)?;
    let (debounce, now) = (&mut hints.debounce, clients.clock.monotonic());
    let mut faulty = BTreeSet::new();
    for fault in debounce.take_due(now) {
        let (key, event) = (&fault.replica.key, &fault.details);
        if commands.iter().any(|command| command.concerns(&key.project, &event.dir)) {
            debounce.put_off(fault, now);
            continue;
        }
        match engine.inspect(&event.id).map(|found| found.map(|container| container.state)) {
            Ok(Some(State::Restarting | State::Removing)) => debounce.put_off(fault, now),
            // The container that died runs again or is removed, so this fault is dropped. The
            // engine answers only once a start or a removal is through, and that event comes next.
            Ok(Some(State::Running) | None) if event.change == Lifecycle::Died => {}
            _ => {
                faulty.insert(key.clone());
                debounce.count_wakeup(fault, now);
            }
        }
    }
    Ok(faulty)
}
