//! The events that can be published. Plain values.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};

use super::condition::LastingProblem;
use super::line::EventName;
use super::title::{Deed, Serving};
use crate::decide::outcome::Outcome;
use crate::decide::plan::ServiceKey;
use crate::decide::version::VersionChange;
use crate::state::ServiceLock;
use crate::state::history::{HistoryEntry, RunStatus, Sighting, StoredProblem, UncheckedImage};
use crate::state::record::approvals::ApprovalRequest;
use renew_base::problem::Problem;

/// The action of an operator who pauses a service.
pub const PAUSE: &str = "pause";
/// That of one who starts a job.
pub const JOB: &str = "job";

/// Something that happened. Publish it every time: the stream drops repetitions.
#[derive(Debug, Clone, Copy)]
pub enum Event<'a> {
    /// A run of a service has ended.
    Run(&'a RunEvent<'a>),
    /// A pass has fetched and found these problems, which belong to no single service.
    Pass(&'a [Problem]),
    /// A pass could not begin its runs, so it says nothing about other problems.
    PassFailed(&'a Problem),
    /// The remote stays out of reach, with this problem. People hear of it now if they have not yet.
    StillUnreachable(&'a Problem),
    /// The configuration file was read, with these errors.
    Config(&'a [Problem]),
    /// A run that somebody asked for has ended. Written even if it had nothing to do.
    RunEnded {
        /// The service.
        service: &'a str,
        /// The result.
        result: Outcome,
    },
    /// An operator gave a command.
    Operator {
        /// The verb, such as `pause`.
        action: &'a str,
        /// The service, unless the command is for the host.
        service: Option<&'a str>,
        /// The user id of the caller.
        uid: u32,
        /// The arguments in words; may be empty.
        detail: &'a str,
    },
    /// An operator without a user on this host gave a command: by `renew push`, or on a page.
    NamedOperator {
        /// The verb, such as `push`.
        action: &'a str,
        /// The service, unless the command is for the host.
        service: Option<&'a str>,
        /// The name in the caller's certificate, or of the login.
        name: &'a str,
        /// The arguments in words.
        detail: &'a str,
    },
    /// `renew leave` has given this service back, so no run will end its problems.
    GivenBack(&'a str),
    /// A fact for the record, which causes no notice.
    Note {
        /// Its stable key.
        reason: &'a str,
        /// The service, unless it is about the host.
        service: Option<&'a str>,
        /// The fact in words.
        message: &'a str,
    },
    /// A change of renew itself or of its working tree, which is notified as `changed`.
    Announcement {
        /// Its stable key.
        reason: &'a str,
        /// The change in words.
        message: &'a str,
    },
    /// An old version has failed in a rollback, and the run goes on. People must not wait for its end.
    RollbackFailed {
        /// The service.
        service: &'a str,
        /// The failure, and what to do.
        problem: &'a Problem,
    },
    /// The state of a part of renew that works outside of runs.
    Component {
        /// Its name.
        name: &'a str,
        /// Its problem; `None` if it works.
        problem: Option<&'a Problem>,
    },
    /// The delivery of a notice has ended.
    Delivery {
        /// The position of the receiver in `notify`.
        receiver: usize,
        /// The reason why the notice was given up; `None` if it arrived.
        failure: Option<&'a str>,
    },
}

/// The end of one run.
#[derive(Debug, Clone)]
pub struct RunEvent<'a> {
    /// The service.
    pub service: &'a str,
    /// The result.
    pub result: Outcome,
    /// The target commit; empty if the run did not get that far.
    pub commit: &'a str,
    /// The problem that the service has now.
    pub problem: Option<LastingProblem>,
    /// The images whose tags cannot be checked; `None` if the run did not try.
    pub unchecked: Option<&'a [UncheckedImage]>,
    /// The actions of the run, if it had any.
    pub change: Option<&'a HistoryEntry>,
    /// The rest of what the history keeps; `None` if the run ended without its service's lock.
    pub details: Option<&'a RunDetails<'a>>,
}

/// The findings of a run that had the lock of its service.
#[derive(Debug)]
pub struct RunDetails<'a> {
    /// The lock, which the history needs to be written.
    pub lock: &'a ServiceLock,
    /// The order from a page that the run follows, as in `retry, asked by ann`.
    pub order: Option<&'a str>,
    /// The lasting result, with the pending changes.
    pub status: RunStatus,
    /// The current release and the build times of its images, if the run acted or adopted.
    pub release: Option<(u64, BTreeMap<String, DateTime<Utc>>)>,
    /// The compose services whose profile is off, and the warnings about mounts of renew's own
    /// folders; `None` if the run ended before it observed.
    pub remarks: Option<(&'a BTreeSet<ServiceKey>, &'a [String])>,
    /// The containers that the run left, if it had an error or no verdict.
    pub seen: Option<Sighting>,
    /// The warnings about its stacks that hold from run to run.
    pub warnings: Vec<StoredProblem>,
    /// The one among them that people have to hear of, if it is new.
    pub new_warning: Option<StoredProblem>,
    /// What its verification has left out, in words.
    pub unverified: Vec<String>,
    /// What it has found wrong with sites and written files, and has not failed for.
    pub change_warnings: Vec<String>,
    /// True if its lost site has not answered, and is no longer named or checked.
    pub has_dropped_site: bool,
    /// The last time at which a lost site of it has answered again.
    pub site_recovered_at: Option<DateTime<Utc>>,
    /// What runs, in a sentence, if it had an error or no verdict.
    pub runs_now: Option<String>,
    /// The same in a word.
    pub serving: Option<Serving>,
    /// The gist of its actions, if it had any.
    pub deed: Option<Deed>,
    /// The compose services that are to have a container.
    pub deployed: BTreeSet<String>,
    /// The versions of the images of the release, by id, if the run acted or adopted.
    pub versions: BTreeMap<String, VersionChange>,
    /// The change that waits for approval.
    pub approval: Option<ApprovalRequest>,
    pub asides: Vec<Aside>,
    /// An entry without actions, for the last output of containers that fail although the run did nothing.
    pub output: Option<HistoryEntry>,
}

/// Something that has happened to a wait which goes on. Only one run finds it.
#[derive(Debug, Clone)]
pub struct Aside {
    pub reason: String,
    /// Free of secrets, as is the advice.
    pub message: String,
    pub advice: Vec<(Remedy, String)>,
    /// The event that says the same, if the run has one.
    pub told_by: Option<EventName>,
}

/// The command that a piece of advice is about. A line names each once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Remedy {
    Approve,
    Accept,
    Plan,
    Compose,
}

impl<'a> RunEvent<'a> {
    /// A run that `problem` ended before it did anything.
    pub fn stopped(service: &'a str, result: Outcome, problem: &Problem) -> RunEvent<'a> {
        let problem = Some(LastingProblem::of(problem, result));
        RunEvent {
            service,
            result,
            commit: "",
            problem,
            unchecked: None,
            change: None,
            details: None,
        }
    }
}
