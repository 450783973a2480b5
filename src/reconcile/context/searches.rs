//! The searches of one pass for databases in containers. Each has a thread, since it may take minutes.
//! A search is cancelled when its pass ends.

use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

use renew_base::problem::Problem;
use renew_base::secrets::hide;
use renew_base::sys::exec::Cancel;
use renew_base::sys::time::clock::SystemClock;
use renew_base::text::sanitize::one_line;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, ContainerId};
use renew_clients::docker::unmounted::{SEARCH_LIMIT, Search, search};

/// The age up to which a result counts for its pass, which observes many times. A pull may take longer.
const AGE_MAX: Duration = Duration::from_secs(60);
/// The interval at which a wait checks for a stop, and so gives a sign of life.
const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The searches by container.
#[derive(Debug, Default)]
pub struct Searches(BTreeMap<ContainerId, ContainerSearch>);

#[derive(Debug, Default)]
struct ContainerSearch {
    running: Option<RunningSearch>,
    /// The result of the last search that has ended.
    result: Option<Search>,
    /// The monotonic time from which the age of that result counts.
    result_at: Duration,
}

#[derive(Debug)]
struct RunningSearch {
    /// The monotonic time.
    began: Duration,
    cancel: Cancel,
    result: Receiver<Search>,
}

/// How long a caller waits for a search, counted from the beginning of that search.
#[derive(Clone, Copy)]
pub enum Patience {
    UpTo(Duration),
    /// It waits until the search ends, which has a limit of its own.
    ToTheEnd,
}

impl Searches {
    /// Begins to search a container, unless that is under way, has failed in this pass or has just ended.
    ///
    /// # Errors
    /// Fails if there is no engine.
    pub fn begin(&mut self, clients: &Clients<'_>, container: &Container) -> Result<(), Problem> {
        let entry = self.0.entry(container.id.clone()).or_default();
        entry.collect(Duration::ZERO);
        let now = clients.clock.monotonic();
        let is_fresh = now.saturating_sub(entry.result_at) <= AGE_MAX;
        let stands = entry.result.as_ref().is_some_and(|it| is_fresh || it.failure.is_some());
        if entry.running.is_some() || stands {
            return Ok(());
        }
        let (engine, container) = (clients.engine()?.clone(), container.clone());
        let (sender, result) = channel();
        let cancel = Cancel::default();
        entry.running = Some(RunningSearch { began: now, cancel: cancel.clone(), result });
        let work = move || {
            let done = search(&engine, &SystemClock::default(), &container, SEARCH_LIMIT, &cancel);
            // The pass may be over.
            let _ = sender.send(done);
        };
        // Without a thread the channel closes, which counts as a failed search.
        let _ = thread::Builder::new().name("layer search".to_owned()).spawn(work);
        Ok(())
    }

    /// Blocks while a container is being searched.
    ///
    /// # Errors
    /// Fails if renew is asked to stop.
    pub fn wait(
        &mut self,
        clients: &Clients<'_>,
        id: &ContainerId,
        patience: Patience,
    ) -> Result<(), Problem> {
        let Some(entry) = self.0.get_mut(id) else { return Ok(()) };
        while let Some(RunningSearch { began, .. }) = entry.running {
            if clients.cancel.is_set() {
                return Err(Problem::interrupted());
            }
            let left = match patience {
                Patience::UpTo(time) => (began + time).saturating_sub(clients.clock.monotonic()),
                Patience::ToTheEnd => Duration::MAX,
            };
            entry.collect(left.min(STOP_CHECK_INTERVAL));
            if left.is_zero() {
                break;
            }
        }
        Ok(())
    }

    /// Returns true if a container is being searched.
    pub fn is_running(&mut self, id: &ContainerId) -> bool {
        self.0.get_mut(id).is_some_and(|entry| {
            entry.collect(Duration::ZERO);
            entry.running.is_some()
        })
    }

    /// The result of the last search of a container that has ended.
    pub fn result(&self, id: &ContainerId) -> Option<&Search> {
        self.0.get(id)?.result.as_ref()
    }

    /// Counts the age of a result from `now`. Otherwise it could expire while its run waits for the search
    /// of another container, and the two would take turns for ever.
    pub fn keep_fresh(&mut self, id: &ContainerId, now: Duration) {
        if let Some(entry) = self.0.get_mut(id) {
            entry.result_at = now;
        }
    }
}

impl ContainerSearch {
    /// Takes the result of the running search, if that comes within the `timeout`.
    fn collect(&mut self, timeout: Duration) {
        let Some(running) = &self.running else { return };
        let mut search = match running.result.recv_timeout(timeout) {
            Ok(search) => search,
            Err(RecvTimeoutError::Timeout) => return,
            Err(RecvTimeoutError::Disconnected) => {
                Search { failure: Some("its thread has failed".to_owned()), ..Search::default() }
            }
        };
        if let Some(why) = &mut search.failure {
            *why = hide(&one_line(why));
            search.found.extend(self.result.take().into_iter().flat_map(|earlier| earlier.found));
        }
        self.result_at = running.began + search.took;
        self.result = Some(search);
        self.running = None;
    }
}

impl Drop for RunningSearch {
    fn drop(&mut self) {
        self.cancel.set();
    }
}
