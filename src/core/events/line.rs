//! One line of `events.jsonl`. A public format, which changes only by addition.

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use crate::config::{Config, NotifyOn};
use crate::decide::named::named_enum;
use crate::decide::outcome::Outcome;
use crate::state::StoredKey;
use crate::state::history::{ContainerEvidence, HistoryEntry};
use renew_base::problem::Cause;
use renew_base::secrets::hide;

/// An event as it is stored, served and sent. Free of secrets.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct EventLine {
    /// Its number, rising by one across restarts and rotation. It stays the first key, by which renew
    /// recognises its files.
    pub seq: u64,
    /// The time in UTC. Sort by `seq`, since a clock can be set back.
    pub ts: DateTime<Utc>,
    /// `info`, `warn` or `error`.
    pub level: EventLevel,
    /// Its [type](reference/reasons.md#event-types).
    pub event: StoredKey<EventName>,
    /// The stable key of its cause, or else the same as `event`.
    pub reason: String,
    /// Its description, with secrets hidden.
    pub msg: String,
    /// What happened in a few words, if `event` says too little. It follows the name of the service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
    /// The id of the run, if it came from one. The runs of one `renew sync` share an id.
    pub run: Option<String>,
    /// The name of this host.
    pub host: String,
    /// The instance on that host, unless it is the default one. The lines of a problem keep that of
    /// its first, so that its alert ends under the identity that it began with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance: Option<String>,
    /// The service; `None` if it is about the host.
    pub service: Option<String>,
    /// The [page](web.md) of that service or of the host, if `web.url` is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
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
    /// The operator: the caller on the control socket, or the user who typed the command or its `sudo`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uid: Option<u32>,
    /// For a problem of a service: a sentence on what runs now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub runs_now: Option<String>,
    /// True if it only gives the failure that it `closes` another name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub same_failure: bool,
    /// `programs` if it opens or ends a single missed poll, of which people get no notice.
    #[serde(default, skip_serializing_if = "Audience::is_all")]
    pub audience: Audience,
    /// The actions of the run, as in the history. It has none if it only quotes a container that fails.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change: Option<HistoryEntry>,
    /// The last output of the [job](jobs.md) that needs a human.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output: Option<ContainerEvidence>,
}

impl EventLine {
    /// A line about the host, which has no number yet.
    pub fn new(
        name: EventName,
        message: &str,
        config: &Config,
        host: &str,
        now: DateTime<Utc>,
    ) -> EventLine {
        EventLine {
            seq: 0,
            ts: now,
            level: name.level(),
            event: StoredKey::Known(name),
            reason: name.to_string(),
            msg: hide(message),
            title: None,
            run: None,
            host: host.to_owned(),
            instance: config.instance.clone(),
            service: None,
            url: config.page_of(None),
            resolution: String::new(),
            since: None,
            closes: None,
            opened_as: Vec::new(),
            result: None,
            commit: None,
            uid: None,
            runs_now: None,
            same_failure: false,
            audience: Audience::All,
            change: None,
            output: None,
        }
    }

    /// Returns true if the line has this type.
    pub fn is(&self, name: EventName) -> bool {
        self.event == StoredKey::Known(name)
    }

    /// Returns true if the line is a request for approval.
    pub fn asks_approval(&self) -> bool {
        self.reason == Cause::NeedsApproval.key()
    }

    /// The reason. One is named after a setting that a user of `verify.sites` may not have, and is put in words.
    pub fn reason_for_people(&self) -> String {
        let is_silence = self.reason == Cause::LocalUrl.key();
        if is_silence { "a site or URL does not answer".to_owned() } else { self.reason.clone() }
    }

    /// The values of `notify[].on` that select this line.
    pub fn topics(&self) -> &'static [NotifyOn] {
        match self.event {
            StoredKey::Known(name) => name.topics(),
            StoredKey::Unknown(_) => &[],
        }
    }
}

/// The kind of receivers that a line is for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Audience {
    /// Both kinds.
    #[default]
    All,
    /// Those that a program reads.
    Programs,
    /// Those that a person reads. Such a line repeats one for programs, and is not stored.
    People,
}

impl Audience {
    fn is_all(&self) -> bool {
        *self == Audience::All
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
        /// A run deployed or healed something.
        Changed = "changed",
        /// A failure began or changed, or a change is left running without a verdict (reason `unverified`);
        /// a failed fetch or a dead engine is one event of the host, not one per service.
        Failed = "failed",
        /// A change failed, the previous release runs again, and the target is quarantined.
        RolledBack = "rolled_back",
        /// The target is one that failed earlier; not written right after its `rolled_back`.
        Quarantined = "quarantined",
        /// A change would not be safe now; the wait for a lease is one event, whoever holds it.
        Refused = "refused",
        /// A change is pending on purpose: a window, or `"mode": "observe"` (reason `observed`).
        Deferred = "deferred",
        /// One of these problems ended, or its service left the configuration.
        Recovered = "recovered",
        /// For an hour, the repository could not be fetched or its commit was refused; or a tag of a
        /// service could not be checked (reason `image_unknown`). Also a tag that moves too often for
        /// `image_min_age` (reason `image_too_new`).
        Stale = "stale",
        /// A disk has less free than `disk_floor`, a pull would go below that, or docker's disk is full.
        DiskLow = "disk_low",
        /// `renew.json` does not load; the message leaves out quoted values.
        ConfigRejected = "config_rejected",
        /// A run acted, and ended with the failure that is already known.
        Attempted = "attempted",
        /// A run that was requested on the control socket ended; `run` is the id from the answer.
        RunEnded = "run_ended",
        /// A command; `reason` is its verb, such as `pause` or `push`. For [`renew push`](push.md) and a [button](web.md#buttons), `msg`
        /// names the operator and there is no `uid`.
        Operator = "operator",
        /// A notice was given up.
        NoticeFailed = "notice_failed",
        /// Anything else, by `reason`: `daemon_started`, `daemon_stopped`, `config_loaded`,
        /// `update_switched`, `update_restart`, `enrolled`, `push_refused`, `snapshot_deleted` and others.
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
