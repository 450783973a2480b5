//! Asks the engine on behalf of a command that only reads, and does not wait long for it.

use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use crate::cli::common::clients::clients;
use crate::status::{HostScan, Overview};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::threads::stop::Stop;
use renew_base::sys::time::clock::SystemClock;
use renew_core::answers::{ComposeAnswer, EngineSight};
use renew_core::config::Config;
use renew_reconcile::poll_health;

/// After this time the stored status is shown.
pub const DEADLINE: Duration = Duration::from_secs(10);
/// The same beside a daemon, which reports a silent engine itself.
const DEADLINE_WITH_DAEMON: Duration = Duration::from_secs(3);

/// Adds a poll of the containers to a `scan`, and judges it.
pub fn overview(scan: HostScan<'_>) -> Overview {
    let deadline = if scan.status.live.is_some() { DEADLINE_WITH_DAEMON } else { DEADLINE };
    overview_within(scan, deadline)
}

/// The same with another deadline.
pub fn overview_within(mut scan: HostScan<'_>, deadline: Duration) -> Overview {
    // Before the first run no container is known.
    let is_known = |it: &ComposeAnswer<'_>| it.key.is_some() || it.position.is_some();
    if scan.status.services.iter().any(|service| service.answers.all().iter().any(is_known)) {
        scan.see(poll(scan.config, deadline).as_ref());
    }
    scan.overview()
}

/// Asks on a thread that may be left behind.
fn poll(config: &Config, deadline: Duration) -> Result<EngineSight, Problem> {
    let (config, (sender, receiver)) = (config.clone(), mpsc::sync_channel(1));
    thread::spawn(move || {
        let clock = SystemClock::default();
        drop(sender.send(poll_health(&clients(&clock, &config, Stop::default()), &config)));
    });
    receiver.recv_timeout(deadline).unwrap_or_else(|_| {
        let limit = deadline.as_secs();
        let message =
            format!("the engine gave no answer in {limit} s, so no container was checked");
        Err(Problem::engine(Cause::Engine, message, "check `docker ps` and `journalctl -u docker`"))
    })
}
