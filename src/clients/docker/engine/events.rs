//! Reads past exits, starts and stops of containers. The engine keeps only its last 256 events
//! (moby `daemon/events`), so a missing event proves nothing.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};

use super::client::{Engine, Product, refusal};
use super::error::EngineError;
use super::types::ContainerId;
use super::wire;
use renew_base::maps::IntoMap;
use renew_base::sys::net::http::escape;
use renew_base::sys::time::clock::{Clock, SystemClock};

/// The label with the name of a compose service.
pub(super) const SERVICE: &str = "com.docker.compose.service";

/// A time before all events. The engine would take 0 for no time.
pub(super) const EVER: DateTime<Utc> = DateTime::from_timestamp_nanos(1_000_000_000);

/// Returns the time of the oldest event that the engine remembers. `now` must not be in the future,
/// or the engine waits until then.
///
/// # Errors
/// See [`EngineError`].
pub fn first_event_time(
    engine: &Engine,
    now: DateTime<Utc>,
) -> Result<Option<DateTime<Utc>>, EngineError> {
    let events = between(engine, &serde_json::json!({}), EVER, now)?;
    Ok(events.iter().map(|event| DateTime::from_timestamp_nanos(event.time_nano)).min())
}

/// Returns true if the engine remembers that the kernel has killed a process of the container for
/// lack of memory. An inspection forgets that at the next restart.
pub fn has_oom_event(
    engine: &Engine,
    id: &ContainerId,
    since: DateTime<Utc>,
    until: DateTime<Utc>,
) -> Result<bool, EngineError> {
    let filters = serde_json::json!({"container": [id.as_str()], "event": ["oom"]});
    Ok(!between(engine, &filters, since, until)?.is_empty())
}

/// Returns true if the engine remembers that it has started any container between two instants.
///
/// # Errors
/// See [`EngineError`].
pub fn has_start_event(
    engine: &Engine,
    since: DateTime<Utc>,
    until: DateTime<Utc>,
) -> Result<bool, EngineError> {
    let filters = serde_json::json!({"type": ["container"], "event": ["start"]});
    Ok(!between(engine, &filters, since, until)?.is_empty())
}

/// The end of a container's run, as far as the engine remembers it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// Somebody stopped it, or sent a signal that asks a program to end.
    Stopped,
    /// It exited after another signal: `docker kill`, or a stop whose event is yet to come.
    Signalled,
    /// It exited, and nobody had asked it to.
    ByItself,
    /// The engine does not remember the exit.
    Forgotten,
}

/// INT, QUIT and TERM (signal(7)), as the engine names them in a `kill` event.
pub(super) const ENDING_SIGNALS: [&str; 3] = ["2", "3", "15"];
const KILL_SIGNAL: &str = "9";

/// Reads the end of the run of a container that began at `started`.
///
/// # Errors
/// See [`EngineError`].
pub fn ending(
    engine: &Engine,
    id: &ContainerId,
    started: DateTime<Utc>,
    until: DateTime<Utc>,
) -> Result<Ending, EngineError> {
    let filters =
        serde_json::json!({"container": [id.as_str()], "event": ["stop", "kill", "die", "died"]});
    let (mut is_signalled, mut has_died) = (false, false);
    for event in between(engine, &filters, started, until)? {
        let signal = event.actor.attributes.get("signal").map_or("", String::as_str);
        match event.action.as_str() {
            "stop" => return Ok(Ending::Stopped),
            "kill" if ENDING_SIGNALS.contains(&signal) => return Ok(Ending::Stopped),
            "kill" => is_signalled = true,
            _ => has_died = true,
        }
    }
    Ok(match (is_signalled, has_died) {
        (true, _) => Ending::Signalled,
        (false, true) => Ending::ByItself,
        (false, false) => Ending::Forgotten,
    })
}

/// A run of a container whose end the engine remembers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PastRun {
    pub started: Option<DateTime<Utc>>,
    pub ended: DateTime<Utc>,
    pub exit_code: Option<i64>,
    /// True if somebody stopped or killed it through the engine.
    pub was_stopped: bool,
}

/// Lists the runs of a container that had ended by a time, oldest first.
///
/// # Errors
/// See [`EngineError`].
pub fn past_runs(
    engine: &Engine,
    id: &ContainerId,
    until: DateTime<Utc>,
) -> Result<Vec<PastRun>, EngineError> {
    let kinds = ["start", "stop", "kill", "die", "died"];
    let filters = serde_json::json!({"container": [id.as_str()], "event": kinds});
    let (mut runs, mut started, mut was_stopped) = (Vec::<PastRun>::new(), None, false);
    for event in between(engine, &filters, EVER, until)? {
        let at = DateTime::from_timestamp_nanos(event.time_nano);
        let attribute = |name| event.actor.attributes.get(name).map_or("", String::as_str);
        match (event.action.as_str(), runs.last_mut()) {
            ("start", _) => (started, was_stopped) = (Some(at), false),
            // Some engines report a stop before the exit, and others after it.
            ("stop", Some(last)) if started.is_none() => last.was_stopped = true,
            ("stop", _) => was_stopped = true,
            ("kill", _) => {
                let signal = attribute("signal");
                was_stopped |= signal == KILL_SIGNAL || ENDING_SIGNALS.contains(&signal);
            }
            _ => {
                let exit_code = attribute("exitCode").parse().ok();
                runs.push(PastRun { started: started.take(), ended: at, exit_code, was_stopped });
            }
        }
    }
    Ok(runs)
}

