//! The messages to the main thread, and the handler of the control socket. The handler answers
//! queries from the latest snapshot and forwards all other commands as messages.

use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;

use chrono::{DateTime, Utc};

use super::pool::Ended;
use super::snapshot::SharedStatus;
use crate::config::Config;
use crate::control::{Caller, ControlCommand, ControlHandler, Refused, Reply};
use crate::problem::{Cause, Problem};
use crate::state::history::ProblemSince;
use crate::state::{StateDir, skipped};
use crate::status::HostStatus;
use crate::sys::clock::Clock;

/// Time that the main thread gets to reply.
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// A message to the main thread.
#[derive(Debug)]
pub enum Message {
    /// A run has ended.
    Ended(Ended),
    /// A container of this service may need healing.
    Fault(String),
    /// Stop; the second time, at once.
    Stop,
    /// Reload the configuration now.
    Reload,
    /// A command from the control socket.
    Control(ControlRequest),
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
pub fn handler(
    shared: Arc<SharedStatus>,
    clock: Arc<dyn Clock>,
    inbox: SyncSender<Message>,
) -> Arc<ControlHandler> {
    Arc::new(move |command, caller| match command {
        ControlCommand::Health => {
            let (since, why) = shared.health();
            if why.is_none()
                && let Some(late) = longest_overdue(&shared.read().config, clock.now())
            {
                return Reply::Health { since: late.since, why: Some(late.problem.message) };
            }
            Reply::Health { since, why }
        }
        ControlCommand::Status => {
            let config = shared.read().config;
            let status = HostStatus::read(&config, clock.now(), Some(shared.live()));
            Reply::Document(serde_json::to_string(&status.document()).unwrap_or_default() + "\n")
        }
        ControlCommand::Reload | ControlCommand::Sync(_) => {
            let (reply, answer) = sync_channel(1);
            let request = ControlRequest { command, caller, reply };
            let sent = inbox.try_send(Message::Control(request));
            let answer = sent.ok().and_then(|()| answer.recv_timeout(REPLY_TIMEOUT).ok());
            answer.unwrap_or_else(|| {
                let message = "the main thread does not answer";
                unavailable(Cause::Busy, message, "ask GET /health")
            })
        }
    })
}

/// The problem of the service that has been overdue the longest. It is not part of the snapshot,
/// which steers the watchdog: a restart would not end the process that holds the lock.
fn longest_overdue(config: &Config, now: DateTime<Utc>) -> Option<ProblemSince> {
    let state = StateDir::at(&config.state_dir);
    let overdue = config.here().filter_map(|service| {
        skipped::overdue(&state, service.name.as_str(), service.longest_wait(), now)
    });
    overdue.min_by_key(|problem| problem.since)
}

/// The reply to a command that cannot be carried out now.
pub fn unavailable(reason: Cause, message: &str, resolution: &str) -> Reply {
    Reply::Refused(Refused::Unavailable, vec![Problem::setup(reason, message, resolution)])
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::mpsc::sync_channel;
    use std::time::Duration;

    use chrono::DateTime;

    use crate::config;
    use crate::control::{Caller, ControlCommand, Reply};
    use crate::daemon::snapshot::{SharedStatus, Snapshot};
    use crate::daemon::supervisor::Supervisor;
    use crate::decide::supervisor::Pauses;
    use crate::state::{StateDir, skipped};
    use crate::sys::clock::{Clock, SystemClock};

    #[test]
    fn a_service_skipped_for_too_long_is_unhealthy_and_no_reason_to_restart() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("renew.json");
        let text =
            br#"{"state_dir": "s", "services": [{"name": "a", "compose_files": ["a.yaml"]}]}"#;
        let config = Arc::new(config::parse(text, &path).unwrap().config);
        let state = StateDir::at(&config.state_dir);
        state.prepare().unwrap();
        let clock: Arc<dyn Clock> = Arc::new(SystemClock::default());
        let (start, long_ago) = (clock.now(), DateTime::UNIX_EPOCH);
        let supervisor = Supervisor::new(Arc::clone(&clock), Pauses::default());
        let first = Snapshot::initial(&config, &path, start);
        let shared =
            Arc::new(SharedStatus::new(Arc::clone(&clock), supervisor.components(), first));
        let handler = super::handler(Arc::clone(&shared), clock, sync_channel(1).0);
        let health = || match handler(ControlCommand::Health, Caller { uid: 0 }) {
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
        skipped::clear(&state, &lock);
        assert_eq!(health(), (start, None));
        skip(start);
        assert_eq!(health(), (start, None), "for a while it is as it should be");
    }
}
