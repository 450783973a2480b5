//! Probes the health URLs of this host and its peers, and passes the results to
//! [`decide::gate`](renew_core::decide::gate). Never stops, starts or stores anything.

use std::path::Path;
use std::time::Duration;

use renew_base::problem::{Cause, Problem};
use renew_base::sys::exec::Cancel;
use renew_base::sys::net::dns::{BoundedResolver, NameResolver};
use renew_base::sys::net::http::{Client, Http, Method, Request, SYSTEM_ROOTS, Via};
use renew_base::sys::time::clock::Clock;
use renew_core::decide::gate::{
    GateFacts, Judgement, LocalCondition, LocalUrl, Peer, Stopping, decide, local_condition,
};

pub mod own;
mod peers;
mod probe;
mod site;
mod target;
#[cfg(test)]
mod tests;

pub use own::HostIdentity;
pub use probe::{Peers, Probe, ProbeFailure, ProbeResult};
pub use site::ask_site;
pub use target::HealthUrl;

/// The number of consecutive failures of the local URL after which the service counts as down.
const LOCAL_PROBES: usize = 3;
/// The pause between two probes of the local URL.
const LOCAL_PAUSE: Duration = Duration::from_secs(1);

/// Probes health URLs.
#[derive(Clone, Copy)]
pub struct Prober<'a> {
    /// Sends the requests: over TCP, straight to the host.
    pub http: &'a dyn Http,
    /// Looks names up.
    pub names: &'a dyn NameResolver,
    /// Waits between two probes.
    pub clock: &'a dyn Clock,
    /// Set when we are asked to stop: no probe begins after that.
    pub cancel: &'a Cancel,
    /// The names and addresses of this host.
    pub identity: &'a HostIdentity,
}

/// Calls `ask` with a prober that uses the network and the name service of this host.
///
/// # Errors
/// Fails if https cannot be set up, or `ask` fails.
pub fn with_prober<T>(
    clock: &dyn Clock,
    cancel: &Cancel,
    ask: impl FnOnce(&Prober<'_>) -> Result<T, Problem>,
) -> Result<T, Problem> {
    let http = Client::tcp_with_roots(Path::new(SYSTEM_ROOTS), Via::Direct).map_err(|error| {
        Problem::engine(
            Cause::HealthTls,
            format!("cannot set up https: {error}"),
            "check /etc/ssl/certs/ca-certificates.crt",
        )
    })?;
    let names = BoundedResolver::system();
    let identity = HostIdentity::read();
    ask(&Prober { http: &http, names: &names, clock, cancel, identity: &identity })
}

/// The recorded history of the local URL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UrlHistory {
    /// It has answered 2xx before, so a failure means that the service is down.
    Answered,
    /// It is not known to have answered 2xx.
    NeverAnswered,
}

/// The input of a quorum check.
#[derive(Debug, Clone, Copy)]
pub struct GateQuery<'a> {
    /// `health.peers_required`.
    pub required: usize,
    /// `health.peer_urls`, this host perhaps among them.
    pub peers: &'a [HealthUrl],
    /// `health.local_url`.
    pub local: Option<&'a HealthUrl>,
    /// The history of `local`.
    pub history: UrlHistory,
    /// The containers that would be stopped.
    pub stopping: &'a [Stopping],
    /// `health.timeout`: for one answer, from the look-up of the name to the head of the answer.
    pub timeout: Duration,
}

/// The decision of the gate, and the probes behind it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub struct GateReport {
    /// The decision.
    pub judgement: Judgement,
    /// The result for the local URL, if probed. The caller should record [`LocalUrl::Answers`].
    pub local: Option<LocalUrl>,
    /// The results for the peers, if probed.
    pub peers: Option<Peers>,
}

