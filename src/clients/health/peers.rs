//! Probes all peers except this host, once each, in a bounded number of threads.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use renew_base::problem::Problem;

use super::Prober;
use super::own::Own;
use super::probe::{Peers, Probe, ProbeFailure, ProbeResult};
use super::target::HealthUrl;

/// Peers asked at the same time. A fleet of 50 hosts takes two rounds at worst.
pub(super) const PARALLEL_MAX: usize = 32;

/// The result for one entry of the peer list.
enum PeerResult {
    Own(Own),
    Asked(Probe),
}

impl Prober<'_> {
    /// Asks all peers but this host. Takes about `timeout` for every [`PARALLEL_MAX`] of them.
    ///
    /// # Errors
    /// The work was cancelled.
    pub fn peers(&self, targets: &[HealthUrl], timeout: Duration) -> Result<Peers, Problem> {
        self.check_cancelled()?;
        let next = AtomicUsize::new(0);
        let mut seen = thread::scope(|scope| {
            let work = || self.work(targets, timeout, &next);
            let mut helpers = Vec::new();
            // The calling thread works too, so all peers are probed even if no thread starts.
            for _ in 1..targets.len().min(PARALLEL_MAX) {
                match thread::Builder::new().name("probe".to_owned()).spawn_scoped(scope, work) {
                    Ok(helper) => helpers.push(helper),
                    Err(cause) => {
                        log::debug!("probing with fewer threads: {cause}");
                        break;
                    }
                }
            }
            let mut seen = work();
            for helper in helpers {
                match helper.join() {
                    Ok(more) => seen.extend(more),
                    Err(panic) => std::panic::resume_unwind(panic),
                }
            }
            seen
        });
        self.check_cancelled()?;
        seen.sort_by_key(|(number, _)| *number);
        let mut peers = Peers::default();
        for (_, seen) in seen {
            match seen {
                PeerResult::Own(own) => peers.own.push(own),
                PeerResult::Asked(probe) => peers.probes.push(probe),
            }
        }
        Ok(peers)
    }

    /// Takes entries until there are none left.
    fn work(
        &self,
        all: &[HealthUrl],
        timeout: Duration,
        next: &AtomicUsize,
    ) -> Vec<(usize, PeerResult)> {
        let mut seen = Vec::new();
        while !self.cancel.is_set() {
            let number = next.fetch_add(1, Ordering::Relaxed);
            let Some(target) = all.get(number) else { break };
            seen.push((number, self.peer(target, timeout)));
        }
        seen
    }

    fn peer(&self, target: &HealthUrl, timeout: Duration) -> PeerResult {
        if let Some(own) = self.identity.by_name(target) {
            return PeerResult::Own(own);
        }
        let start = self.clock.monotonic();
        let unhealthy =
            |why| PeerResult::Asked(self.finish_probe(target, ProbeResult::Unhealthy(why), start));
        let found = match self.names.addresses(target.host(), timeout) {
            Ok(found) => found,
            Err(cause) => return unhealthy(ProbeFailure::Name(cause)),
        };
        match self.identity.by_address(target, &found) {
            Ok(Some(own)) => PeerResult::Own(own),
            Ok(None) => PeerResult::Asked(self.send(target, timeout, start)),
            Err(why) => unhealthy(ProbeFailure::PerhapsOwn(why)),
        }
    }
}
