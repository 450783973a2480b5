//! Runs each component of the daemon on its own thread, and restarts it after a failure or a panic.
//! The runs of services depend on no component.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{io, thread};

use chrono::{DateTime, Utc};

use super::pool::panic_message;
use crate::status::LiveComponent;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::threads::mutex::locked;
use renew_base::sys::threads::stoppable_wait::{StoppableWait, WaitStopper, Woken, ending};
use renew_base::sys::time::clock::Clock;
use renew_core::decide::timing::supervisor::{Pauses, Supervision};
use renew_core::state::StoredKey::Known;
use renew_core::state::history::ProblemSince;

/// Time that a component gets to become ready before the daemon continues without it.
const FIRST_TRY: Duration = Duration::from_secs(5);

/// A component. It works until the wait is stopped, and calls its second argument once it is ready.
pub type Component = dyn Fn(&StoppableWait, &dyn Fn()) -> Result<(), Problem> + Send;

/// Time that a component gets to end.
const LAST_WAIT: Duration = Duration::from_secs(2);

/// The owner of the components. Dropping it stops them and waits briefly for each.
pub struct Supervisor {
    components: Components,
    pauses: Pauses,
    threads: Vec<ComponentThread>,
    /// The setting with which each optional component was started.
    settings: BTreeMap<&'static str, String>,
    n_started: usize,
    /// [`FIRST_TRY`], unless a test changes it.
    start_timeout: Duration,
    /// [`LAST_WAIT`], unless a test changes it.
    stop_timeout: Duration,
}

struct ComponentThread {
    name: &'static str,
    end: WaitStopper,
    /// Closes once the thread has ended.
    gone: Receiver<()>,
}

impl ComponentThread {
    fn stop(self, patience: Duration) {
        drop(self.end);
        // A component that does not end in time ends later, or with the process.
        let _ = self.gone.recv_timeout(patience);
    }
}

/// A shared view of the components' states.
#[derive(Clone)]
pub struct Components {
    clock: Arc<dyn Clock>,
    known: Arc<Mutex<BTreeMap<usize, Supervised>>>,
}

struct Supervised {
    name: &'static str,
    supervision: Supervision,
    since: DateTime<Utc>,
    error: Option<ProblemSince>,
}

impl Supervisor {
    /// Creates a supervisor without components.
    #[must_use]
    pub fn new(clock: Arc<dyn Clock>, pauses: Pauses) -> Supervisor {
        let components = Components { clock, known: Arc::default() };
        Supervisor {
            components,
            pauses,
            threads: Vec::new(),
            settings: BTreeMap::new(),
            n_started: 0,
            start_timeout: FIRST_TRY,
            stop_timeout: LAST_WAIT,
        }
    }

    /// A view of the components for other threads.
    pub fn components(&self) -> Components {
        self.components.clone()
    }

    /// Starts a component and waits briefly for it to become ready.
    ///
    /// # Errors
    /// The problem of the first attempt. The component is restarted nevertheless.
    pub fn start(&mut self, name: &'static str, serve: Box<Component>) -> Result<(), Problem> {
        let fail = |cause: io::Error| {
            let message = format!("cannot start {name}: {cause}");
            Problem::setup(Cause::Threads, message, "see the limits of renew's unit")
        };
        let Components { clock, known } = &self.components;
        let supervision = Supervision::begin(self.pauses, clock.monotonic());
        let index = self.n_started;
        self.n_started += 1;
        locked(known)
            .insert(index, Supervised { name, supervision, since: clock.now(), error: None });
        let (end, ending) = ending().map_err(fail)?;
        let (first_try, first_result) = channel();
        let components = self.components();
        let (alive, gone) = channel();
        let spawned = thread::Builder::new().name(name.to_owned()).spawn(move || {
            let _until_the_end: Sender<()> = alive;
            supervise(&components, index, serve.as_ref(), &ending, &first_try);
        });
        spawned.map_err(fail)?;
        self.threads.push(ComponentThread { name, end, gone });
        first_result.recv_timeout(self.start_timeout).ok().flatten().map_or(Ok(()), Err)
    }

    /// Keeps an optional component in step with the configuration: it runs while there is a
    /// `setting`, and is created anew when that changes. A failed start is logged and retried.
    pub fn ensure(
        &mut self,
        name: &'static str,
        setting: Option<String>,
        create: impl FnOnce() -> Box<Component>,
    ) {
        if self.settings.get(name) == setting.as_ref() {
            return;
        }
        self.settings.remove(name);
        for thread in self.threads.extract_if(.., |thread| thread.name == name) {
            thread.stop(self.stop_timeout);
        }
        locked(&self.components.known).retain(|_, known| known.name != name);
        let Some(setting) = setting else { return };
        self.settings.insert(name, setting);
        if let Err(problem) = self.start(name, create()) {
            log::warn!("{name}: {problem}; going on without it, and retrying");
        }
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        self.threads.drain(..).for_each(|thread| thread.stop(self.stop_timeout));
    }
}

impl Components {
    /// The live status of each component.
    pub fn live(&self) -> Vec<LiveComponent> {
        let now = self.clock.monotonic();
        locked(&self.known)
            .values()
            .map(|known| LiveComponent {
                name: known.name.to_owned(),
                state: Known(known.supervision.state(now)),
                since: known.since,
                error: known.error.clone(),
            })
            .collect()
    }

