//! Answers what the control socket is asked: what is to be read from the board, what is to be done by
//! way of the main thread.

use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;

use chrono::{DateTime, Utc};

use super::snapshot::Board;
use super::{Daemon, Message};
use crate::config::Config;
use crate::control::{Caller, Command, Desk, Refused, Reply};
use crate::decide::scheduler::Event;
use crate::problem::{Cause, Problem};
use crate::state::history::ProblemSince;
use crate::state::{StateDir, skipped};
use crate::status::HostStatus;
use crate::sys::clock::Clock;

/// How long the main thread may take to answer.
const PATIENCE: Duration = Duration::from_secs(5);

/// What the main thread is asked to do.
#[derive(Debug)]
pub struct Request {
    /// What.
    pub command: Command,
    /// By whom.
    pub caller: Caller,
    /// Where the answer goes.
    pub reply: SyncSender<Reply>,
}

/// A desk that reads from `board` and sends everything else to the main thread.
pub fn open(board: Arc<Board>, clock: Arc<dyn Clock>, inbox: SyncSender<Message>) -> Arc<Desk> {
    Arc::new(move |command, caller| match command {
        Command::Health => {
            let (since, why) = board.health();
            if why.is_none()
                && let Some(late) = longest_overdue(&board.read().config, clock.now())
            {
                return Reply::Health { since: late.since, why: Some(late.told.message) };
            }
            Reply::Health { since, why }
        }
        Command::Status => {
            let config = board.read().config;
            let seen = HostStatus::look(&config, clock.now(), Some(board.live()));
            let mut text = serde_json::to_string(&seen.document()).unwrap_or_default();
            text.push('\n');
            Reply::Document(text)
        }
        Command::Reload | Command::Sync(_) => {
            let (reply, answer) = sync_channel(1);
            let request = Request { command, caller, reply };
            let sent = inbox.try_send(Message::Asked(request));
            let answer = sent.ok().and_then(|()| answer.recv_timeout(PATIENCE).ok());
            answer.unwrap_or_else(|| {
                let message = "the main thread does not answer";
                unavailable(Cause::Busy, message, "ask GET /health")
            })
        }
    })
}

/// Of the services that have been skipped for too long, the first. It is kept off the board, which the
/// watchdog goes by: a restart would not end the process that is in the way.
fn longest_overdue(config: &Config, now: DateTime<Utc>) -> Option<ProblemSince> {
    let state = StateDir::at(&config.state_dir);
    let overdue = config.here().filter_map(|service| {
        skipped::overdue(&state, service.name.as_str(), service.longest_wait(), now)
    });
    overdue.min_by_key(|complaint| complaint.since)
}

fn unavailable(reason: Cause, message: &str, resolution: &str) -> Reply {
    Reply::Refused(Refused::Unavailable, vec![Problem::setup(reason, message, resolution)])
}

impl Daemon<'_> {
    /// Does what the control socket was asked, and answers.
    pub(super) fn obey(&mut self, request: Request) {
        let Request { command, caller, reply } = request;
        let answer = match command {
            _ if self.stopping.is_some() => {
                unavailable(Cause::Stopping, "renew is stopping", "ask the next one")
            }
            Command::Sync(service) => self.wanted(service, caller),
            Command::Reload => {
                log::info!("the configuration is to be loaded, asked by uid {}", caller.uid);
                match self.reload() {
                    Ok(()) => Reply::Loaded { services: self.config.here().count() },
                    Err(problems) => Reply::Refused(Refused::Invalid, problems),
                }
            }
            Command::Health | Command::Status => {
                unavailable(Cause::Busy, "read it from the board", "")
            }
        };
        // Who has the answer finds what it says on the board.
        self.show();
        // Whoever asked may have gone.
        let _ = reply.send(answer);
    }

    fn wanted(&mut self, service: String, caller: Caller) -> Reply {
        if let Err(problem) = self.config.service_here(&service) {
            return Reply::Refused(Refused::Unknown, vec![problem]);
        }
        let run = self.books.wanted(&service);
        log::info!("{service}: run {run} is wanted, asked by uid {}", caller.uid);
        self.on(Event::Wanted(service.clone()));
        Reply::Accepted { service, run }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::mpsc::sync_channel;
    use std::time::Duration;

    use chrono::DateTime;

    use crate::config;
    use crate::control::{Caller, Command, Reply};
    use crate::daemon::snapshot::{Board, Snapshot};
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
        let first = Snapshot::of_a_start(&config, &path, start);
        let board = Arc::new(Board::new(Arc::clone(&clock), supervisor.components(), first));
        let desk = super::open(Arc::clone(&board), clock, sync_channel(1).0);
        let health = || match desk(Command::Health, Caller { uid: 0 }) {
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
        assert!(!board.all_stuck(), "the watchdog is told that we live");
        skipped::clear(&state, &lock);
        assert_eq!(health(), (start, None));
        skip(start);
        assert_eq!(health(), (start, None), "for a while it is as it should be");
    }
}
