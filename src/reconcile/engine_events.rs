//! Listens to the engine and reports compose services that may need healing. It changes nothing:
//! an event is only a hint, and the run that it wakes decides as every run does.

use std::collections::BTreeSet;
use std::os::fd::AsFd;
use std::time::Duration;

use crate::decide::debounce::{Debounce, Lifecycle, QUIET};
use crate::decide::plan::ServiceKey;
use crate::docker::compose_process::ComposeProcess;
use crate::docker::engine::{EngineSubscription, LiveEvent, State};
use crate::problem::{Cause, Problem};
use crate::reconcile::clients::Clients;
use crate::sys::stoppable_wait::{StoppableWait, Woken};

/// The receiver of the hints.
pub struct FaultListener<'a> {
    /// Ends the listening.
    pub ending: &'a StoppableWait,
    /// Called with the compose services that may need healing.
    pub wake: &'a dyn Fn(&BTreeSet<ServiceKey>),
}

/// Listens until the listener ends it. Sleeps while nothing happens.
///
/// # Errors
/// Fails if the engine cannot be reached, or its stream breaks.
pub fn listen_to_engine(
    clients: &Clients<'_>,
    listener: &FaultListener<'_>,
) -> Result<(), Problem> {
    listen_and_watch(clients, listener, &|| None)
}

/// The same, and calls `watch` at the beginning, when a container turns unhealthy, and after the time that it
/// returns.
pub(crate) fn listen_and_watch(
    clients: &Clients<'_>,
    listener: &FaultListener<'_>,
    watch: &dyn Fn() -> Option<Duration>,
) -> Result<(), Problem> {
    let mut subscription = EngineSubscription::open(clients.engine()?)?;
    let (mut debounce, clock) = (Debounce::default(), clients.clock);
    let mut next_look = Some(clock.monotonic());
    loop {
        let due = debounce.next_due().into_iter().chain(next_look).min();
        let limit = due.map(|due| due.saturating_sub(clock.monotonic()));
        let woken = listener.ending.wait(Some(subscription.as_fd()), limit).map_err(|cause| {
            let message = format!("cannot wait for the engine's events: {cause}");
            Problem::setup(Cause::Threads, message, "see the limits of renew's unit")
        })?;
        if woken == Woken::End {
            return Ok(());
        }
        note_arrived(clients, &mut subscription, &mut debounce, &mut next_look)?;
        if debounce.next_due().is_some_and(|due| due <= clock.monotonic()) {
            let faulty = confirm(clients, &mut subscription, &mut debounce, &mut next_look)?;
            if !faulty.is_empty() {
                (listener.wake)(&faulty);
            }
        }
        if next_look.is_some_and(|due| due <= clock.monotonic()) {
            next_look = watch().map(|pause| clock.monotonic() + pause);
        }
    }
}

fn note_arrived(
    clients: &Clients<'_>,
    subscription: &mut EngineSubscription<'_>,
    debounce: &mut Debounce<LiveEvent>,
    next_look: &mut Option<Duration>,
) -> Result<(), Problem> {
    for event in subscription.take()? {
        if event.change == Lifecycle::Unhealthy {
            let soon = clients.clock.monotonic() + QUIET;
            *next_look = Some(next_look.map_or(soon, |due| due.min(soon)));
        }
        debounce.note(event.replica.clone(), event.change, event, clients.clock.monotonic());
    }
    Ok(())
}

/// Returns the due faults that neither docker nor a compose command is dealing with.
fn confirm(
    clients: &Clients<'_>,
    subscription: &mut EngineSubscription<'_>,
    debounce: &mut Debounce<LiveEvent>,
    next_look: &mut Option<Duration>,
) -> Result<BTreeSet<ServiceKey>, Problem> {
    // An engine that stops its containers because it is shutting down accepts no new connection.
    let engine = clients.connect_engine()?;
    let commands = ComposeProcess::all();
    // A compose that ended meanwhile has started its containers, and those events are still unread.
    note_arrived(clients, subscription, debounce, next_look)?;
    let now = clients.clock.monotonic();
    let mut faulty = BTreeSet::new();
    for fault in debounce.take_due(now) {
        let (key, event) = (&fault.replica.key, &fault.details);
        if commands.iter().any(|command| command.concerns(&key.project, &event.dir)) {
            debounce.put_off(fault, now);
            continue;
        }
        match engine.inspect(&event.id).map(|found| found.map(|container| container.state)) {
            Ok(Some(State::Restarting | State::Removing)) => debounce.put_off(fault, now),
            // The engine answers only once a start or a removal is through. Its event comes next.
            Ok(Some(State::Running) | None) if event.change == Lifecycle::Died => {}
            _ => {
                faulty.insert(key.clone());
                debounce.count_wakeup(fault, now);
            }
        }
    }
    Ok(faulty)
}