/// Returns the last time between two instants at which each container was signalled or frozen.
pub fn signal_times(
    engine: &Engine,
    since: DateTime<Utc>,
    until: DateTime<Utc>,
) -> Result<BTreeMap<ContainerId, DateTime<Utc>>, EngineError> {
    last_times(engine, &["kill", "pause"], since, until)
}

/// The same for the end of a freeze.
pub fn thaw_times(
    engine: &Engine,
    since: DateTime<Utc>,
    until: DateTime<Utc>,
) -> Result<BTreeMap<ContainerId, DateTime<Utc>>, EngineError> {
    last_times(engine, &["unpause"], since, until)
}

fn last_times(
    engine: &Engine,
    actions: &[&str],
    since: DateTime<Utc>,
    until: DateTime<Utc>,
) -> Result<BTreeMap<ContainerId, DateTime<Utc>>, EngineError> {
    let filters = serde_json::json!({"type": ["container"], "event": actions});
    Ok(between(engine, &filters, since, until)?
        .into_iter()
        .map(|it| (ContainerId(it.actor.id), DateTime::from_timestamp_nanos(it.time_nano)))
        .into_map())
}

/// A summary of the events since some time. While it stays equal, nothing else has happened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Trail {
    /// Changes once the engine has forgotten any event.
    first_event_ns: i64,
    n_events_of_others: usize,
}

/// Sums up what has happened between two instants to anything but the container `own`. Commands in
/// containers do not count: a health check that changes the health has an event of its own.
/// Returns `None` if the engine remembers no event, which proves nothing.
pub fn trail(
    engine: &Engine,
    own: &ContainerId,
    since: DateTime<Utc>,
    until: DateTime<Utc>,
) -> Result<Option<Trail>, EngineError> {
    let filters = serde_json::json!({"type": ["container", "network"]});
    let events = between(engine, &filters, since, until)?;
    // The event of a network names the container that joins or leaves it.
    let is_own = |it: &wire::Event| {
        it.actor.id == own.0 || it.actor.attributes.get("container") == Some(&own.0)
    };
    let of_others = events.iter().filter(|it| !is_own(it) && !it.action.starts_with("exec_"));
    let n_events_of_others = of_others.count();
    Ok(events.first().map(|it| Trail { first_event_ns: it.time_nano, n_events_of_others }))
}

/// Reads the events between two instants, oldest first. If `until` is in the future, that is waited for.
///
/// Podman stops reading its log as soon as `until` has passed, so it would lose past events at random.
/// It is asked for all that it has instead.
pub(super) fn between(
    engine: &Engine,
    filters: &serde_json::Value,
    since: DateTime<Utc>,
    until: DateTime<Utc>,
) -> Result<Vec<wire::Event>, EngineError> {
    let until = until.max(since);
    let end = match engine.product {
        Product::Docker => format!("until={}", instant(until)),
        Product::Podman => {
            let clock = SystemClock::default();
            clock.sleep((until - clock.now()).to_std().unwrap_or_default().min(engine.limits.read));
            "stream=false".to_owned()
        }
    };
    let filters = escape(&filters.to_string());
    let path = format!("/events?since={}&{end}&filters={filters}", instant(since));
    let answer = engine.get(&path)?;
    if answer.head.status != 200 {
        return Err(refusal(&path, &answer));
    }
    let events = parse_events(&answer.body);
    Ok(events.filter(|it| DateTime::from_timestamp_nanos(it.time_nano) <= until).collect())
}

/// Formats a time as the engine expects it: seconds and nanoseconds since 1970.
pub(super) fn instant(at: DateTime<Utc>) -> String {
    format!("{}.{:09}", at.timestamp(), at.timestamp_subsec_nanos())
}

pub fn parse_events(body: &[u8]) -> impl Iterator<Item = wire::Event> {
    serde_json::Deserializer::from_slice(body).into_iter().map_while(Result::ok)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::docker::engine::tests::engine;
    use renew_test_kit::fake_http::answer;

    #[test]
    fn a_trail_changes_with_the_events_of_others_and_with_a_forgotten_one() {
        let event = |ns: u8, action: &str, id: &str, container: &str| {
            let actor = json!({ "ID": id, "Attributes": { "container": container } });
            json!({ "Action": action, "timeNano": ns, "Actor": actor }).to_string()
        };
        let trail = |events: &[&str]| {
            let body = events.concat();
            let (_dir, _, engine) = engine("1.41", move |_, out| answer(out, 200, &[], &body));
            let (own, time) = (super::ContainerId("own".to_owned()), super::EVER);
            super::trail(&engine.unwrap(), &own, time, time).unwrap()
        };
        let first = event(1, "create", "own", "");
        let before = trail(&[&first]);
        assert!(before.is_some() && trail(&[]).is_none());
        for (action, id, container, is_news) in [
            ("die", "own", "", false),
            ("connect", "net", "own", false),
            ("exec_start: pg_isready", "db", "", false),
            ("die", "db", "", true),
            ("health_status: unhealthy", "db", "", true),
            ("connect", "net", "db", true),
        ] {
            let next = event(2, action, id, container);
            assert_eq!(trail(&[&first, &next]) != before, is_news, "{next}");
            assert_ne!(trail(&[&next]), before, "the first event is forgotten");
        }
    }
}
