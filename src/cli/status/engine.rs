//! Asks the engine on behalf of a command that only reads, and does not wait long for it.

use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use crate::cli::clients::clients;
use crate::config::Config;
use crate::problem::{Cause, Problem};
use crate::reconcile::{Clients, look_at_health};
use crate::status::HostStatus;
use crate::sys::clock::SystemClock;
use crate::sys::stop::Stop;

/// After this time the stored status is shown.
pub const DEADLINE: Duration = Duration::from_secs(10);
/// The same beside a daemon, which reports a silent engine itself.
const DEADLINE_WITH_DAEMON: Duration = Duration::from_secs(3);

/// Adds the health of the containers. Returns the reason if it stays unknown.
pub fn add_health(status: &mut HostStatus, config: &Config) -> Option<Problem> {
    let deadline = if status.live.is_some() { DEADLINE_WITH_DAEMON } else { DEADLINE };
    add_health_within(status, config, deadline)
}

/// The same with another deadline.
pub fn add_health_within(
    status: &mut HostStatus,
    config: &Config,
    deadline: Duration,
) -> Option<Problem> {
    // Before the first run no container is known.
    status
        .services
        .iter()
        .flat_map(|service| service.answers.all())
        .find(|it| it.key.is_some() || it.position.is_some())?;
    let sight = ask(config, deadline, look_at_health);
    status.add_health(sight.as_ref().unwrap_or(&Default::default()));
    sight.err()
}

/// Puts a `question` on a thread that may be left behind.
///
/// # Errors
/// Fails like the question, and at the `deadline`.
pub fn ask<T: Send + 'static>(
    config: &Config,
    deadline: Duration,
    question: impl FnOnce(&Clients<'_>, &Config) -> Result<T, Problem> + Send + 'static,
) -> Result<T, Problem> {
    let (config, (sender, receiver)) = (config.clone(), mpsc::sync_channel(1));
    thread::spawn(move || {
        let clock = SystemClock::default();
        drop(sender.send(question(&clients(&clock, &config, Stop::default()), &config)));
    });
    receiver.recv_timeout(deadline).unwrap_or_else(|_| {
        let limit = deadline.as_secs();
        let message =
            format!("the engine gave no answer in {limit} s, so no container was checked");
        Err(Problem::engine(Cause::Engine, message, "check `docker ps` and `journalctl -u docker`"))
    })
}
