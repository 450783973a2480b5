//! The reasons why a request for a slot fails, and their wording for the operator.

use std::fmt;
use std::io::ErrorKind;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::problem::{Cause, Problem, Trouble};
use crate::secrets::hide;
use crate::state::leases::SlotEntry;
use crate::sys::http::{HttpError, Response};
use crate::text::sanitize::{one_line, shell_word};

/// Text from a server is cut to this length.
const QUOTE_CHARS_MAX: usize = 200;
/// Number of holders that a message names.
const HOLDERS_SHOWN: usize = 5;
/// The errors of connect(2) after which nothing has been sent.
const NO_CONNECTION: [ErrorKind; 3] =
    [ErrorKind::ConnectionRefused, ErrorKind::HostUnreachable, ErrorKind::NetworkUnreachable];

/// The failure of a request.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum SlotError {
    /// All slots are taken, and none by this holder.
    Full(Blocker),
    /// The address, the group or a certificate is wrong. The request had no effect.
    Rejected(String),
    /// The server cannot be asked. The request had no effect.
    Unreachable(String),
    /// There is no clear answer, and the request may have had its effect.
    Uncertain(String),
}

/// The knowledge about the hosts that have the slots.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Blocker {
    /// The holders in etcd, the oldest first.
    Known(Vec<SlotHolder>),
    /// The answer of a FleetLock server, which need not name them.
    Quoted(String),
}

/// A holder as etcd stores it. Hosts with other versions of renew read this format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SlotHolder {
    pub id: String,
    pub host: String,
    pub since: DateTime<Utc>,
    /// The failure because of which it keeps its slot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept: Option<String>,
}

impl SlotError {
    /// Classifies an answer that is neither a yes nor "full".
    pub fn from_answer(answer: &Response) -> SlotError {
        match answer.head.status {
            status @ 300..=399 => {
                SlotError::Rejected(format!("status {status}, a redirect, which is not followed"))
            }
            400 | 401 | 403..=405 => SlotError::Rejected(quote(answer)),
            _ => SlotError::Uncertain(quote(answer)),
        }
    }

    /// Words the failure for the service `name`.
    pub fn problem(&self, name: &str, entry: &SlotEntry) -> Problem {
        let SlotEntry { server, group, .. } = entry;
        let (cause, message, resolution) = match self {
            SlotError::Full(blocker) => (
                Cause::LeaseTaken,
                format!("no slot of lease group {group} is free: {self}"),
                blocker.resolution(name),
            ),
            SlotError::Rejected(_) => (
                Cause::LeaseMisconfigured,
                format!("cannot use lease group {group} at {server}: {self}"),
                "check lease.url, lease.group and the certificates against the server".to_owned(),
            ),
            SlotError::Unreachable(_) | SlotError::Uncertain(_) => (
                Cause::LeaseUnreachable,
                format!("cannot ask {server} about lease group {group}: {self}"),
                "check the lease server; the next run asks again".to_owned(),
            ),
        };
        Problem::new(Trouble::Refused, cause, message, resolution).without_secrets()
    }
}

impl Blocker {
    fn resolution(&self, name: &str) -> String {
        let oldest = match self {
            Blocker::Known(holders) => holders.first(),
            Blocker::Quoted(_) => None,
        };
        let command = match oldest {
            Some(holder) => {
                format!("`renew unlock {name} --holder {}`", shell_word(one_line(&holder.id)))
            }
            None => format!("`renew unlock {name}` on the host whose `renew status` shows it"),
        };
        format!("wait, or push a fix if the change failed there; to free the slot, run {command}")
    }
}

impl fmt::Display for SlotError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SlotError::Full(Blocker::Known(holders)) => {
                let named: Vec<String> = holders.iter().take(HOLDERS_SHOWN).map(describe).collect();
                let more = if holders.len() > named.len() { " and others" } else { "" };
                write!(f, "held by {}{more}", named.join(", "))
            }
            SlotError::Full(Blocker::Quoted(why))
            | SlotError::Rejected(why)
            | SlotError::Unreachable(why)
            | SlotError::Uncertain(why) => f.write_str(why),
        }
    }
}

impl From<HttpError> for SlotError {
    fn from(error: HttpError) -> SlotError {
        let why = error.to_string();
        match error {
            HttpError::Tls(_) => SlotError::Rejected(why),
            HttpError::HostNotFound => SlotError::Unreachable(why),
            HttpError::Io(cause) if NO_CONNECTION.contains(&cause.kind()) => {
                SlotError::Unreachable(why)
            }
            HttpError::Io(_)
            | HttpError::Timeout(_)
            | HttpError::TooLarge(_)
            | HttpError::Cancelled
            | HttpError::Protocol(_) => SlotError::Uncertain(why),
        }
    }
}

/// Quotes an answer: `kind` and `value` of FleetLock, `message` of etcd, or else its first line.
pub(super) fn quote(answer: &Response) -> String {
    let body = String::from_utf8_lossy(&answer.body);
    let json: Value = serde_json::from_str(&body).unwrap_or_default();
    let mut parts: Vec<&str> =
        ["kind", "value", "message"].iter().filter_map(|key| json[key].as_str()).collect();
    if parts.is_empty() {
        parts.extend(body.lines().next());
    }
    let status = format!("status {}", answer.head.status);
    parts.insert(0, &status);
    excerpt(&parts.join(": "))
}

fn describe(holder: &SlotHolder) -> String {
    let since = holder.since.format("%Y-%m-%d %H:%M:%S UTC");
    let kept = holder.kept.as_deref().map(|why| format!(" because {}", excerpt(why)));
    let (host, id) = (excerpt(&holder.host), excerpt(&holder.id));
    format!("{host} (id {id}) since {since}{}", kept.unwrap_or_default())
}

/// Makes foreign text safe to print. Secrets are hidden first, since a cut one is not recognised.
fn excerpt(text: &str) -> String {
    one_line(&hide(text)).chars().take(QUOTE_CHARS_MAX).collect()
}
