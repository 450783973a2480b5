//! The table of all kinds of condition, in the order in which views show them.

use super::circumstances::Circumstances;
use super::{of_containers, of_host, of_runs, of_stacks};
use crate::status::condition_words::ConditionWords;
use crate::status::service::ServiceStatus;
use Finder::{Host, Parts, Service, Stored};
use renew_core::decide::next_command::NextCommand;

/// How soon a person should look.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Urgency {
    /// Some state cannot be read, so anything may be wrong.
    Unknown,
    /// It needs a human.
    Urgent,
    /// The same, while a good version is known to run.
    CanWait,
    /// Nothing is broken, but a change waits for a person's word.
    Decision,
    /// It raises no alarm, and the answers of the services show it. But not all is well.
    Shown,
    /// It works, and is worth knowing.
    Warning,
    /// A person wants it so, and it ends by itself.
    Intended,
}

/// The source of the conditions of one kind.
#[derive(Clone, Copy)]
pub(super) enum Finder {
    /// They are read as they are, beside the status.
    Stored,
    Host(fn(&Circumstances<'_>) -> Vec<ConditionWords>),
    /// A service has at most one.
    Service(fn(&ServiceStatus, &Circumstances<'_>) -> Option<ConditionWords>),
    /// A service may have one for each of its parts.
    Parts(fn(&ServiceStatus, &Circumstances<'_>) -> Vec<ConditionWords>),
}

pub(super) struct Row {
    pub kind: Kind,
    pub urgency: Urgency,
    pub finder: Finder,
    pub next_command: Option<NextCommand>,
}

/// Declares [`Kind`] and [`TABLE`] from rows of a kind, its urgency, its finder and perhaps its next command.
macro_rules! kinds {
    ($($kind:ident: $urgency:ident, $finder:expr $(, $next_command:ident)?;)+) => {
        /// The kind of a condition. The public `reason` can be finer, such as the cause of a failure.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Kind { $($kind,)+ }

        pub(super) const TABLE: &[Row] = &[$(Row {
            kind: Kind::$kind,
            urgency: Urgency::$urgency,
            finder: $finder,
            next_command: [$(Some(NextCommand::$next_command),)? None][0],
        },)+];
    };
}

kinds! {
    Unreadable: Unknown, Host(of_host::unreadable);
    NotRunning: Urgent, Stored;
    TimeZone: Urgent, Stored;
    Daemon: Urgent, Host(of_host::daemon);
    Disk: Urgent, Stored;
    DiskLow: Urgent, Stored;
    Pass: Urgent, Stored;
    SelfUpdate: Urgent, Stored;
    KeptSlot: Urgent, Stored;
    Removed: Urgent, Stored;
    Risk: Warning, Stored;
    Delivery: Warning, Stored;
    Download: Warning, Stored;
    OpenSlot: Warning, Stored;

    Overdue: Urgent, Service(of_runs::overdue);
    Held: Urgent, Service(of_runs::held), Follow;
    Ordered: Urgent, Service(of_runs::ordered);
    Paused: Urgent, Service(of_runs::paused), Resume;
    PausedForATime: Intended, Service(of_runs::paused_for_a_time), Resume;
    Quarantined: Urgent, Service(of_runs::quarantined), Retry;
    Failed: Urgent, Service(of_runs::failed);
    LostSite: Urgent, Service(of_runs::lost_site);
    Gate: Urgent, Service(of_runs::gate);
    Refused: Urgent, Service(of_runs::refused), Accept;
    Accepted: Urgent, Service(of_runs::accepted);
    Approval: Decision, Service(of_runs::approval), Approve;
    Build: Shown, Service(of_runs::build);
    Unasked: Urgent, Parts(of_stacks::unasked);
    MadeOtherwise: Urgent, Parts(of_stacks::made_otherwise);
    Job: Urgent, Parts(of_stacks::failing_jobs);
    Remark: Warning, Parts(of_stacks::remarks);
    RerunFailed: Warning, Parts(of_containers::failed_reruns);

    SharedTag: Warning, Stored;
    Unmanaged: Warning, Stored;
    SilentDaemon: Urgent, Stored;

    Leftover: Warning, Parts(of_stacks::leftovers);
    Down: Urgent, Parts(of_containers::down);
    Stopped: Warning, Parts(of_containers::stopped);
    StoppedOnPurpose: Warning, Parts(of_containers::stopped_on_purpose);
    StopOverdue: Urgent, Service(of_containers::overdue_stops);
    BackupOverdue: Urgent, Parts(of_containers::overdue_backups);
    StaysUnhealthy: Urgent, Service(of_containers::stays_unhealthy);
    WasUnhealthy: Warning, Service(of_containers::was_unhealthy);
    BadHealth: Shown, Service(of_containers::bad_health);
    UnknownHealth: Shown, Service(of_containers::unknown_health);

    NoEngine: Urgent, Host(of_host::no_engine);
    SilentEngine: Warning, Host(of_host::silent_engine);
    StuckCommit: Shown, Host(of_host::stuck_commit);
}

impl Row {
    pub fn is_of_services(&self) -> bool {
        matches!(self.finder, Service(_) | Parts(_))
    }

    /// Finds its conditions in one service.
    pub fn find_in(&self, service: &ServiceStatus, at: &Circumstances<'_>) -> Vec<ConditionWords> {
        match self.finder {
            Service(find) => Vec::from_iter(find(service, at)),
            Parts(find) => find(service, at),
            Stored | Host(_) => Vec::new(),
        }
    }
}
