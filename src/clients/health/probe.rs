//! The results of probes, and their messages.

use std::time::Duration;
use std::{fmt, io};

use super::own::Own;
use renew_base::sys::net::dns::NameError;
use renew_base::sys::net::http::{Head, HttpError};
use renew_core::decide::gate::{Peer, PeerAnswer};

/// The results for all peers, in the order in which they are listed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Peers {
    /// The peers that were probed.
    pub probes: Vec<Probe>,
    /// The entries that were skipped because they are this host.
    pub own: Vec<Own>,
}

impl Peers {
    /// Counts the healthy peers.
    pub fn healthy(&self) -> usize {
        self.probes.iter().filter(|probe| matches!(probe.verdict, ProbeResult::Healthy(_))).count()
    }
}

/// One request to one health URL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Probe {
    /// The URL, without secrets.
    pub url: String,
    /// The result.
    pub verdict: ProbeResult,
    /// The duration of the probe.
    pub elapsed: Duration,
}

/// The result of a probe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProbeResult {
    /// An answer with this 2xx status, in time.
    Healthy(u16),
    /// Anything else.
    Unhealthy(ProbeFailure),
}

/// The reason why a probe failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProbeFailure {
    /// No answer within this time.
    Timeout(Duration),
    /// Nobody listens there.
    Refused,
    /// An answer with this status, neither 2xx nor 3xx.
    Status(u16),
    /// An answer with this 3xx status; redirects are not followed.
    Redirect(u16),
    /// TLS failed.
    Tls(String),
    /// The name has no address.
    Name(NameError),
    /// The connection could not be made, or broke before there was an answer.
    Broken(String),
    /// The answer is not HTTP.
    NotHttp(String),
    /// It might be this host itself, whose own addresses could not be read.
    PerhapsOwn(String),
}

impl ProbeResult {
    /// Classifies the answer to a request that had `left` of its probe's `limit`.
    pub(super) fn from_answer(
        answer: Result<Head, HttpError>,
        left: Duration,
        limit: Duration,
    ) -> ProbeResult {
        let why = match answer {
            Ok(head) if head.ok() => return ProbeResult::Healthy(head.status),
            Ok(head) if (300..400).contains(&head.status) => ProbeFailure::Redirect(head.status),
            Ok(head) => ProbeFailure::Status(head.status),
            // A connection has a limit of its own.
            Err(HttpError::Timeout(spent)) if spent < left => ProbeFailure::Timeout(spent),
            Err(HttpError::Timeout(_)) => ProbeFailure::Timeout(limit),
            Err(HttpError::Io(cause)) => match cause.kind() {
                io::ErrorKind::ConnectionRefused => ProbeFailure::Refused,
                io::ErrorKind::TimedOut | io::ErrorKind::WouldBlock => ProbeFailure::Timeout(limit),
                _ => ProbeFailure::Broken(cause.to_string()),
            },
            Err(HttpError::HostNotFound) => {
                ProbeFailure::Name(NameError::Unknown("no address".to_owned()))
            }
            Err(HttpError::Tls(why)) => ProbeFailure::Tls(why),
            Err(HttpError::Protocol(why)) => ProbeFailure::NotHttp(why),
            Err(cause @ (HttpError::TooLarge(_) | HttpError::Cancelled)) => {
                ProbeFailure::Broken(cause.to_string())
            }
        };
        ProbeResult::Unhealthy(why)
    }
}

impl fmt::Display for ProbeFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ProbeFailure::Timeout(limit) => write!(f, "no answer within {} s", limit.as_secs_f64()),
            ProbeFailure::Refused => write!(f, "connection refused"),
            ProbeFailure::Status(status) => write!(f, "status {status}"),
            ProbeFailure::Redirect(status) => {
                write!(f, "status {status}, and redirects are not followed")
            }
            ProbeFailure::Tls(why) => write!(f, "TLS: {why}"),
            ProbeFailure::Name(cause) => write!(f, "{cause}"),
            ProbeFailure::Broken(why) => write!(f, "the connection failed: {why}"),
            ProbeFailure::NotHttp(why) => write!(f, "the answer is not HTTP: {why}"),
            ProbeFailure::PerhapsOwn(why) => {
                write!(f, "not asked: it might be this host, whose addresses are unknown: {why}")
            }
        }
    }
}

impl fmt::Display for Probe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let url = &self.url;
        match &self.verdict {
            ProbeResult::Healthy(status) => write!(f, "{url}: healthy, status {status}")?,
            ProbeResult::Unhealthy(why) => write!(f, "{url}: {why}")?,
        }
        write!(f, " ({} ms)", self.elapsed.as_millis())
    }
}

/// Reduces a probe to the facts that the gate needs.
impl From<&Probe> for Peer {
    fn from(probe: &Probe) -> Peer {
        let answer = match &probe.verdict {
            ProbeResult::Healthy(_) => PeerAnswer::Healthy,
            ProbeResult::Unhealthy(why) => PeerAnswer::Unhealthy(why.to_string()),
        };
        Peer { name: probe.url.clone(), answer }
    }
}
