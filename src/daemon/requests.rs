//! The messages to the main thread, and the handler of the control socket. The handler answers
//! queries from the latest view and forwards all other commands as messages.

use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;

use serde_json::json;

use super::orders::set_pause;
use super::pool::Ended;
use super::queries::Queries;
use super::shutdown::Succession;
use crate::control::{
    Caller, ControlCommand, ControlHandler, Refused, Reply, ServiceCommand, ServiceOrder,
};
use renew_base::problem::{Cause, Problem};
use renew_core::events;
use renew_core::state::StateDir;

/// The most events in one answer.
const EVENTS_MAX: usize = 200;
/// Time that the main thread gets to reply.
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// A message to the main thread.
#[derive(Debug)]
pub enum Message {
    /// A run has ended.
    Ended(Ended),
    /// The doorbell of the run of this service has rung.
    Ready(String),
    /// A container of this service may need healing.
    Fault(String),
    /// Stop; the second time, at once.
    Stop,
    /// Reload the configuration now.
    Reload,
    /// A command from the control socket.
    Control(ControlRequest),
    /// A webhook asks for a run of these services.
    Webhook(Vec<String>),
    /// A trial or a job needs a run of these services.
    Wanted(Vec<String>),
    /// Stop for another version of renew, once nothing is being applied.
    MakeRoom(Succession),
    /// A fetch has changed files of these services.
    Touched(Vec<String>),
    /// A download has ended for which no run has waited.
    Downloaded,
}

impl From<Ended> for Message {
    fn from(ended: Ended) -> Message {
        Message::Ended(ended)
    }
}

/// A command from the control socket that needs the main thread.
#[derive(Debug)]
pub struct ControlRequest {
    /// The command.
    pub command: ControlCommand,
    /// Its sender.
    pub caller: Caller,
    /// The channel for the reply.
    pub reply: SyncSender<Reply>,
}

/// Creates the handler of the control socket.
pub fn handler(queries: Arc<Queries>, inbox: SyncSender<Message>) -> Arc<ControlHandler> {
    Arc::new(move |mut command, caller| match &mut command {
        ControlCommand::Health => {
            let (since, why) = queries.health();
            Reply::Health { since, why }
        }
        ControlCommand::Status => Reply::Document(queries.status()),
        ControlCommand::Metrics => Reply::Metrics(queries.metrics()),
        ControlCommand::Events(after) => {
            let state = StateDir::at(&queries.shared.config().state_dir);
            match events::read_after(&state, *after, EVENTS_MAX) {
                Ok(lines) => Reply::Document(format!("{}\n", json!({ "events": lines }))),
                Err(problem) => Refused::Unavailable.because(problem),
            }
        }
        ControlCommand::Reload => forward(&inbox, command, caller),
        ControlCommand::Service(name, wanted) => {
            let (view, clock) = (queries.shared.read(), queries.clock.as_ref());
            let stored = match wanted {
                // The main thread refuses the command, so it must have no effect.
                _ if view.live.stopping => Ok(()),
                ServiceCommand::Pause(terms) => set_pause(&view.config, name, Some(terms), clock),
                ServiceCommand::Resume => set_pause(&view.config, name, None, clock),
                ServiceCommand::Order(ServiceOrder::Rollback(to)) => {
                    if view.config.service_here(name).is_ok() {
                        *to = renew_reconcile::announce_rollback(
                            &view.config,
                            name,
                            *to,
                            clock.now(),
                        );
                    }
                    Ok(())
                }
                ServiceCommand::Sync | ServiceCommand::Order(_) => Ok(()),
            };
            stored.map_or_else(
                |(why, problem)| why.because(problem),
                |()| forward(&inbox, command, caller),
            )
        }
    })
}

/// Hands a command to the main thread and waits for its reply.
pub fn forward(inbox: &SyncSender<Message>, command: ControlCommand, caller: Caller) -> Reply {
    let (reply, answer) = sync_channel(1);
    let sent = inbox.try_send(Message::Control(ControlRequest { command, caller, reply }));
    let answer = sent.ok().and_then(|()| answer.recv_timeout(REPLY_TIMEOUT).ok());
    answer.unwrap_or_else(|| {
        let resolution = "ask GET /health; the command may still take effect";
        unavailable(Cause::Busy, "the main thread does not answer", resolution)
    })
}

/// The reply to a command that cannot be carried out now.
pub fn unavailable(reason: Cause, message: &str, resolution: &str) -> Reply {
    Refused::Unavailable.because(Problem::setup(reason, message, resolution))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::mpsc::sync_channel;
    use std::time::Duration;

    use chrono::DateTime;

    use crate::control::{Caller, ControlCommand, Reply};
    use crate::daemon::heartbeat;
    use crate::daemon::supervisor::Supervisor;
    use crate::daemon::view::{SharedStatus, View};
    use renew_base::sys::time::clock::{Clock, SystemClock};
    use renew_core::config;
    use renew_core::decide::timing::supervisor::Pauses;
    use renew_core::state::StateDir;
    use renew_core::state::runs::skipped;

    #[test]
    fn a_service_skipped_for_too_long_is_unhealthy_and_no_reason_to_restart() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("renew.json");
        let text = br#"{"state_dir": "s", "heartbeat": {"url": "http://127.0.0.1:0/"},
            "services": [{"name": "a", "compose_files": ["a.yaml"]}]}"#;
        let config = Arc::new(config::parse(text, &path).unwrap().config);
        let state = StateDir::at(&config.state_dir);
        state.prepare().unwrap();
        let clock: Arc<dyn Clock> = Arc::new(SystemClock::default());
        let (start, long_ago) = (clock.now(), DateTime::UNIX_EPOCH);
        let supervisor = Supervisor::new(Arc::clone(&clock), Pauses::default());
        let first = View::initial(&config, &path, start);
        let shared =
            Arc::new(SharedStatus::new(Arc::clone(&clock), supervisor.components(), first));
        let queries = super::Queries::new(&shared, &clock, |_| Default::default());
        let heartbeats_tried = || {
            let (_, ended) = renew_base::sys::threads::stoppable_wait::ending().unwrap();
            heartbeat::beat(config.heartbeat.as_ref().unwrap(), &queries, &ended).unwrap();
            queries.counters().heartbeat_failures
        };
        let handler = super::handler(Arc::clone(&queries), sync_channel(1).0);
        let health = || match handler(ControlCommand::Health, Caller::User(0)) {
            Reply::Health { since, why } => (since, why),
            other => panic!("{other:?}"),
        };
        let lock = state.lock("a").unwrap();
        let skip = |at| {
            let _ =
                skipped::record(&state, "a", state.lock("a").err().unwrap(), Duration::ZERO, at);
        };
        skip(long_ago);
        let (since, why) = health();
        assert_eq!(since, long_ago);
        assert!(why.unwrap().contains("runs of a have been skipped"));
        assert!(!shared.all_stuck(), "the watchdog is told that we live");
        assert_eq!(heartbeats_tried(), 0);
        skipped::clear(&state, &lock);
        assert_eq!(heartbeats_tried(), 1);
        assert_eq!(health(), (start, None));
        skip(start);
        assert_eq!(health(), (start, None), "for a while it is as it should be");
    }
}
