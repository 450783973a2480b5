//! The reasons why a request for a slot fails, and their wording for the operator.

use std::fmt;
use std::io::ErrorKind;

use chrono::{DateTime, TimeDelta, Utc};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::secrets::hide;
use renew_base::sys::net::http::{HttpError, Response};
use renew_base::text::sanitize::{one_line, shell_word};
use renew_core::config::way_forward;
use renew_core::state::leases::SlotEntry;

/// The time for which a holder that has not failed may keep the others waiting without an alarm.
pub const TURN_MAX: TimeDelta = TimeDelta::minutes(30);
/// Text from a server is cut to this length.
const QUOTE_CHARS_MAX: usize = 200;
/// Number of holders that a message names.
const HOLDERS_SHOWN: usize = 5;
/// The errors of connect(2) after which nothing has been sent.
const NO_CONNECTION: [ErrorKind; 3] =
    [ErrorKind::ConnectionRefused, ErrorKind::HostUnreachable, ErrorKind::NetworkUnreachable];

/// The failure of a request.
#[derive(Debug, PartialEq, Eq)]
pub enum SlotError {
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
pub enum Blocker {
    /// The holders in etcd, the oldest first. Each has its turn.
    Changing(Vec<SlotHolder>),
    /// Those of them that have had their slot for more than a turn.
    Overdue(Vec<SlotHolder>),
    /// Those of them that keep their slot after a failure.
    Failed(Vec<SlotHolder>),
    /// The answer of a FleetLock server, which need not name them.
    Quoted(String),
}

/// A holder as etcd stores it. Hosts with other versions of renew read this format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotHolder {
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
            SlotError::Full(blocker) => return blocker.problem(name, group),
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
    /// Picks the holders that explain a refusal. The others come and go, which would be news each time.
    pub fn among(holders: &[SlotHolder], now: DateTime<Utc>) -> Blocker {
        let those = |test: &dyn Fn(&SlotHolder) -> bool| {
            Some(holders.iter().filter(|it| test(it)).cloned().collect::<Vec<_>>())
                .filter(|found| !found.is_empty())
        };
        let failed = those(&|holder| holder.kept.is_some()).map(Blocker::Failed);
        let overdue = || those(&|holder| now - holder.since >= TURN_MAX).map(Blocker::Overdue);
        failed.or_else(overdue).unwrap_or_else(|| Blocker::Changing(holders.to_vec()))
    }

    fn problem(&self, name: &str, group: &str) -> Problem {
        let unlock = |holders: &[SlotHolder]| {
            let id = holders.first().map(|holder| one_line(&holder.id)).unwrap_or_default();
            format!("`renew unlock {name} --holder {}`", shell_word(id))
        };
        let (trouble, resolution) = match self {
            Blocker::Changing(holders) => (
                Trouble::Pending,
                format!("the next run asks again; only if that host is dead, run {}", unlock(holders)),
            ),
            Blocker::Quoted(_) => (
                Trouble::Pending,
                "the next run asks again; if the holder has failed, its status says how to free the slot"
                    .to_owned(),
            ),
            Blocker::Overdue(holders) => (
                Trouble::Refused,
                format!("look at that host; if it is not in a change, run {}", unlock(holders)),
            ),
            Blocker::Failed(holders) => (
                Trouble::Refused,
                format!("{}; to free the slot, run {}", way_forward(name), unlock(holders)),
            ),
        };
        let message = format!("no slot of lease group {group} is free: {self}");
        Problem::new(trouble, Cause::LeaseTaken, message, resolution).without_secrets()
    }
}

impl fmt::Display for Blocker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (lead, holders) = match self {
            Blocker::Changing(holders) => (String::new(), holders),
            Blocker::Overdue(holders) => {
                (format!("for over {} minutes one has been ", TURN_MAX.num_minutes()), holders)
            }
            Blocker::Failed(holders) => ("after a failure one is ".to_owned(), holders),
            Blocker::Quoted(why) => return f.write_str(why),
        };
        let named: Vec<String> = holders.iter().take(HOLDERS_SHOWN).map(describe).collect();
        let more = if holders.len() > named.len() { " and others" } else { "" };
        write!(f, "{lead}taken by {}{more}", named.join(", "))
    }
}

impl fmt::Display for SlotError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SlotError::Full(blocker) => blocker.fmt(f),
            SlotError::Rejected(why) | SlotError::Unreachable(why) | SlotError::Uncertain(why) => {
                f.write_str(why)
            }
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
