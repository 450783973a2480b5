//! Ends a stuck daemon in a container. Docker restarts a container that exits, but none that is only
//! unhealthy.

use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::thread;
use std::time::Duration;

use renew_base::sys::container;

/// The time between two pings.
pub const INTERVAL: Duration = Duration::from_secs(5);

/// So many missed pings make the minute of the packaged unit. They are counted, and not timed, so that
/// `docker pause` costs only one.
const MISSES_MAX: u32 = 12;

/// `EX_SOFTWARE` of sysexits.h.
const EXIT_STUCK: i32 = 70;

/// A thread that expects pings until this is dropped.
pub struct Watchdog(SyncSender<()>);

impl Watchdog {
    /// Starts it, if renew runs in a container.
    pub fn in_container() -> Option<Watchdog> {
        let (sender, pings) = container::is_inside().then(|| sync_channel(1))?;
        let thread = thread::Builder::new()
            .name("watchdog".to_owned())
            .spawn(move || watch(&pings).map(exit));
        thread
            .inspect_err(|cause| log::warn!("no watchdog: {cause}"))
            .ok()
            .map(|_| Watchdog(sender))
    }

    pub fn ping(&self) {
        // A ping that has not been read yet says the same.
        let _ = self.0.try_send(());
    }
}

/// Returns the reason to exit, or `None` once the daemon has stopped by itself.
fn watch(pings: &Receiver<()>) -> Option<&'static str> {
    let mut misses = 0;
    while misses < MISSES_MAX {
        misses = match pings.recv_timeout(INTERVAL) {
            Ok(()) if container::has_stale_socket() => {
                return Some("the engine has replaced its socket");
            }
            Ok(()) => 0,
            Err(RecvTimeoutError::Timeout) => misses + 1,
            Err(RecvTimeoutError::Disconnected) => return None,
        };
    }
    Some("the daemon is stuck")
}

#[expect(clippy::exit, clippy::disallowed_methods, reason = "the main thread may never return")]
fn exit(why: &'static str) {
    // The log may be what the daemon is stuck on.
    let (logged, done) = sync_channel::<()>(0);
    let _ = thread::Builder::new().spawn(move || {
        log::error!("{why}: renew exits, so that docker starts it again");
        drop(logged);
    });
    let _ = done.recv_timeout(INTERVAL);
    std::process::exit(EXIT_STUCK);
}
