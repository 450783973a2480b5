//! The headers and JSON bodies that operators and hosts exchange. Certificates travel as PEM.

use std::time::Duration;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use super::pki::trust::is_name;
use crate::control::http::RequestHead;
use crate::status::UpdateStatus;
use renew_base::problem::{Cause, Problem};
use renew_core::config::SELF_LEASE;

/// The port of a host whose address names none.
pub const DEFAULT_PORT: u16 = 8766;

/// The most bases of one pack.
pub const BASES_MAX: usize = 8;

/// The longest time for which a request waits for the end of its run.
const WAIT_MAX: Duration = Duration::from_hours(1);

/// The headers that describe a pack.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PackHeaders {
    /// The commit that it completes.
    pub commit: String,
    /// The commits that the host has to have.
    pub bases: Vec<String>,
    /// Its SHA-256.
    pub sha256: String,
}

impl PackHeaders {
    /// Reads the headers. The values become arguments of git, so only ids pass.
    ///
    /// # Errors
    /// Names the header that is missing or malformed.
    pub fn parse(head: &RequestHead) -> Result<PackHeaders, &'static str> {
        let commit = head.header("renew-commit").filter(|id| is_hex(id, &[40, 64]));
        let sha256 = head.header("content-sha256").filter(|hash| is_hex(hash, &[64]));
        let bases = head.headers("renew-base");
        if bases.len() > BASES_MAX || !bases.iter().all(|id| is_hex(id, &[40, 64])) {
            return Err("Renew-Base has to be the full id of a commit, at most 8 times");
        }
        Ok(PackHeaders {
            commit: commit.ok_or("Renew-Commit has to be the full id of a commit")?.to_owned(),
            sha256: sha256.ok_or("Content-SHA256 has to be 64 lower-case hex digits")?.to_owned(),
            bases: bases.into_iter().map(str::to_owned).collect(),
        })
    }

    /// Writes the headers, each with its line end.
    pub fn lines(&self) -> String {
        let bases: String = self.bases.iter().map(|id| format!("Renew-Base: {id}\r\n")).collect();
        format!("Renew-Commit: {}\r\n{bases}Content-SHA256: {}\r\n", self.commit, self.sha256)
    }
}

/// Reads the id of the run, if the caller chose one.
///
/// # Errors
/// Says which ids are allowed.
pub fn run_id(head: &RequestHead) -> Result<Option<&str>, &'static str> {
    match head.headers("renew-run")[..] {
        [] => Ok(None),
        [id] if is_name(id) => Ok(Some(id)),
        _ => Err("Renew-Run has to be one word of at most 55 letters, digits, `.`, `_` and `-`"),
    }
}

/// Reads how long the caller waits for the end of a run (RFC 7240). By default a POST waits, and a
/// GET does not.
pub fn preferred_wait(head: &RequestHead) -> Duration {
    let mut wait = if head.method == "POST" { WAIT_MAX } else { Duration::ZERO };
    for preference in head.header("prefer").unwrap_or_default().split(',').map(str::trim) {
        if let Some(Ok(seconds)) = preference.strip_prefix("wait=").map(str::parse) {
            return Duration::from_secs(seconds).min(WAIT_MAX);
        }
        if preference == "respond-async" {
            wait = Duration::ZERO;
        }
    }
    wait
}

/// The problem of a path that a host does not serve.
pub fn no_route() -> Problem {
    Problem::setup(Cause::NotFound, "there is no such route", "see docs/push.md")
}

fn is_hex(text: &str, lengths: &[usize]) -> bool {
    lengths.contains(&text.len())
        && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

/// The body of `POST /v1/enrol`.
#[derive(Debug, Serialize, Deserialize)]
pub struct EnrolRequest {
    /// The name that the host gets.
    pub name: String,
    /// The certificate of the fleet's authority.
    pub ca_cert: String,
    /// The operator's proof.
    pub proof: String,
}

/// The body of `POST /v1/certificate`, and of its answer.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct CertificateUpdate {
    /// A new certificate for the host's key.
    pub certificate: Option<String>,
    /// The newest revocation list that the sender has.
    pub revocations: Option<String>,
    /// The names of all hosts, as the holder of the authority last gave them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hosts: Option<Vec<String>>,
}

/// The body of `POST /v1/rollback`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RollbackRequest {
    /// The service.
    pub service: String,
    /// The release; by default the one before the current.
    pub to: Option<u64>,
}

/// The body of `POST /v1/follow`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FollowRequest {
    /// The service.
    pub service: String,
}

/// A command for one service, which has a route of its name. Its body is the content of the variant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Remedy {
    /// Try again what has failed.
    Retry {
        /// The service; `renew-self` for the versions of renew that are marked bad.
        service: String,
    },
    /// Allow the changes that are refused.
    Accept {
        /// The service.
        service: String,
    },
    /// Approve the change that waits.
    Approve {
        /// The service.
        service: String,
        /// The ID of the change; by default the one that the last run has asked for.
        #[serde(default)]
        id: Option<String>,
    },
    /// Free a lease slot.
    Unlock {
        /// The service.
        service: String,
        /// The holder, if it is another host.
        holder: Option<String>,
    },
    /// Begin a pause.
    Pause {
        /// The service.
        service: String,
        /// The length, like `2h`.
        #[serde(rename = "for")]
        duration: Option<String>,
        /// The operator's note.
        reason: Option<String>,
    },
    /// End the pause.
    Resume {
        /// The service.
        service: String,
    },
}

impl Remedy {
    /// The service that it is for.
    pub fn service(&self) -> &str {
        let (Remedy::Retry { service }
        | Remedy::Accept { service }
        | Remedy::Approve { service, .. }
        | Remedy::Unlock { service, .. }
        | Remedy::Pause { service, .. }
        | Remedy::Resume { service }) = self;
        service
    }

    /// Returns true if a run of the service follows, since nobody types a sync on the host.
    pub fn has_run(&self) -> bool {
        match self {
            Remedy::Retry { service } => service != SELF_LEASE,
            Remedy::Accept { .. } | Remedy::Approve { .. } | Remedy::Resume { .. } => true,
            Remedy::Unlock { .. } | Remedy::Pause { .. } => false,
        }
    }
}

/// The answer to `GET /v1/health`.
#[derive(Debug, Serialize, Deserialize)]
pub struct HostHealth {
    /// The version of the running process.
    pub version: String,
    /// The start of that process.
    pub started: DateTime<Utc>,
    /// The commit of the newest current release.
    pub commit: Option<String>,
    /// The time since which that release has been current.
    pub since: Option<DateTime<Utc>>,
    /// The time on the host's clock.
    pub now: DateTime<Utc>,
    /// The state of self-update, unless it is unreadable.
    pub self_update: Option<UpdateStatus>,
}

/// The body of `POST /v1/update-self`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UpdateRequest {
    /// Must be true.
    pub confirm: bool,
}

/// The answer to `POST /v1/update-self`.
#[derive(Debug, Serialize, Deserialize)]
pub struct UpdateAnswer {
    /// The version that the host runs, or is about to try.
    pub version: semver::Version,
}

/// A release, without its definitions.
#[derive(Debug, Serialize, Deserialize)]
pub struct ReleaseSummary {
    /// Its number.
    pub id: u64,
    /// Its commit.
    pub commit: String,
    /// Time at which it became the current release.
    pub since: Option<DateTime<Utc>>,
}
