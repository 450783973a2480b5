//! One line of `events.jsonl`. A public format, which changes only by addition.

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use crate::config::NotifyOn;
use crate::decide::named::named_enum;
use crate::decide::outcome::Outcome;
use crate::state::StoredKey;
use crate::state::history::HistoryEntry;

/// An event as it is stored, served and sent. Free of secrets.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct EventLine {
    /// Its number in the stream of this state directory, from 1. Must stay the first field: the
    /// event log recognises its files by it.
    pub seq: u64,
    /// The time at which it was published.
    pub ts: DateTime<Utc>,
    /// Its severity.
    pub level: EventLevel,
    /// Its type.
    pub event: StoredKey<EventName>,
    /// The stable key of its cause, or else the same as `event`.
    pub reason: String,
    /// Its description.
    pub msg: String,
    /// The id of the run, if it came from one.
    pub run: Option<String>,
    /// The name of this host.
    pub host: String,
    /// The instance on that host, unless it is the default one. The lines of a problem keep that of
    /// its first, so that its alert ends under the identity that it began with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance: Option<String>,
    /// The service; `None` if it is about the host.
    pub service: Option<String>,
    /// Advice for the operator.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub resolution: String,
    /// The beginning of the problem that it reports or ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<DateTime<Utc>>,
    /// The reason of the problem that it ends or replaces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closes: Option<String>,
    /// The values of `notify[].on` under which that problem was reported.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub opened_as: Vec<String>,
    /// The result of the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub result: Option<StoredKey<Outcome>>,
    /// The target commit of the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// The user id of the operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uid: Option<u32>,
    /// The actions of the run, as in the history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change: Option<HistoryEntry>,
}

impl EventLine {
    /// Returns true if the line has this type.
    pub fn is(&self, name: EventName) -> bool {
        self.event == StoredKey::Known(name)
    }

    /// The values of `notify[].on` that select this line.
    pub fn topics(&self) -> &'static [NotifyOn] {
        match self.event {
            StoredKey::Known(name) => name.topics(),
            StoredKey::Unknown(_) => &[],
        }
    }
}

/// The severity of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EventLevel {
    /// Nothing is wrong.
    Info,
    /// Something needs attention, and nothing was harmed.
    Warn,
    /// Something failed.
    Error,
}

named_enum! {
    /// The type of a line.
    pub enum EventName {
        /// A change was applied.
        Changed = "changed",
        /// A failure began or changed.
        Failed = "failed",
        /// A change failed, was rolled back and is quarantined.
        RolledBack = "rolled_back",
        /// The target is one that failed earlier.
        Quarantined = "quarantined",
        /// A change would not be safe.
        Refused = "refused",
        /// A change is pending on purpose.
        Deferred = "deferred",
        /// A problem ended.
        Recovered = "recovered",
        /// The repository or a tag has not been followed for a long time.
        Stale = "stale",
        /// There is too little space for a pull.
        DiskLow = "disk_low",
        /// The configuration file does not load.
        ConfigRejected = "config_rejected",
        /// A run acted, and ended with the problem that is already known.
        Attempted = "attempted",
        /// A requested run ended.
        RunEnded = "run_ended",
        /// An operator gave a command.
        Operator = "operator",
        /// A notice was given up.
        NoticeFailed = "notice_failed",
        /// Any other fact.
        Note = "note",
    }
}

impl EventName {
    /// The values of `notify[].on` that select it. `failed` selects every kind of failure.
    pub fn topics(self) -> &'static [NotifyOn] {
        match self {
            Self::Changed => &[NotifyOn::Changed],
            Self::Failed => &[NotifyOn::Failed],
            Self::RolledBack => &[NotifyOn::RolledBack, NotifyOn::Quarantined, NotifyOn::Failed],
            Self::Quarantined => &[NotifyOn::Quarantined, NotifyOn::Failed],
            Self::Refused => &[NotifyOn::Refused],
            Self::Deferred => &[NotifyOn::Deferred],
            Self::Recovered => &[NotifyOn::Recovered],
            Self::Stale => &[NotifyOn::Stale],
            Self::DiskLow => &[NotifyOn::DiskLow, NotifyOn::Failed],
            Self::ConfigRejected => &[NotifyOn::ConfigRejected],
            Self::Attempted | Self::RunEnded | Self::Operator | Self::NoticeFailed | Self::Note => {
                &[]
            }
        }
    }

    /// Its severity.
    pub fn level(self) -> EventLevel {
        match self {
            Self::Failed
            | Self::RolledBack
            | Self::Quarantined
            | Self::DiskLow
            | Self::ConfigRejected => EventLevel::Error,
            Self::Refused | Self::Stale | Self::Attempted | Self::NoticeFailed => EventLevel::Warn,
            Self::Changed
            | Self::Deferred
            | Self::Recovered
            | Self::RunEnded
            | Self::Operator
            | Self::Note => EventLevel::Info,
        }
    }
}