impl Prober<'_> {
    /// Checks the quorum with as few probes as possible: none if no peer is required or no
    /// container works, and no peers if the service is down here.
    ///
    /// # Errors
    /// The work was cancelled.
    pub fn ask(&self, query: &GateQuery) -> Result<GateReport, Problem> {
        if query.required == 0 {
            return Ok(decide_gate(query, LocalCondition::Up, None, None));
        }
        let mut local = None;
        let mut condition = local_condition(query.stopping, &LocalUrl::NotSet);
        if let (LocalCondition::Up, Some(target)) = (&condition, query.local) {
            let observed = self.local(target, query.history, query.timeout)?;
            condition = local_condition(query.stopping, &observed);
            local = Some(observed);
        }
        if matches!(condition, LocalCondition::Down { .. }) {
            return Ok(decide_gate(query, condition, local, None));
        }
        let peers = self.peers(query.peers, query.timeout)?;
        Ok(decide_gate(query, condition, local, Some(peers)))
    }

    /// Probes the local URL. If it has answered before, only three failures in a row count.
    ///
    /// # Errors
    /// The work was cancelled.
    pub fn local(
        &self,
        target: &HealthUrl,
        history: UrlHistory,
        timeout: Duration,
    ) -> Result<LocalUrl, Problem> {
        let mut failures = Vec::new();
        while failures.len() < LOCAL_PROBES {
            if !failures.is_empty() {
                self.clock.sleep(LOCAL_PAUSE);
            }
            let Some(why) = self.failure_of(target, timeout)? else { return Ok(LocalUrl::Answers) };
            match history {
                UrlHistory::NeverAnswered => return Ok(LocalUrl::NeverAnswered),
                UrlHistory::Answered => failures.push(why.to_string()),
            }
        }
        self.check_cancelled()?;
        failures.dedup();
        let why = failures.join(", then ");
        Ok(LocalUrl::Fails(format!("{target} failed {LOCAL_PROBES} probes in a row: {why}")))
    }

    /// Probes the local URL once. Returns `None` if it answers well.
    pub fn failure_of(
        &self,
        target: &HealthUrl,
        timeout: Duration,
    ) -> Result<Option<ProbeFailure>, Problem> {
        self.check_cancelled()?;
        let ProbeResult::Unhealthy(why) = self.probe(target, timeout).verdict else {
            return Ok(None);
        };
        Ok(Some(why))
    }

    /// Probes one URL once, even if it points to this host.
    pub fn probe(&self, target: &HealthUrl, timeout: Duration) -> Probe {
        let start = self.clock.monotonic();
        match self.names.addresses(target.host(), timeout) {
            Ok(_) => self.send(target, timeout, start),
            Err(cause) => {
                self.finish_probe(target, ProbeResult::Unhealthy(ProbeFailure::Name(cause)), start)
            }
        }
    }

    /// Sends the request with what is left of `timeout` since `start`.
    fn send(&self, target: &HealthUrl, timeout: Duration, start: Duration) -> Probe {
        let left = timeout.saturating_sub(self.clock.monotonic().saturating_sub(start));
        if left.is_zero() {
            let verdict = ProbeResult::Unhealthy(ProbeFailure::Timeout(timeout));
            return self.finish_probe(target, verdict, start);
        }
        // A connection kept from the last probe would say nothing about a new one.
        let mut request =
            Request::new(Method::Get, target.url(), left).header("Connection", "close");
        if let Some(authorization) = target.authorization() {
            request = request.header("Authorization", authorization);
        }
        let verdict = ProbeResult::from_answer(self.http.head(&request), left, timeout);
        self.finish_probe(target, verdict, start)
    }

    fn finish_probe(&self, target: &HealthUrl, verdict: ProbeResult, start: Duration) -> Probe {
        let elapsed = self.clock.monotonic().saturating_sub(start);
        Probe { url: target.to_string(), verdict, elapsed }
    }

    fn check_cancelled(&self) -> Result<(), Problem> {
        if self.cancel.is_set() { Err(Problem::interrupted()) } else { Ok(()) }
    }
}

fn decide_gate(
    query: &GateQuery,
    condition: LocalCondition,
    local: Option<LocalUrl>,
    peers: Option<Peers>,
) -> GateReport {
    let answers = peers.iter().flat_map(|peers| &peers.probes).map(Peer::from).collect();
    let facts = GateFacts { required: query.required, peers: answers, local: condition };
    GateReport { judgement: decide(&facts), local, peers }
}
