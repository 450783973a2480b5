//! The search for a newer commit that mends a site, while a run waits for that site.
//!
//! It has a thread and clients of its own, so a remote that hangs never delays the verdict of the run.
//! It only reads, as `renew plan` does. A run of the newer commit does the work.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::Duration;

use renew_base::sys::exec::SystemExec;
use renew_base::sys::threads::stop::Stop;
use renew_base::sys::time::clock::SystemClock;
use renew_clients::connections::Clients;
use renew_core::config::{Config, Service};
use renew_core::decide::plan::{DesiredService, ServiceKey};

/// The time that a cancelled search gets to remove its temporary files.
const END_MAX: Duration = Duration::from_millis(500);

/// Works until it has found the commit of a fix, or its clients are cancelled. It is a parameter because it needs a
/// pass, which depends on the run.
pub type Search = fn(&Clients<'_>, &Config, &Service, &WantedFix) -> Option<String>;

/// What a newer commit has to do in order to end the wait.
pub struct WantedFix {
    /// The commits that are not newer.
    pub known: Vec<String>,
    /// The compose services of which it has to change one at once, each as the waiting run has it.
    /// `None` if no verdict is open, so that any commit will do.
    pub suspects: Option<BTreeMap<ServiceKey, Option<Declared>>>,
}

/// What a commit declares for a compose service.
#[derive(PartialEq)]
pub struct Declared {
    image: String,
    replicas: u32,
    definition: String,
    files: BTreeMap<String, String>,
}

impl Declared {
    pub fn of(desired: &DesiredService) -> Declared {
        let DesiredService { image, replicas, definition, files, .. } = desired.clone();
        Declared { image, replicas, definition, files }
    }
}

/// A search that is under way. It ends when this is dropped.
pub struct FixSearch {
    stop: Stop,
    found: Receiver<String>,
}

impl FixSearch {
    /// Returns `None` if there is no thread for it.
    pub fn start(
        search: Search,
        clients: &Clients<'_>,
        config: &Config,
        service: &Service,
        wanted: WantedFix,
    ) -> Option<FixSearch> {
        let (stop, (sender, found)) = (Stop::default(), channel());
        let (own_stop, place) = (stop.clone(), clients.place().clone());
        let (config, service) = (config.clone(), service.clone());
        let work = move || {
            let exec = Arc::new(SystemExec::until(own_stop.cancel().clone()));
            let clock = SystemClock::default();
            let clients = Clients::new(exec, &clock, own_stop, place);
            search(&clients, &config, &service, &wanted).map(|fix| sender.send(fix));
        };
        thread::Builder::new().name("fix search".to_owned()).spawn(work).ok()?;
        Some(FixSearch { stop, found })
    }

    /// Returns the commit of the fix, if one has been found by now.
    pub fn poll(&self) -> Option<String> {
        self.found.try_recv().ok()
    }
}

impl Drop for FixSearch {
    fn drop(&mut self) {
        self.stop.ask();
        // The channel closes with the thread.
        let _ = self.found.recv_timeout(END_MAX);
    }
}