    /// Applies a state transition to a component. Without a new problem it keeps its last one.
    fn update<T>(
        &self,
        index: usize,
        problem: Option<&Problem>,
        transition: impl FnOnce(&mut Supervision) -> T,
    ) -> Option<T> {
        let mut known = locked(&self.known);
        let component = known.get_mut(&index)?;
        component.since = self.clock.now();
        let error = problem.map(|problem| ProblemSince::new(problem, component.since));
        component.error = error.or(component.error.take());
        Some(transition(&mut component.supervision))
    }
}

/// Runs and restarts a component until it is stopped. The result of the first attempt goes to
/// `first_try`. Of later failures, the first of a series and every fifth are logged.
fn supervise(
    components: &Components,
    index: usize,
    serve: &Component,
    ending: &StoppableWait,
    first_try: &Sender<Option<Problem>>,
) {
    let name = locked(&components.known).get(&index).map_or("", |known| known.name);
    loop {
        let ready = || drop(first_try.send(None));
        let problem = match catch_unwind(AssertUnwindSafe(|| serve(ending, &ready))) {
            Ok(Ok(())) => break,
            Ok(Err(problem)) => problem,
            Err(panic) => {
                Problem::setup(Cause::Panic, panic_message(panic.as_ref()), "please report it")
            }
        };
        let now = components.clock.monotonic();
        let crash =
            components.update(index, Some(&problem), |supervision| supervision.crashed(now));
        let Some(crash) = crash else { return };
        // The receiver is gone after the first attempt.
        let unheard = first_try.send(Some(problem.clone())).is_err();
        if crash.alarm || crash.count == 1 && unheard {
            let (count, pause) = (crash.count, crash.pause.as_secs());
            let level = if crash.alarm { log::Level::Error } else { log::Level::Warn };
            log::log!(level, "{name}: {problem} ({count} times in a row; again in {pause} s)");
        }
        match ending.wait(None, Some(crash.pause)) {
            Ok(Woken::Time) => {}
            Ok(Woken::End | Woken::Ready) | Err(_) => break,
        }
        let now = components.clock.monotonic();
        components.update(index, None, |supervision| supervision.restarted(now));
    }
    components.update(index, None, Supervision::stopped);
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::sync::mpsc::channel;
    use std::sync::{Arc, Mutex};
    use std::time::Duration;

    use super::Supervisor;
    use chrono::TimeDelta;
    use renew_base::problem::{Cause, Problem};
    use renew_base::sys::threads::stoppable_wait::StoppableWait;
    use renew_base::sys::time::clock::SystemClock;
    use renew_core::decide::timing::backoff::Backoff;
    use renew_core::decide::timing::supervisor::Pauses;
    use renew_test_kit::wait_for;

    const LONG: Duration = Duration::from_mins(2);
    const SHORT: Pauses = Pauses {
        backoff: Backoff {
            free: 0,
            first: TimeDelta::milliseconds(1),
            longest: TimeDelta::milliseconds(4),
        },
        stable: Duration::from_secs(3600),
        alarm_every: 5,
    };

    #[test]
    fn a_component_is_restarted_after_a_failure_or_panic_and_ends_on_stop() {
        let mut supervisor = Supervisor::new(Arc::new(SystemClock::default()), SHORT);
        supervisor.start_timeout = LONG;
        supervisor.stop_timeout = LONG;
        let components = supervisor.components();
        let tries = Arc::new(AtomicUsize::new(0));
        let seen = Arc::clone(&tries);
        let first = supervisor.start(
            "fragile",
            Box::new(move |ending, ready| match seen.fetch_add(1, Ordering::SeqCst) {
                0 => Err(Problem::setup(Cause::from_key("full"), "no room", "make room")),
                1..=3 => std::panic::panic_any("no luck"),
                _ => {
                    ready();
                    ending.wait(None, None).map(drop).map_err(|_| Problem::interrupted())
                }
            }),
        );
        assert_eq!(first.unwrap_err().cause.key(), "full");
        wait_for("five tries", || (tries.load(Ordering::SeqCst) >= 5).then_some(()));
        let [component] = &components.live()[..] else { panic!("one") };
        assert_eq!(
            (component.name.as_str(), &*component.state.to_string()),
            ("fragile", "degraded")
        );
        assert_eq!(
            component.error.as_ref().map(|error| error.problem.message.as_str()),
            Some("no luck")
        );
        drop(supervisor);
        assert_eq!(components.live()[0].state.to_string(), "stopped");
        assert_eq!(tries.load(Ordering::SeqCst), 5);
    }

    #[test]
    fn the_wait_for_a_hung_component_is_bounded() {
        let mut supervisor = Supervisor::new(Arc::new(SystemClock::default()), SHORT);
        supervisor.start_timeout = LONG;
        supervisor.stop_timeout = Duration::ZERO;
        let components = supervisor.components();
        let (free, held) = channel::<()>();
        let held = Mutex::new(held);
        let deaf = move |_: &StoppableWait, ready: &dyn Fn()| {
            ready();
            let _ = held.lock().map(|held| held.recv());
            Ok(())
        };
        supervisor.start("deaf", Box::new(deaf)).unwrap();
        drop(supervisor);
        assert_eq!(components.live()[0].state.to_string(), "running");
        drop(free);
    }
}
