//! The dead man's switch: requests `heartbeat.url` for as long as the daemon is healthy. The address
//! is a secret, so messages name only its host.

use std::sync::Arc;
use std::time::Duration;

use super::queries::Queries;
use super::supervisor::Supervisor;
use renew_base::problem::{Cause, Problem};
use renew_base::secrets::Secrets;
use renew_base::sys::net::http::{Client, Http, Method, Request};
use renew_base::sys::threads::stoppable_wait::{StoppableWait, Woken};
use renew_core::config::{Config, Heartbeat, HttpUrl};
use renew_core::events::{self, Event};

/// The name of the component.
pub const NAME: &str = "heartbeat";
/// The deadline of one request, and the longest pause before a retry.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Number of consecutive failures at which the quick retries end and the problem is reported.
const TRIES: u64 = 3;

/// Starts, restarts or stops the heartbeat as `config` says.
pub fn follow(supervisor: &mut Supervisor, config: &Config, queries: &Arc<Queries>) {
    let heartbeat = config.heartbeat.as_ref();
    let setting = heartbeat.map(|beat| format!("{} {:?}", beat.url.as_str(), beat.interval));
    supervisor.ensure(NAME, setting, || {
        let (queries, heartbeat) = (Arc::clone(queries), heartbeat.cloned());
        Box::new(move |ending: &StoppableWait, ready: &dyn Fn()| {
            ready();
            heartbeat.as_ref().map_or(Ok(()), |heartbeat| beat(heartbeat, &queries, ending))
        })
    });
}

/// Sends a request at once, and then one per interval until `ending`.
pub(super) fn beat(
    heartbeat: &Heartbeat,
    queries: &Queries,
    ending: &StoppableWait,
) -> Result<(), Problem> {
    let mut failures = 0;
    loop {
        let (began, (_, unhealthy)) = (queries.clock.monotonic(), queries.health());
        if unhealthy.is_none() {
            let problem = request(&heartbeat.url).err();
            failures = if problem.is_some() { failures + 1 } else { 0 };
            queries.counters().heartbeat_failures += u64::from(problem.is_some());
            if failures == 0 || failures >= TRIES {
                let event = Event::Component { name: NAME, problem: problem.as_ref() };
                events::publish(&queries.shared.config(), queries.clock.now(), None, event);
            }
        }
        let period = match failures {
            1..TRIES => heartbeat.interval.min(TIMEOUT),
            _ => heartbeat.interval,
        };
        let pause = (began + period).saturating_sub(queries.clock.monotonic());
        match ending.wait(None, Some(pause)) {
            Ok(Woken::End) => return Ok(()),
            Ok(Woken::Time | Woken::Ready) => {}
            Err(cause) => return Err(failure(&heartbeat.url, &cause.to_string())),
        }
    }
}

fn request(url: &HttpUrl) -> Result<(), Problem> {
    let client = Client::from_environment();
    match client.and_then(|client| client.send(&Request::new(Method::Get, url.as_str(), TIMEOUT))) {
        Ok(response) if response.head.ok() => Ok(()),
        Ok(response) => Err(failure(url, &format!("status {}", response.head.status))),
        Err(error) => Err(failure(url, &error.to_string())),
    }
}

fn failure(url: &HttpUrl, why: &str) -> Problem {
    let mut secrets = Secrets::default();
    secrets.add_address(url.as_str());
    let message = format!("the heartbeat to {} fails: {}", url.host(), secrets.hide(why));
    Problem::setup(Cause::Heartbeat, message, "check heartbeat.url; renew keeps trying")
}
